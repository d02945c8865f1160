package metagroup

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// TestRecoveryIsAtomic checks that a recovery's write is atomic, and can be repeated.
func TestRecoveryIsAtomic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		topic := nodes[0].create("orders")
		for _, n := range nodes {
			n.stop()
		}
		survivor := nodes[0]
		for attempt := 1; ; attempt++ {
			s, err := OpenMetadataSurvivor(survivor.fs.Mount(), "/data", modelStores)
			testutil.Must(t, err)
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
			testutil.Must(t, errors.Join(err, s.Close()))
			if done == nil {
				if added != 5 || missing != 1 {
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
		if testutil.Must(t, err); result.FirstID < recoveryProducerIDs {
			t.Errorf("producer id %d, which the others may have given out", result.FirstID)
		}
	})
}

// TestMetadataIsNotForgotten checks that a broker stops if its leader lacks what it has applied.
// Uncommitted entries are truncated, even below a snapshot of another term.
func TestMetadataIsNotForgotten(t *testing.T) {
	for name, row := range map[string]struct {
		applied, snapshot, snapshotTerm, cut uint64
		want                                 error
	}{
		"behind what was applied":          {applied: 5, cut: 6},
		"what was applied":                 {applied: 5, cut: 5, want: ErrLeaderLacksHistory},
		"what the snapshot has":            {snapshot: 4, snapshotTerm: 1, cut: 4, want: ErrLeaderLacksHistory},
		"what a leader's snapshot removed": {snapshot: 4, snapshotTerm: 2, cut: 3},
	} {
		fs := crashfs.New(1)
		testutil.Must(t, fs.MkdirAll("/m"))
		stores, err := modelStores(fs, "/m")
		testutil.Must(t, err)
		for i := range uint64(8) {
			testutil.Must(t, stores.StoreLog(&raft.Log{Index: i + 1, Term: 1}))
		}
		if row.snapshot > 0 {
			sink, err := stores.Snapshots().Create(1, row.snapshot, row.snapshotTerm, raft.Configuration{}, 1, nil)
			testutil.Must(t, err)
			testutil.Must(t, sink.Close())
		}
		var failed error
		s := &failStop{MetaStores: stores, failed: func(err error) { failed = err }, applied: func() uint64 { return row.applied }}
		if err := s.DeleteRange(row.cut, 8); !errors.Is(err, row.want) || !errors.Is(failed, row.want) {
			t.Errorf("%s: %v, reported %v", name, err, failed)
		}
		testutil.Must(t, s.Close())
	}
}

// TestRecoverMetadataWithAnother loses three of five voters. The survivor with the longer log is
// recovered, and the other follows it as the same incarnation.
func TestRecoverMetadataWithAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(5)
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
		testutil.Must(t, err)
		testutil.Must(t, errors.Join(s.Recover([]metadata.NodeID{3, 4, 5}), s.Close()))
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
