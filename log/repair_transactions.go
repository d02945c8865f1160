package log

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/segment"
)

// A lost frame may have been a marker. Seals, later headers and the checkpoint record what markers
// did, so where one of them covers the loss, the outcome stays what it was. Anywhere else the
// repair writes no marker, and tells the operator.

// AffectedTransaction is a transaction that was open where a repair gives up frames, or where it
// rebuilds a header without the earlier entries.
type AffectedTransaction struct {
	// ProducerID and Epoch name its producer.
	ProducerID int64
	Epoch      int16
	// First is the offset of its first record that is known.
	First segment.Offset
	// State is how the repaired log treats its remaining records.
	State TransactionState
	// Unsure is set if its marker may be lost without a trace. It then stays open, or shares the
	// outcome of a later transaction of its producer.
	Unsure bool
}

// TransactionState is the state of an AffectedTransaction.
type TransactionState string

// The values of TransactionState.
const (
	TransactionOpen      TransactionState = "open"
	TransactionCommitted TransactionState = "committed"
	TransactionAborted   TransactionState = "aborted"
)

// checkpointIn returns the checkpoint if it lies in a segment, and otherwise nil.
func (p *planner) checkpointIn(s *repairedSegment) *checkpoint {
	if c := p.checkpoint; c != nil && c.base == s.base && s.header.Compacted == nil {
		return c
	}
	return nil
}

// knownAborts returns what other files than the frames say about a segment's aborts.
func (p *planner) knownAborts(s *repairedSegment) []segment.AbortedTransaction {
	if s.hadSeal {
		return s.header.Seal.Aborted
	}
	if c := p.checkpointIn(s); c != nil {
		return c.aborted
	}
	return nil
}

// openBefore returns the producers with an open transaction at the start of a segment whose header
// is lost: those that a later header or the checkpoint knows, and those with a batch in the earlier
// segments. Any other has no record left before the segment, and ends in it.
func (p *planner) openBefore(s *repairedSegment) (open []segment.ProducerState) {
	var later []segment.ProducerState
	if n := slices.IndexFunc(p.segments, func(o *repairedSegment) bool { return o.base > s.base && o.hadHeader }); n >= 0 {
		later = p.segments[n].header.Producers
	} else if c := p.checkpoint; c != nil && c.base >= s.base {
		later = c.producers
	}
	known := map[int64]bool{}
	for _, state := range slices.Concat(later, p.open) {
		if state.Open && state.First < s.base && !known[state.ID] {
			open, known[state.ID] = append(open, withoutSequence(state)), true
		}
	}
	return open
}

// withoutSequence returns a producer's state without its sequence numbers.
func withoutSequence(s segment.ProducerState) segment.ProducerState {
	s.Accepted, s.Count, s.Batches, s.SequenceUnknown = 0, 0, [segment.RememberedBatches]segment.BatchSpan{}, true
	return s
}

// walkStart returns the state from which a segment is walked. In a compacted segment a transaction
// counts as open only if it has a batch left, because otherwise its marker may be gone too.
func (p *planner) walkStart(s *repairedSegment) *segment.FileHeader {
	if s.header.Compacted == nil {
		return s.header
	}
	start := *s.header
	start.Producers = slices.DeleteFunc(slices.Clone(start.Producers), func(state segment.ProducerState) bool {
		return !state.Open || !slices.ContainsFunc(p.open, func(open segment.ProducerState) bool { return open.ID == state.ID })
	})
	return &start
}

// reaches reports whether a frame of the repaired segment is in a lost range or after it.
func reaches(v segment.Visited, lost segment.Range, compacted bool) bool {
	if compacted {
		return v.Header.BaseOffset >= lost.From.Offset
	}
	return v.Index >= lost.From.Index
}

// nameAt lists the transactions that are open at the start of a lost range of segment n.
func (p *planner) nameAt(n int, lost segment.Range, state *stateWalk) {
	if lost.From.Offset == lost.To.Offset { // a marker takes an offset
		return
	}
	s, open := p.segments[n], state.open()
	sealed := s.hadSeal && n+1 < len(p.segments) && p.segments[n+1].hadHeader
	c := p.checkpointIn(s)
	p.name(open, !sealed && (c == nil || c.HighWatermark < lost.To.Offset))
	if c := p.checkpoint; p.sole && len(open) > 0 && n+1 < len(p.segments) && c != nil && c.HighWatermark < lost.To.Offset {
		p.replaysLoss = true
	}
}

// name lists the transactions of these producers, each once.
func (p *planner) name(open []segment.ProducerState, unsure bool) {
	for _, s := range open {
		n := slices.IndexFunc(p.Transactions, func(t AffectedTransaction) bool { return t.ProducerID == s.ID && t.First == s.First })
		if n < 0 {
			n, p.Transactions = len(p.Transactions), append(p.Transactions, AffectedTransaction{ProducerID: s.ID, Epoch: s.Epoch, First: s.First})
		}
		p.Transactions[n].Unsure = p.Transactions[n].Unsure || unsure
	}
}

// settleTransactions finds the state of the listed transactions, once all segments are planned.
func (p *planner) settleTransactions() {
	if p.Unsure && p.sole { // whole segments may be missing at the end
		p.name(p.open, true)
	}
	for n := range p.Transactions {
		t := &p.Transactions[n]
		open := func(s segment.ProducerState) bool { return s.ID == t.ProducerID && s.First <= t.First }
		covers := func(a segment.AbortedTransaction) bool {
			return a.ProducerID == t.ProducerID && a.First <= t.First && t.First < a.Last
		}
		switch {
		case slices.ContainsFunc(p.segments, func(s *repairedSegment) bool { return slices.ContainsFunc(s.aborted, covers) }):
			t.State = TransactionAborted
		case slices.ContainsFunc(p.open, open):
			t.State = TransactionOpen
		default:
			t.State = TransactionCommitted
		}
	}
	slices.SortFunc(p.Transactions, func(a, b AffectedTransaction) int { return cmp.Compare(a.First, b.First) })
}
