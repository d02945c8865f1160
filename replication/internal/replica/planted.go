package replica

import "github.com/millrace/millrace/log"

// checkedEarly is the bug planted.CheckBeforeApply, in no ordinary build: a batch is
// judged by the end of the log as it is when the batch is handed to raft, which says
// nothing about the place that it gets. A gap passes if an earlier batch of the
// producer is under way.
func (in *instance) checkedEarly(p *Proposal) bool {
	if p.barrier || p.header.ProducerID < 0 {
		return false
	}
	partition := in.partition
	batch := partition.Log().Begin()
	verdict := batch.CheckSequence(p.header)
	batch.Abort()
	partition.proposals.mu.Lock()
	underWay := len(partition.proposals.producers[p.header.ProducerID]) > 0
	partition.proposals.mu.Unlock()
	switch {
	case verdict.Outcome == log.Duplicate:
		partition.settle(p, Result{Base: verdict.Offset, Duplicate: true}, nil)
	case verdict.Outcome == log.Accepted || underWay:
		return false
	default:
		partition.settle(p, Result{}, ErrNotLeader)
	}
	return true
}
