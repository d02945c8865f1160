package stress

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	loadTopic      = "load"
	loadPartitions = 6
	// maxGap is how long a partition may do nothing for a client.
	maxGap = time.Second
)

// underLoad runs play while stock clients are working, and then checks every record. play calls its
// argument to require that each client goes on, and has never waited for long.
func underLoad(ctx context.Context, c *localcluster.Cluster, play func(checkGaps func() error) error) (err error) {
	// Segments roll all the time, which needs new descriptors.
	if err := createTopic(ctx, c, loadTopic, loadPartitions, map[string]*string{"segment.ms": new("2000")}); err != nil {
		return err
	}
	user, err := c.AddUser(ctx, "load")
	if err != nil {
		return err
	}

	target := durability.StockTarget(loadTopic, loadPartitions)
	target.Seeds = c.Addrs()
	target.Dial = user.Options()

	faults := durability.NewFaults()
	load := durability.NewLoad(target, durability.NewLedger(1, faults), faults)
	defer load.Close()
	defer func() { err = errors.Join(err, faults.Err()) }()

	crowd, err := load.StockCrowd("stress")
	if err != nil {
		return err
	}

	// The gaps count from the time at which all have begun.
	if _, err := load.TakeGaps(ctx, crowd); err != nil {
		return err
	}

	err = play(func() error {
		gaps, err := load.TakeGaps(ctx, crowd)
		if err != nil {
			return err
		}
		fmt.Println("longest gaps:", gaps)
		return gaps.Check(maxGap)
	})
	if err != nil {
		return err
	}
	return verify(ctx, c, load, crowd)
}

// verify lets the consumers finish, stops the brokers and reads their files.
func verify(ctx context.Context, c *localcluster.Cluster, load *durability.Load, crowd *durability.Crowd) error {
	load.StopProducers()
	ends, err := load.Ends(ctx)
	if err != nil {
		return err
	}
	load.WaitRead(ctx, ends, crowd.Readers, crowd.Group)
	load.Close()

	folders := map[int]string{}
	for n := 1; n <= c.Nodes(); n++ {
		folders[n] = c.DataDir(n)
	}
	if err := durability.AwaitFolders(ctx, vfs.OS(), folders, loadTopic, ends); err != nil {
		return err
	}
	if err := c.Close(ctx); err != nil {
		return err
	}

	records, _, err := load.Ledger().CheckFolders(vfs.OS(), folders, loadTopic, c.Nodes(), ends)
	fmt.Printf("%d records acknowledged, %d checked in the files of the replicas\n", load.Ledger().Counts().Acknowledged, records)
	return err
}
