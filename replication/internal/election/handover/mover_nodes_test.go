package handover_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/election/handover"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// TestMoveLeader moves a leadership from and to every node at load (M7 of the fault
// catalogue, without the network failing): the one that was named leads, everybody
// knows, and no write fails but with an error after which it is certain not to be
// there.
func TestMoveLeader(t *testing.T) {
	c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
	topic := c.Create("orders", 1)
	c.AwaitInSync(topic, 0)
	before, _ := c.Nodes[0].Host.Leaders.Leader(topic.ID, 0)
	stop := c.Load(topic, 0)
	term, moved := before.Term, segment.Term(0)
	for i := range 12 {
		asked, to := c.Nodes[i%3], metadata.NodeID(1+(i*2+1)%3)
		testutil.Eventually(t, "the move", func() bool { // the machine may be too busy for the hand-over's clocks
			if err := asked.Move(topic, 0, to); err != nil {
				t.Log(err)
				return false
			}
			info, known := asked.Host.Leaders.Leader(topic.ID, 0)
			led := known && info.Node == to
			if led && info.Term > term {
				moved++
			}
			term = max(term, info.Term)
			return led
		})
		c.AwaitInSync(topic, 0)
	}
	n, unknown := stop()
	if n == 0 {
		t.Error("nothing was acknowledged")
	}
	// On a busy machine, a spurious election may leave an outcome unknown.
	if unknown != nil && term == before.Term+moved {
		t.Errorf("after %d moves and no other election: %v", moved, unknown)
	}
}

// TestMoveLeaderRefused: what cannot take over is not tried, or the leader goes on
// (M8 of the fault catalogue).
func TestMoveLeaderRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, testutil.PatientTimings)
		topic := c.Create("orders", 1)
		c.AwaitInSync(topic, 0)
		testutil.Eventually(t, "the first to lead", func() bool { return c.Nodes[1].Move(topic, 0, 1) == nil })
		c.AwaitInSync(topic, 0)
		value := uint64(0)
		refused := func(what string, wanted ...error) {
			t.Helper()
			for _, asked := range c.Nodes[:2] { // the leader itself, and another
				testutil.Eventually(t, "the refusal of "+what, func() bool { // a busy machine may hold an election in between
					err := asked.Move(topic, 0, 3)
					if err == nil {
						t.Fatalf("%s leads at the request of node %d", what, asked.ID)
					}
					return len(wanted) == 0 || slices.ContainsFunc(wanted, func(want error) bool { return errors.Is(err, want) })
				})
			}
			c.Produce(topic, 0, value)
			value++
		}
		if err := c.Nodes[1].Move(topic, 0, 7); !errors.Is(err, replica.ErrNotInSync) {
			t.Errorf("a node without a replica: %v", err)
		}
		release := make(chan struct{})
		free := sync.OnceFunc(func() { close(release) })
		defer free() // or a failed test waits for its disk
		c.Nodes[2].FS.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "/orders/", Repeat: true, Do: func() { <-release }})
		c.Produce(topic, 0, value)
		value++
		refused("a replica that is behind", replica.ErrNoSuccessor, replica.ErrNotInSync) // the latter if its connection was new
		free()
		third, _ := c.Nodes[2].Host.Partition(topic.ID, 0)
		testutil.Eventually(t, "the third to catch up", func() bool { return third.Log().HighWatermark() == segment.Offset(value) })
		c.Nodes[2].RejectMethod(transport.MethodRaftHandOver) // never hears it again
		refused("a replica that does not campaign")
		c.Nodes[2].Stop()
		testutil.Eventually(t, "the third to be gone", func() bool { return !c.Nodes[0].Host.Leaders.Up(3) && !c.Nodes[1].Host.Leaders.Up(3) })
		refused("a node that is down", replica.ErrNotInSync)
		for _, n := range c.Nodes[:2] {
			if err := n.Host.MoveLeader(t.Context(), segment.NewTopicID(), 0, 1); !errors.Is(err, handover.ErrNoLeader) {
				t.Errorf("an unknown partition: %v", err)
			}
		}
	})
}

// TestMoveOneAtATime: while a node hands one leadership over, others wait their turn.
func TestMoveOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.Create("orders", 1)
		c.AwaitInSync(topic, 0)
		for _, asked := range c.Nodes[:2] {
			testutil.Eventually(t, "an attempt without an election of its own", func() bool {
				testutil.Eventually(t, "the first to lead", func() bool { return c.Nodes[1].Move(topic, 0, 1) == nil })
				c.AwaitInSync(topic, 0)
				before := asked.Host.Leaders.LastTerm(topic.ID, 0)
				release := c.Nodes[0].Host.Mover.Occupy() // another one is on its way
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				err := asked.Host.MoveLeader(ctx, topic.ID, 0, 2)
				cancel()
				release()
				if asked.Host.Leaders.LastTerm(topic.ID, 0) != before {
					return false // on a busy machine: the move may have been of another leader
				}
				if !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("asked of node %d: %v", asked.ID, err)
				}
				return true
			})
		}
		testutil.Eventually(t, "the second to lead", func() bool { return c.Nodes[0].Move(topic, 0, 2) == nil })
	})
}
