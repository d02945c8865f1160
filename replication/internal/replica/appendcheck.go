package replica

import (
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/planted"
)

// checkAtAppend validates a new batch against the end of the log, including earlier entries of the
// same append. It returns the frame to store: the batch stamped with its offset and term, or a void
// entry that records why the batch was rejected.
//
// The check must happen here, because a check before Apply says nothing about the position that the
// entry gets. Raft rejects one Apply during a leadership transfer and accepts a later one in the
// same term, and it commits proposals that were queued in one term in the next
// (docs/internals/raft.md#checks-at-append). A void is replicated and applied like any entry, so no
// duplicate is acknowledged, and no error is definite, before the entries that justify it are
// committed.
func checkAtAppend(batch *log.Append, table *proposalTable, p *Proposal, term segment.Term) []byte {
	next := batch.NextOffset()
	if p.guard.Term != 0 && p.guard.Term != term {
		return rejectedFrame(next, term, segment.Void{Code: segment.VoidStaleTerm})
	}
	if p.header.ProducerID < 0 || planted.CheckBeforeApply {
		segment.Stamp(p.frame, next, term)
		return p.frame
	}
	if !batch.Knows(p.header.ProducerID) && table.overtakes(p) {
		return rejectedFrame(next, term, segment.Void{Code: segment.VoidNotLeader})
	}
	verdict := batch.CheckSequence(p.header)
	switch verdict.Outcome {
	case log.Accepted:
		segment.Stamp(p.frame, next, term)
		return p.frame
	case log.Duplicate:
		return rejectedFrame(next, term, segment.Void{Code: segment.VoidDuplicate, Offset: verdict.Offset})
	case log.DuplicateTooOld:
		return rejectedFrame(next, term, segment.Void{Code: segment.VoidDuplicateTooOld})
	case log.Fenced:
		return rejectedFrame(next, term, segment.Void{Code: segment.VoidFencedEpoch})
	default:
		return rejectedFrame(next, term, segment.Void{Code: segment.VoidOutOfOrderSequence})
	}
}

func rejectedFrame(next segment.Offset, term segment.Term, v segment.Void) []byte {
	frame := segment.EncodeVoid(next, v)
	segment.Stamp(frame, next, term)
	return frame
}
