package cleanup_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// trimmable is a partition of several segments on three nodes, led by the first.
type trimmable struct {
	*hosttest.Cluster
	topic *metadata.Topic
	first string // the file of the first segment
}

const trimmableRecords = 200

func newTrimmable(t *testing.T) *trimmable {
	c := &trimmable{Cluster: hosttest.NewSmallSegments(t, 3)}
	c.topic = c.CreateOn("orders", 1, 2, 3)
	c.ProduceMany(c.topic, 0, trimmableRecords)
	c.MoveLeaderTo(c.topic, 1)
	c.AwaitInSync(c.topic, 0)
	c.first = c.Nodes[0].ReplicaDir(c.topic, 0) + "/00000000000000000000.log"
	return c
}

// trim removes all records, and gives up after a while.
func (c *trimmable) trim(within time.Duration) error {
	ctx, cancel := context.WithTimeout(c.Context(), within)
	defer cancel()
	_, err := c.Leader(c.topic, 0).Trim(ctx, trimmableRecords)
	return err
}

// slowToRemove makes the removal of the first segment's file on a node take some time.
func (c *trimmable) slowToRemove(n *hosttest.Node, takes time.Duration) {
	n.FS.Inject(crashfs.Fault{Op: crashfs.OpRemove, PathContains: c.first, Do: func() { time.Sleep(takes) }}) // virtual
}

func (c *trimmable) holds(n *hosttest.Node) bool {
	_, err := n.FS.Stat(c.first)
	return err == nil
}

// TestTrimWaitsForFollowersToRemove: the file is gone on all replicas when the call says so, and
// who cannot wait is not told so, however often they ask.
func TestTrimWaitsForFollowersToRemove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrimmable(t)
		c.slowToRemove(c.Nodes[2], 5*time.Second)
		for range 2 {
			if err := c.trim(time.Second); !errors.Is(err, replica.ErrUnknownOutcome) || !c.holds(c.Nodes[2]) {
				t.Fatalf("while a follower removes the file: %v; it is there: %v", err, c.holds(c.Nodes[2]))
			}
		}
		testutil.Must(t, c.trim(testutil.Timeout))
		for _, n := range c.Nodes {
			if c.holds(n) {
				t.Errorf("node %d has the file still", n.ID)
			}
		}
	})
}

// TestTrimWaitsForNobodyWhoIsAway: a broker that is dead or silent delays no response for long.
func TestTrimWaitsForNobodyWhoIsAway(t *testing.T) {
	for name, leave := range map[string]func(*trimmable){
		"dead":   func(c *trimmable) { c.Nodes[2].Stop() },
		"silent": func(c *trimmable) { c.Nodes[2].ChangeLinks(c.Network.Drop, c.Nodes[0], c.Nodes[1]) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTrimmable(t)
				leave(c)
				testutil.Must(t, c.trim(progress.InSyncLag/2))
				c.Network.RestoreAll()
			})
		})
	}
}

// TestTrimOfADeposedLeaderPromisesNothing: it no longer knows who is in sync.
func TestTrimOfADeposedLeaderPromisesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrimmable(t)
		c.slowToRemove(c.Nodes[2], 5*time.Second)
		trimmed := make(chan error)
		go func() { trimmed <- c.trim(testutil.Timeout) }()
		time.Sleep(time.Second) // virtual
		testutil.Must(t, replica.Inspect(hosttest.PartitionOn(t, c.Nodes[1], c.topic)).Transport().Campaign(t.Context()))
		if err := <-trimmed; err == nil && c.holds(c.Nodes[2]) {
			t.Error("the trim is done, and a follower has the file")
		}
	})
}

// TestQuestionsAboutTrims: a malformed one is rejected, and a node without the replica has nothing to remove.
func TestQuestionsAboutTrims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 2)
		unknown := append(raftutil.EncodeGroup(transport.GroupID{Topic: segment.TopicID{1}}), make([]byte, 8)...)
		for size := range len(unknown) + 1 {
			answer, err := c.Nodes[0].Host.Mux.Call(t.Context(), 2, transport.Control, transport.MethodReclaimed, unknown[:size])
			var refused *transport.RemoteError
			if whole := size == len(unknown); whole && string(answer) != "\x01" || !whole && !errors.As(err, &refused) {
				t.Errorf("%d bytes: %x, %v", size, answer, err)
			}
		}
	})
}

// TestTrimAsksAgainWhoDoesNotAnswer: a request without a response says nothing about the files
// of a follower that stays in sync. A broker that rejects the request will never serve it.
func TestTrimAsksAgainWhoDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrimmable(t)
		n := c.Nodes[2]
		c.slowToRemove(n, 8*time.Second)
		n.Host.Mux.Handle(transport.MethodReclaimed, func(*transport.Request) {
			n.Host.Mux.Handle(transport.MethodReclaimed, n.Host.Retention.HandleReclaimed)
		})
		c.Nodes[1].Host.Mux.Handle(transport.MethodReclaimed, nil)
		testutil.Must(t, c.trim(testutil.Timeout))
		if c.holds(n) {
			t.Error("the trim is done, and a follower in sync has the file")
		}
	})
}
