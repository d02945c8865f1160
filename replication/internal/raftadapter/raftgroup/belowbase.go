package raftgroup

import (
	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// skipBelowBase removes from a request the entries that this log holds but can no longer return as
// entries. Replicas compact at different times, so a leader that missed an acknowledgement may send
// entries below the base. Raft would reject them, and the leader would step back and never advance
// again.
//
// It does so only if the last skipped entry has the same term here. By Raft's log matching property
// everything before it then matches too, whichever leader sent it.
func (in *receiver) skipBelowBase(args *raft.AppendEntriesRequest) {
	if in.local.config.Base == nil || in.local.config.TermOf == nil || isHeartbeat(args) {
		return
	}
	base := uint64(in.local.config.Base())
	if args.PrevLogEntry >= base {
		return
	}
	below := *args
	below.Entries = args.Entries[:min(base-args.PrevLogEntry, uint64(len(args.Entries)))]
	index, term := lastEntry(&below)
	if own, known := in.local.config.TermOf(segment.Index(index)); !known || uint64(own) != term {
		return
	}
	args.PrevLogEntry, args.PrevLogTerm, args.Entries = index, term, args.Entries[len(below.Entries):]
	if index < base { // raft only needs to check the leader's term
		args.PrevLogEntry, args.PrevLogTerm, args.LeaderCommitIndex = 0, 0, 0
	}
}
