package idle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

// failoverLimit bounds how long the partitions of a dead broker may be without a leader.
const failoverLimit = time.Minute

// killed is the broker that failover kills.
const killed = 1

// failover kills the first broker with SIGKILL, and returns how many partitions it led, and how
// long it took until the others had a leader for each.
func failover(ctx context.Context, c *localcluster.Cluster, partitions int) (led int, took time.Duration, err error) {
	if partitions == 0 {
		return 0, 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, failoverLimit)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(slices.Delete(c.Addrs(), killed-1, killed)...), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		return 0, 0, fmt.Errorf("open client: %w", err)
	}
	defer client.Close()
	leaderless := func() (of, without int, err error) {
		topics, err := kadm.NewClient(client).ListTopics(ctx, topic)
		for _, p := range topics[topic].Partitions {
			switch {
			case p.Leader == killed:
				of++
			case p.Leader < 0:
				without++
			}
		}
		if err == nil && len(topics[topic].Partitions) != partitions {
			err = fmt.Errorf("%d of %d partitions are listed", len(topics[topic].Partitions), partitions)
		}
		return of, without, err
	}
	if led, _, err = leaderless(); err != nil {
		return 0, 0, err
	}
	if err := c.Kill(killed); err != nil {
		return 0, 0, err
	}
	for began := time.Now(); ; {
		of, without, err := leaderless()
		if err == nil && of+without == 0 {
			return led, time.Since(began), nil
		}
		if !timeutil.Sleep(ctx, 10*time.Millisecond) {
			return 0, 0, fmt.Errorf("%d partitions have no leader: %w", of+without, errors.Join(err, ctx.Err()))
		}
	}
}
