package metagroup

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// TestSnapshotDuringAChange (M10) checks that a snapshot has the committed configuration, which
// applies again when a later membership change is truncated.
func TestSnapshotDuringAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		leader := net.leader()
		leader.create("orders")
		others := slices.DeleteFunc(nodes, func(n *testNode) bool { return n == leader })
		for _, n := range others {
			net.network.Drop(transporttest.Host(leader.address), transporttest.Host(n.address))
		}
		in, stranger := leader.group.current(), raftgroup.ServerID(9, 9)
		in.raft.AddNonvoter(stranger, raft.ServerAddress(stranger), 0, 0)
		testutil.Eventually(t, "the change to be appended", func() bool {
			_, learners := leader.voters()
			return len(learners) == 1
		})
		testutil.Must(t, in.raft.Snapshot().Error())
		snapshots, err := in.stores.Snapshots().List()
		testutil.Must(t, err)
		if members := snapshots[0].Configuration.Servers; len(members) != 3 {
			t.Errorf("the snapshot has the members %v", members)
		}
		leader.kill()
		others[0].create("later")
		leader.start()
		net.settled()
		net.sameState()
	})
}

// halfReadStores are stores whose snapshots cannot be read to their end.
type halfReadStores struct{ datadir.MetaStores }

func (s halfReadStores) Snapshots() raft.SnapshotStore {
	return halfReadSnapshots{s.MetaStores.Snapshots()}
}

type halfReadSnapshots struct{ raft.SnapshotStore }

func (s halfReadSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	return meta, io.NopCloser(io.MultiReader(io.LimitReader(content, meta.Size/2), iotest.ErrReader(syscall.EIO))), nil
}

// TestRestoreFails (M12) checks that the node stops without publishing a partial snapshot, its
// own or its leader's, and that it has the others' state after a restart.
func TestRestoreFails(t *testing.T) {
	for name, own := range map[string]bool{"its own": true, "its leader's": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newTestCluster(t)
				nodes := net.bootstrapped(3)
				n, incarnation := nodes[2], nodes[2].node.Incarnation()
				if !own {
					n.stop()
					nodes = nodes[:2]
				}
				for i := range 100 { // more than a snapshot leaves in the log
					nodes[0].create(fmt.Sprint("topic", i))
				}
				net.sameState()
				for _, n := range nodes {
					testutil.Must(t, n.group.current().raft.Snapshot().Error())
				}
				for _, other := range nodes[:2] { // a leader holds entries for a peer that is down
					other.stop().start().serves()
				}
				n.stop().stores = func(fsys vfs.FS, dir string) (datadir.MetaStores, error) {
					stores, err := modelStores(fsys, dir)
					return halfReadStores{stores}, err
				}
				n.start()
				testutil.Eventually(t, "the node to end", func() bool { return n.fatalError() != nil })
				if _, shown := n.group.View().TopicNamed("topic10"); shown || !errors.Is(n.fatalError(), syscall.EIO) {
					t.Errorf("a part is shown: %t; it ended with: %v", shown, n.fatalError())
				}
				n.kill().stores = nil
				n.start()
				net.settled()
				net.sameState()
				if n.node.Incarnation() != incarnation {
					t.Error("the disk was given up")
				}
			})
		})
	}
}

func TestUnknownCommandStopsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		n := net.add(1).start()
		n.serves()
		future := n.group.current().raft.Apply([]byte("what a newer version might write"), time.Second)
		if err := future.Error(); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "the node to stop", func() bool { return n.fatalError() != nil })
		if !errors.Is(n.fatalError(), metadata.ErrCorrupt) {
			t.Errorf("stopped for %v", n.fatalError())
		}
		if err := n.group.current().raft.Snapshot().Error(); err == nil {
			t.Error("a state that could not be followed was made a snapshot")
		}
	})
}

// TestNothingIsAppliedAfterAnUnknownCommand checks that the state machine stops at a command
// of a newer version, whose effect on the state it cannot know.
func TestNothingIsAppliedAfterAnUnknownCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestCluster(t).add(1).start()
		n.serves()
		view := n.group.View()
		known, err := metadata.EncodeCommand(metadata.Origin{}, n.group.registration())
		testutil.Must(t, err)
		machine := &fsm{group: n.group, state: metadata.NewState()}
		for i, data := range [][]byte{[]byte("what a newer version might write"), known} {
			if a := machine.Apply(&raft.Log{Index: view.Index() + 1 + uint64(i), Data: data}).(applyResponse); a.err == nil {
				t.Errorf("command %d was applied: %+v", i, a.result)
			}
		}
		if n.group.View() != view || n.fatalError() == nil {
			t.Errorf("the view moved: %v, the node stops: %v", n.group.View() != view, n.fatalError())
		}
	})
}

// TestSnapshot drives the group over the snapshot threshold. A node that was down then receives
// the snapshot, and all nodes restart from theirs.
func TestSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		nodes[2].stop()
		for range 100 {
			if _, err := nodes[0].change(&metadata.AllocateProducerIDs{Node: 1, Count: 1}); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range nodes[:2] {
			if err := n.group.current().raft.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
		}
		for range 5 {
			if _, err := nodes[1].change(&metadata.AllocateProducerIDs{Node: 2, Count: 1}); err != nil {
				t.Fatal(err)
			}
		}
		nodes[2].start()
		net.settled()
		net.sameState()
		for _, n := range nodes {
			n.kill()
		}
		for _, n := range nodes {
			n.start()
		}
		net.settled()
		if got := nodes[2].group.View().NextProducerID(); got != 105 {
			t.Errorf("next producer id %d", got)
		}
		net.sameState()
	})
}
