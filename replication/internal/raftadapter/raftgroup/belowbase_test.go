package raftgroup

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

func TestSkipBelowBase(t *testing.T) {
	f := &receiver{local: &localReplica{}}
	f.local.config.Base = func() segment.Index { return 10 }
	f.local.config.TermOf = func(segment.Index) (segment.Term, bool) { return 3, true }
	for name, tt := range map[string]struct{ prev, term, entries, wantPrev, wantEntries uint64 }{
		"at the base":     {10, 3, 2, 10, 2},
		"across it":       {7, 3, 5, 10, 2},
		"up to it":        {7, 3, 3, 10, 0},
		"below it":        {7, 3, 2, 0, 0},
		"without entries": {7, 3, 0, 0, 0},
		"another history": {7, 2, 5, 7, 5},
	} {
		args := &raft.AppendEntriesRequest{PrevLogEntry: tt.prev, PrevLogTerm: tt.term, LeaderCommitIndex: tt.prev}
		for n := range tt.entries {
			args.Entries = append(args.Entries, &raft.Log{Index: tt.prev + 1 + n, Term: tt.term})
		}
		f.skipBelowBase(args)
		if args.PrevLogEntry != tt.wantPrev || uint64(len(args.Entries)) != tt.wantEntries || isHeartbeat(args) != (tt.wantPrev == 0) {
			t.Errorf("%s: %+v", name, args)
		}
	}
}
