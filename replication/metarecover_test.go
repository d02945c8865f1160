package replication

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// survivor opens the metadata of a node that does not run.
func (n *hostNode) survivor() (*MetadataSurvivor, error) {
	return OpenMetadataSurvivor(n.fs.Mount(), "/data", modelStores)
}

// recoverMetadata makes a node that does not run the only voter.
func (n *hostNode) recoverMetadata(gone ...metadata.NodeID) error {
	n.cluster.Helper()
	s, err := n.survivor()
	must(n.cluster, err)
	defer func() { must(n.cluster, s.Close()) }()
	return s.Recover(gone)
}

// TestRecoverMetadata: of three brokers two have lost their disks. The third goes on with all
// that it has, and the others join it: one with an empty disk, and one whose old disk turned
// up after it was given up.
func TestRecoverMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		orders, own := c.create("orders", 1), c.createOn("own", 1)
		c.produceMany(orders, 0, 30)
		c.produceMany(own, 0, 10)
		c.holds(orders, 1, 30)
		survivor, wiped, found := c.nodes[0], c.nodes[1], c.nodes[2]
		before := values(t, partitionOn(t, survivor, orders).Log())
		if _, err := survivor.survivor(); !errors.Is(err, ErrFolderInUse) {
			t.Fatalf("the metadata of a running broker was opened: %v", err)
		}
		for _, n := range c.nodes {
			n.stop()
		}
		wiped.wipe()
		wiped.start() // and waits
		if _, err := wiped.survivor(); err == nil {
			t.Fatal("an empty disk survives")
		}
		for _, gone := range [][]metadata.NodeID{nil, {2}, {3}} {
			if err := survivor.recoverMetadata(gone...); !errors.Is(err, ErrHasQuorum) {
				t.Errorf("gone %v: %v", gone, err)
			}
		}
		for _, gone := range [][]metadata.NodeID{{1, 2}, {2, 9}} {
			if err := survivor.recoverMetadata(gone...); !errors.As(err, new(*metadata.Refusal)) {
				t.Errorf("gone %v: %v", gone, err)
			}
		}
		must(t, survivor.recoverMetadata(2, 3))
		survivor.start()
		old := found.incarnation()
		found.start()
		c.leader(own, 0)
		c.holds(own, 1, 10)
		c.leaderless(survivor, orders)
		c.recovered(survivor, orders, NoLeader, 2, 3)
		c.ready()
		if now := found.host.Incarnation(); now == old {
			t.Errorf("a disk that was given up takes part as %s", now)
		}
		c.produceMany(orders, 30, 35)
		c.settledOn(orders, 1, 2, 3)
		for _, n := range c.nodes {
			c.holds(orders, n.id, 35)
			extends(t, before, values(t, partitionOn(t, n, orders).Log()))
		}
		eventually(t, "all brokers to vote", func() bool {
			q, err := survivor.host.Meta().Quorum(t.Context())
			voters := 0
			for _, m := range q.Members {
				if m.Voter {
					voters++
				}
			}
			return err == nil && voters == 3 && len(q.Members) == 3
		})
		survivor.stop() // the others can do without it
		c.createOn("later", 2, 3)
	})
}

// incarnation is that of a disk on which nothing runs.
func (n *hostNode) incarnation() metadata.Incarnation {
	n.cluster.Helper()
	own, err := lookAtNode(n.fs.Mount(), "/data")
	must(n.cluster, err)
	defer own.Close()
	return own.Incarnation()
}

