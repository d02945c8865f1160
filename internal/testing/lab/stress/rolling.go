package stress

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	loadTopic      = "load"
	loadPartitions = 6
	loadRate       = 2500 // records a second, of each of two producers
	// maxGap is how long a partition may do nothing for a client.
	maxGap = time.Second
	// longAway is how long brokers stay down in every other round: a client that merely waits
	// for one to come back must not pass.
	longAway = 1200 * time.Millisecond
)

// stock is a set of clients with their library's defaults: two producers, a consumer, and a group
// of two. Only commits are more frequent, ten a second, so that every stop overlaps some.
type stock struct {
	load   *durability.Load
	faults *durability.Faults
	reader *durability.Reader
	group  *durability.Group
}

// gapNames are the columns of stock.gaps.
var gapNames = [...]string{"producers", "consumer", "group", "commits"}

// underLoad runs play while stock clients are working, and then checks every record.
func underLoad(ctx context.Context, c *localcluster.Cluster, play func(*stock) error) (err error) {
	// Segments roll all the time, which needs new descriptors.
	if err := createTopic(ctx, c, loadTopic, loadPartitions, map[string]*string{"segment.ms": new("2000")}); err != nil {
		return err
	}
	user, err := c.AddUser(ctx, "load")
	if err != nil {
		return err
	}
	s := &stock{faults: durability.NewFaults()}
	s.load = durability.NewLoad(durability.Target{Seeds: c.Addrs(), Dial: user.Options(), Topic: loadTopic, Partitions: loadPartitions,
		ValueBytes: 1024, Rate: loadRate, Stock: true}, durability.NewLedger(1, s.faults), s.faults)
	defer s.load.Close()
	defer func() { err = errors.Join(err, s.faults.Err()) }()
	if s.reader, err = s.load.Reader("the consumer", false); err != nil {
		return err
	}
	s.group, err = s.load.Group("stress", 2)
	if err = errors.Join(err, s.load.Producer(), s.load.Producer()); err != nil {
		return err
	}
	s.gaps(ctx) // all have begun
	fmt.Printf("%-22s", "longest gap, ms")
	for _, name := range gapNames {
		fmt.Printf(" %9s", name)
	}
	fmt.Println()
	if err := play(s); err != nil {
		return err
	}
	return s.verify(ctx, c)
}

// gaps waits until every partition has served every kind of client again, and returns the
// longest gaps since it was called before.
func (s *stock) gaps(ctx context.Context) (longest [len(gapNames)]time.Duration) {
	now := time.Now()
	for i, g := range []*durability.Gaps{s.load.Gaps(), s.reader.Given, s.group.Given, s.group.Commits} {
		if _, quiet := g.WaitResumed(ctx, now); len(quiet) > 0 {
			s.faults.Add(durability.LV, "%s: nothing more of partitions %v", gapNames[i], quiet)
		}
		longest[i] = g.TakeRecent()
	}
	return longest
}

// judge prints a row of gaps, and checks them against the limit.
func (s *stock) judge(ctx context.Context, when string) {
	fmt.Printf("%-22s", when)
	for i, gap := range s.gaps(ctx) {
		fmt.Printf(" %9d", gap.Milliseconds())
		if gap > maxGap {
			s.faults.Add(durability.LV, "%s, %s: a gap of %s", when, gapNames[i], gap.Round(time.Millisecond))
		}
	}
	fmt.Println()
}

// verify lets the consumers finish, stops the brokers and reads their files.
func (s *stock) verify(ctx context.Context, c *localcluster.Cluster) error {
	s.load.StopProducers()
	ends, err := s.load.Ends(ctx)
	if err != nil {
		return err
	}
	s.load.WaitRead(ctx, ends, []*durability.Reader{s.reader}, s.group)
	s.load.Close()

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

	records, _, err := s.load.Ledger().CheckFolders(vfs.OS(), folders, loadTopic, c.Nodes(), ends)
	fmt.Printf("%d records acknowledged, %d checked in the files of the replicas, %d errors shown by clients\n",
		s.load.Ledger().Counts().Acknowledged, records, s.faults.Counts()[durability.CE])
	return err
}

// rolling restarts one broker after the other, as the manual tells operators to.
func rolling(ctx context.Context, o options, c *localcluster.Cluster) error {
	return underLoad(ctx, c, func(s *stock) error {
		for round := range o.rounds {
			for n := 1; n <= c.Nodes(); n++ {
				if err := restart(ctx, c, n, time.Duration(round%2)*longAway); err != nil {
					return err
				}
				args := append([]string{"cluster", "health", "--exit-when-healthy", "--brokers", c.Addrs()[n-1]}, c.CommandArgs()...)
				if out, err := exec.CommandContext(ctx, o.binary, args...).CombinedOutput(); err != nil {
					return fmt.Errorf("cluster health: %w: %s", err, out)
				}
				s.judge(ctx, fmt.Sprintf("round %d, broker %d", round+1, n))
			}
		}
		return checkNoVerdict(ctx, o, c)
	})
}

// checkNoVerdict returns an error if a broker has been impaired, or replicas have moved.
func checkNoVerdict(ctx context.Context, o options, c *localcluster.Cluster) error {
	args := append([]string{"cluster", "events", "--brokers", c.Addrs()[0]}, c.CommandArgs()...)
	events, err := exec.CommandContext(ctx, o.binary, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("cluster events: %w: %s", err, events)
	}
	return durability.CheckNoVerdict(string(events))
}
