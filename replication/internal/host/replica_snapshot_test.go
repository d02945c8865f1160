package host_test

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// TestSeedsOfANode: a broker that was away while retention ran, for longer than it is
// waited for, gets every replica back, and leaves no copy behind; also one that a
// process before it began and that is not needed any more.
func TestSeedsOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topics := []*metadata.Topic{c.Create("one", 3), c.Create("two", 3)}
		for _, topic := range topics {
			for p := range int32(3) {
				c.Produce(topic, p, 1)
			}
		}
		c.Policy = func(*metadata.Topic) policies.Topic {
			return policies.Topic{SegmentBytes: 4 << 10, Delete: true, Retention: log.Retention{Age: -1, Bytes: 8 << 10}}
		}
		c.RetentionInterval, c.RetentionWait = 10*time.Millisecond, 50*time.Millisecond
		for _, n := range c.Nodes {
			n.Stop()
		}
		for _, n := range c.Nodes[:2] {
			n.Start()
		}
		for _, topic := range topics {
			for p := range int32(3) {
				c.Leader(topic, p)
				for v := range uint64(300) {
					c.Produce(topic, p, v)
				}
			}
		}
		each := func(n *hosttest.Node, holds func(p *replica.Replica) bool) func() bool {
			return func() bool {
				for _, topic := range topics {
					for i := range int32(3) {
						if p, ok := n.Host.Partition(topic.ID, i); !ok || !holds(p) {
							return false
						}
					}
				}
				return true
			}
		}
		for _, n := range c.Nodes[:2] {
			testutil.Eventually(t, "the logs to be trimmed", each(n, func(p *replica.Replica) bool { return p.Log().FirstIndex() > 100 }))
		}
		away := c.Nodes[2]
		away.Start()
		c.AwaitReady()
		testutil.Eventually(t, "the replicas to be seeded and in step", each(away, func(p *replica.Replica) bool {
			return p.Log().FirstIndex() > 100 && p.Log().HighWatermark() >= 301 // an unknown outcome is produced again
		}))
		p, _ := away.Host.Partition(topics[0].ID, 0)
		copied := filepath.Join(p.Log().Dir(), "seed")
		if _, err := away.FS.Stat(copied); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("after the switch the copy is there: %v", err)
		}
		away.Stop()
		testutil.Must(t, away.FS.MkdirAll(copied)) // what a process has begun to copy, and does not need after all
		away.Start()
		c.AwaitReady()
		testutil.Eventually(t, "the copy to be removed", func() bool {
			c.Produce(topics[0], 0, 7) // something to apply
			_, err := away.FS.Stat(copied)
			return errors.Is(err, fs.ErrNotExist)
		})
	})
}

// TestClosedReplicaLeavesTheStagingFolder: retention may still have a replica on its list
// that was closed, and whose directory is another one's by now. What that copies must stay.
func TestClosedReplicaLeavesTheStagingFolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		n := c.Nodes[0]
		closed := hosttest.PartitionOn(t, n, topic)
		testutil.Must(t, closed.Close())
		folder := n.ReplicaDir(topic, 0) + "/seed"
		testutil.Must(t, n.FS.MkdirAll(folder))
		replica.Inspect(closed).MarkStaging()
		n.Host.Retention.Reclaim(closed)
		closed.RemoveStaging()
		if _, err := n.FS.Stat(folder); err != nil {
			t.Errorf("a closed replica has removed what its successor copies: %v", err)
		}
	})
}