// TestRecoverMetadataEnds: what the recovery writes comes whole or not at all, and can be done
// again.
func TestRecoverMetadataEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMetaNet(t)
		nodes := net.founded(3)
		topic := nodes[0].create("orders")
		for _, n := range nodes {
			n.stop()
		}
		survivor := nodes[0]
		for attempt := 1; ; attempt++ {
			s, err := OpenMetadataSurvivor(survivor.fs.Mount(), "/data", modelStores)
			must(t, err)
			fault := survivor.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "raft.model", Nth: attempt, Err: errors.New("input/output error")})
			last := s.LastIndex
			done := s.Recover([]metadata.NodeID{2, 3})
			fault.Remove()
			_ = s.Close()
			survivor.fs.Crash(crashfs.CrashOptions{})
			if s, err = OpenMetadataSurvivor(survivor.fs.Mount(), "/data", modelStores); err != nil {
				t.Fatal(err)
			}
			added := s.LastIndex - last
			missing, err := s.Missing(nil)
			must(t, errors.Join(err, s.Close()))
			if done == nil {
				if added != 4 || missing != 1 {
					t.Errorf("%d entries, %d missing voters", added, missing)
				}
				break
			}
			if added != 0 && added != 4 {
				t.Fatalf("attempt %d left %d entries", attempt, added)
			}
		}
		survivor.start().serves()
		if _, ok := survivor.group.View().Topic(topic); !ok {
			t.Error("a topic is lost")
		}
		result, _, err := survivor.group.Change(t.Context(), &metadata.AllocateProducerIDs{Node: 1, Count: 1})
		if must(t, err); result.FirstID < recoveryProducerIDs {
			t.Errorf("producer id %d, which the others may have given out", result.FirstID)
		}
	})
}

// TestMetadataIsNotForgotten: a leader that lacks what this broker has applied ends it; what
// was never committed is cut, also below a snapshot of another term.
func TestMetadataIsNotForgotten(t *testing.T) {
	for name, row := range map[string]struct {
		applied, snapshot, snapshotTerm, cut uint64
		want                                 error
	}{
		"behind what was applied":          {applied: 5, cut: 6},
		"what was applied":                 {applied: 5, cut: 5, want: errForgets},
		"what the snapshot has":            {snapshot: 4, snapshotTerm: 1, cut: 4, want: errForgets},
		"what a leader's snapshot removed": {snapshot: 4, snapshotTerm: 2, cut: 3},
	} {
		fs := crashfs.New(1)
		must(t, fs.MkdirAll("/m"))
		stores, err := modelStores(fs, "/m")
		must(t, err)
		for i := range uint64(8) {
			must(t, stores.StoreLog(&raft.Log{Index: i + 1, Term: 1}))
		}
		if row.snapshot > 0 {
			sink, err := stores.Snapshots().Create(1, row.snapshot, row.snapshotTerm, raft.Configuration{}, 1, nil)
			must(t, err)
			must(t, sink.Close())
		}
		var failed error
		s := &failStop{MetaStores: stores, failed: func(err error) { failed = err }, applied: func() uint64 { return row.applied }}
		if err := s.DeleteRange(row.cut, 8); !errors.Is(err, row.want) || !errors.Is(failed, row.want) {
			t.Errorf("%s: %v, reported %v", name, err, failed)
		}
		must(t, s.Close())
	}
}

// TestRecoverMetadataWithAnother: of five voters three are gone. Of the other two the one that
// knows more goes on; the second follows it as the broker that it was.
func TestRecoverMetadataWithAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newMetaNet(t)
		nodes := net.founded(5)
		second := nodes[1]
		own := second.node.Incarnation()
		second.stop()
		topic := nodes[0].create("orders")
		for _, n := range nodes {
			n.stop()
		}
		for _, n := range nodes[2:] {
			n.wipe()
		}
		s, err := OpenMetadataSurvivor(nodes[0].fs.Mount(), "/data", modelStores)
		must(t, err)
		must(t, errors.Join(s.Recover([]metadata.NodeID{3, 4, 5}), s.Close()))
		for _, n := range nodes {
			n.start()
		}
		net.settled()
		net.sameState()
		if _, ok := second.group.View().Topic(topic); !ok || second.node.Incarnation() != own {
			t.Errorf("the second broker is incarnation %s after %s, and knows the topic: %t", second.node.Incarnation(), own, ok)
		}
	})
}
