package replication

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

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestNoChangeBeforeTheFirstCommit (M5): a leader changes no members before an entry of its own
// term is committed, or its change and one of its predecessor might both find a majority.
func TestNoChangeBeforeTheFirstCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, longTimings)
		topic := c.createOn("orders", 1, 2)
		c.produceMany(topic, 0, 5)
		c.ledHere(topic, 1)
		c.equal(topic, 0, 5, 1, 2)
		p := partitionOn(t, c.nodes[1], topic)
		before := p.Log().ConfigurationIndex()
		c.nodes[0].fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "/topics/", Do: func() { time.Sleep(time.Second) }})
		must(t, p.current().facade.Campaign(t.Context()))
		eventually(t, "the election", func() bool { return p.Leadership().Leader })
		c.reassign(topic, 1, 2, 3)
		time.Sleep(2 * memberInterval) // virtual
		err := p.changeMembers(p.current(), replicaStep{stepAdd, transport.ServerID(9, 9)}, before)
		if p.Leadership().Ready {
			t.Fatal("the leader is ready without its follower")
		}
		if err == nil || p.Log().ConfigurationIndex() != before {
			t.Errorf("the members were changed (%v)", err)
		}
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 5, 1, 2, 3)
	})
}

// TestMetaSnapshotDuringAChange (M10): a snapshot has the committed members, which count again
// when the change behind it is cut.
func TestMetaSnapshotDuringAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMetaNet(t)
		nodes := net.founded(3)
		leader := net.leader()
		leader.create("orders")
		others := slices.DeleteFunc(nodes, func(n *metaNode) bool { return n == leader })
		for _, n := range others {
			net.network.Drop(transporttest.Host(leader.address), transporttest.Host(n.address))
		}
		in, stranger := leader.group.current(), transport.ServerID(9, 9)
		in.raft.AddNonvoter(stranger, raft.ServerAddress(stranger), 0, 0)
		eventually(t, "the change to be appended", func() bool {
			_, learners := leader.voters()
			return len(learners) == 1
		})
		must(t, in.raft.Snapshot().Error())
		snapshots, err := in.stores.Snapshots().List()
		must(t, err)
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
type halfReadStores struct{ MetaStores }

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

// TestMetaRestoreFails (M12): the node ends and shows nothing of half a snapshot, its own or its
// leader's, and the next start has the state of the others.
func TestMetaRestoreFails(t *testing.T) {
	for name, own := range map[string]bool{"its own": true, "its leader's": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newMetaNet(t)
				nodes := net.founded(3)
				n, incarnation := nodes[2], nodes[2].node.Incarnation()
				if !own {
					n.stop()
					nodes = nodes[:2]
				}
				for i := range 100 { // more than are kept behind a snapshot
					nodes[0].create(fmt.Sprint("topic", i))
				}
				net.sameState()
				for _, n := range nodes {
					must(t, n.group.current().raft.Snapshot().Error())
				}
				for _, other := range nodes[:2] { // a leader holds entries for who is away
					other.stop().start().serves()
				}
				n.stop().stores = func(fsys vfs.FS, dir string) (MetaStores, error) {
					stores, err := modelStores(fsys, dir)
					return halfReadStores{stores}, err
				}
				n.start()
				eventually(t, "the node to end", func() bool { return n.fatalError() != nil })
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
