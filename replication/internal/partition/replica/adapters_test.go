package replica

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
)

// TestRaftIsOfferedNothingElse (docs/internals/raft.md#adapters): raft probes a log store for
// optional interfaces. It empties a monotonic store after a snapshot, and with a store that tracks
// the commit index it starts without the earlier configurations, or not at all.
func TestRaftIsOfferedNothingElse(t *testing.T) {
	var store any = &logStore{}
	if _, monotonic := store.(raft.MonotonicLogStore); monotonic {
		t.Error("the log store says that it may have no gaps")
	}
	if _, tracks := store.(raft.CommitTrackingLogStore); tracks {
		t.Error("the log store offers to keep the commit index")
	}
}

// TestEmptyLogStandsOnItsBase (docs/internals/raft.md#adapters): raft must continue from the base
// of an empty log, and gets the term of that entry and of no other.
func TestEmptyLogStandsOnItsBase(t *testing.T) {
	l, err := log.Create(log.Options{FS: crashfs.New(1), Dir: "/replica", Identity: log.Identity{Cluster: "c", Incarnation: 1},
		Base: log.Base{Index: 40, Term: 3, Offset: 17}})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, l.Close()) })
	s := &logStore{log: l, proposals: newProposalTable(), failed: func(error) {}, appended: func(*Proposal) {}}
	bounds := func(wantFirst, wantLast uint64) {
		t.Helper()
		first, err := s.FirstIndex()
		testutil.Must(t, err)
		last, err := s.LastIndex()
		testutil.Must(t, err)
		if first != wantFirst || last != wantLast {
			t.Errorf("entries %d to %d, want %d to %d", first, last, wantFirst, wantLast)
		}
	}
	bounds(0, 40)
	var entry raft.Log
	testutil.Must(t, s.GetLog(40, &entry))
	if entry.Index != 40 || entry.Term != 3 {
		t.Errorf("the base is %+v", entry)
	}
	for _, index := range []uint64{39, 41} {
		if err := s.GetLog(index, &entry); err != raft.ErrLogNotFound { //nolint:errorlint // raft compares identity
			t.Errorf("entry %d: %v", index, err)
		}
	}
	testutil.Must(t, s.StoreLog(command(41, 4, segment.Offset(17), 1)))
	bounds(41, 41)
}
