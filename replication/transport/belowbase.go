package transport

import (
	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// skipBelowBase takes out of a request what this log holds and cannot show as entries any more.
// Replicas compact at their own times, so a leader that has missed an acknowledgement may ask
// for less than the base. Raft would refuse that, the leader would step back, and never forward
// again.
//
// Only where the last entry that is left out has the same term here: then so has everything
// before it (log matching), whoever asks.
func (g *GroupTransport) skipBelowBase(args *raft.AppendEntriesRequest) {
	if g.config.Base == nil || g.config.TermOf == nil || isHeartbeat(args) {
		return
	}
	base := uint64(g.config.Base())
	if args.PrevLogEntry >= base {
		return
	}
	below := *args
	below.Entries = args.Entries[:min(base-args.PrevLogEntry, uint64(len(args.Entries)))]
	index, term := lastEntry(&below)
	if own, known := g.config.TermOf(segment.Index(index)); !known || uint64(own) != term {
		return
	}
	args.PrevLogEntry, args.PrevLogTerm, args.Entries = index, term, args.Entries[len(below.Entries):]
	if index < base { // all that is left for raft to judge is the leader's term
		args.PrevLogEntry, args.PrevLogTerm, args.LeaderCommitIndex = 0, 0, 0
	}
}
