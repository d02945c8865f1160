package log

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// The model of the marker rules: one producer, its coordinator, and two real logs, with a network
// between them that delays and duplicates everything. Partition 1 is written like
// __consumer_offsets, without sequence numbers.

// txnRules say which world the model runs in.
type txnRules struct {
	raises  bool // the client raises its epoch with every transaction (KIP-890 part 2)
	evicts  bool // partitions forget the producer
	deposed bool // deposed coordinators verify, without confirming their leadership
	// weaken removes something from each guard, to show that the rules need it.
	weaken func(*TxnGuard)
}

type txnPhase uint8

const (
	phaseComplete txnPhase = iota
	phaseOngoing
	phasePrepare
)

// txnRecord is the producer's newest record in __transaction_state.
type txnRecord struct {
	stamp          segment.TxnStamp
	phase          txnPhase
	txn            int // counts transactions from 1
	epoch          int16
	added          [2]bool
	commit, raised bool
}

// txnMessage is a batch or a marker on its way to a partition's log.
type txnMessage struct {
	partition int
	txn       int
	epoch     int16
	sequence  int32
	number    int        // of a batch; its copies have the same
	marker    *txnRecord // the Prepare record; nil for a batch

	hops        int // of a batch: 1 once the leader has it, 2 once it is queued for the log
	term        segment.Term
	guard       TxnGuard
	verifiedFor int // the transaction that the coordinator meant
}

// txnPartition is a real log, and what should be true of it.
type txnPartition struct {
	options Options
	log     *Log
	term    segment.Term

	open      int // the open transaction, or 0
	first     segment.Offset
	marked    int // the newest transaction whose marker was acknowledged
	aborted   []segment.AbortedTransaction
	evictedIn int  // the newest value of marked at an eviction
	disturbed bool // one of the stated limits was met, so the client may see errors

	sequence int32 // the client's next
	waiting  int   // the batch whose response the client waits for, or 0
}

type txnModel struct {
	txnRules
	t          *testing.T
	random     *rand.Rand
	partitions [2]*txnPartition
	record     txnRecord
	term       segment.Term
	former     []txnRecord // what deposed coordinators still believe
	network    []txnMessage
	batches    int
	failed     bool // the client got an error, and must abort
	elapsed    int64
	trace      []string
	seen       map[string]int
	violation  string
}

const modelProducer = 7

func (m *txnModel) note(format string, args ...any) {
	m.trace = append(m.trace, fmt.Sprintf(format, args...))
}

func (m *txnModel) violate(what string) {
	if m.violation == "" {
		m.violation = what
	}
}

// write makes a record durable in __transaction_state.
func (m *txnModel) write(r txnRecord) {
	r.stamp = segment.TxnStamp{Term: m.term, Offset: m.record.stamp.Offset + 1}
	m.record = r
	m.note("coordinator: %+v", r)
}

// produce has the client add a partition and send it a batch.
func (m *txnModel) produce(n int) {
	r, p := m.record, m.partitions[n]
	if r.phase == phasePrepare || p.waiting != 0 || m.failed {
		return
	}
	if r.phase == phaseComplete {
		r = txnRecord{phase: phaseOngoing, txn: r.txn + 1, epoch: r.epoch}
	}
	if !r.added[n] {
		r.added[n] = true
		m.write(r)
	}
	if m.random.IntN(5) == 0 {
		return // the partition may get a marker and no data
	}
	m.batches++
	b := txnMessage{partition: n, txn: r.txn, epoch: r.epoch, sequence: -1, number: m.batches}
	if p.waiting = b.number; n == 0 {
		b.sequence = p.sequence
		p.sequence++
	}
	m.network = append(m.network, b)
}

// end has the coordinator decide the transaction: for the client, or with fence after a time-out.
func (m *txnModel) end(fence bool) {
	r := m.record
	if r.phase != phaseOngoing {
		return
	}
	r.phase = phasePrepare
	r.commit = !fence && !m.failed && m.partitions[0].waiting == 0 && m.partitions[1].waiting == 0 && m.random.IntN(2) == 0
	// A client that does not know its next sequence number asks for a new epoch.
	if r.raised = m.raises || fence || m.failed || m.partitions[0].waiting != 0; r.raised {
		r.epoch++
		m.partitions[0].sequence = 0
	}
	m.failed, m.partitions[0].waiting, m.partitions[1].waiting = false, 0, 0
	m.write(r)
	m.sendMarkers(m.record)
}

func (m *txnModel) sendMarkers(r txnRecord) {
	for n, added := range r.added {
		if added && r.phase == phasePrepare {
			m.network = append(m.network, txnMessage{partition: n, txn: r.txn, epoch: r.epoch, marker: &r})
		}
	}
}

// deliver moves a message one step, and sometimes leaves a copy behind.
func (m *txnModel) deliver(i int, duplicate bool) {
	x := m.network[i]
	m.network = slices.Delete(m.network, i, i+1)
	if duplicate {
		m.network = slices.Insert(m.network, 0, x)
	}
	p := m.partitions[x.partition]
	switch {
	case x.marker != nil:
		m.appendMarker(p, x)
	case x.hops == 0:
		x.term, x.guard, x.verifiedFor, x.hops = p.term, TxnGuard{AskedAt: p.log.LastIndex(), SequenceFromZero: m.raises}, 0, 1
		if p.log.InTransaction(modelProducer, x.epoch) {
			x.hops = 2
		}
		m.network = append(m.network, x)
	case x.hops == 1:
		r := m.record
		if m.deposed && len(m.former) > 0 && m.random.IntN(2) == 0 {
			r = m.former[max(0, len(m.former)-1-m.random.IntN(2))]
		}
		if r.phase != phaseOngoing || r.epoch != x.epoch || !r.added[x.partition] {
			m.respond(p, x, false)
			return
		}
		x.guard.Verified, x.guard.Stamp, x.verifiedFor, x.hops = true, r.stamp, r.txn, 2
		m.network = append(m.network, x)
	case x.term != p.term:
		m.retry(x)
	default:
		m.appendBatch(p, x)
	}
}

func (m *txnModel) retry(x txnMessage) {
	x.hops = 0
	m.network = append(m.network, x)
}

func (m *txnModel) respond(p *txnPartition, x txnMessage, ok bool) {
	if p.waiting == x.number {
		p.waiting, m.failed = 0, m.failed || !ok
	}
}

// store judges and appends a frame as a leader does, and returns its offset and the void code.
func (m *txnModel) store(p *txnPartition, d draft, g TxnGuard) (segment.Offset, segment.VoidCode) {
	if m.weaken != nil {
		m.weaken(&g)
	}
	offset, code := p.log.NextOffset(), propose(m.t, p.log, d, g)
	m.seen[code.String()]++
	return offset, code
}

func (m *txnModel) appendBatch(p *txnPartition, x txnMessage) {
	offset, code := m.store(p, txnBatch(p.term, modelProducer, x.epoch, x.sequence, 1), x.guard)
	m.note("batch %+v at offset %d: %v", x, offset, code)
	switch code {
	case 0:
	case segment.VoidUnverified:
		if x.guard.Verified {
			m.seen["expired"]++
		}
		m.retry(x)
		return
	case segment.VoidDuplicate, segment.VoidDuplicateTooOld:
		if x.sequence < 0 {
			m.violate("a batch without a sequence number is a duplicate")
		}
		m.respond(p, x, true)
		return
	default:
		if p.waiting == x.number && !p.disturbed && (x.verifiedFor == 0 || x.verifiedFor == x.txn) {
			m.violate("a batch of the ongoing transaction is rejected")
		}
		m.respond(p, x, false)
		return
	}
	m.respond(p, x, true)
	r := m.record
	if r.phase == phaseComplete || !r.added[x.partition] || p.marked == r.txn {
		m.violate("a batch opens a transaction that nobody ends")
	}
	if x.txn != r.txn {
		// The first limit: within one epoch, a delayed batch can join the next transaction. It must
		// not if the partition can tell that it was verified for an earlier one.
		if r.raised {
			r.epoch-- // that of the transaction's batches
		}
		if x.epoch != r.epoch || x.verifiedFor != 0 && x.verifiedFor < r.txn && p.evictedIn < x.verifiedFor {
			m.violate("a batch lands in a later transaction")
		}
		m.seen["joined"]++
		p.disturbed = true
	}
	if p.open == 0 {
		p.open, p.first = r.txn, offset
	}
}

func (m *txnModel) appendMarker(p *txnPartition, x txnMessage) {
	r := x.marker
	marker := segment.Marker{ProducerID: modelProducer, Epoch: r.epoch, Commit: r.commit, Stamp: r.stamp}
	offset, code := m.store(p, markerDraft(p.term, marker), TxnGuard{EpochRaised: r.raised})
	m.note("marker %+v for partition %d at offset %d: %v", *r, x.partition, offset, code)
	switch {
	case code != 0 && (code != segment.VoidMarkerDone || p.open == x.txn):
		m.violate("a marker does not end its transaction")
	case code == 0 && p.open != 0:
		if p.open != x.txn {
			// The second limit: eviction forgets the stamp, and the epoch was not raised.
			if r.raised || p.evictedIn < x.txn {
				m.violate("a marker ends a later transaction")
			}
			m.seen["torn"]++
			p.disturbed = true
		}
		if p.open = 0; !r.commit {
			p.aborted = append(p.aborted, segment.AbortedTransaction{ProducerID: modelProducer, First: p.first, Last: offset})
		}
	}
	p.marked = max(p.marked, x.txn)
	m.apply(p) // the response waits for it
	done := m.record.phase == phasePrepare
	for n, added := range m.record.added {
		done = done && (!added || m.partitions[n].marked == m.record.txn)
	}
	if done {
		m.write(txnRecord{txn: m.record.txn, epoch: m.record.epoch})
	}
}

// apply applies all entries, and compares the last stable offset.
func (m *txnModel) apply(p *txnPartition) {
	must(m.t, applyAll(p.log))
	want := p.log.NextOffset()
	if p.open != 0 {
		want = p.first
	}
	if _, got := p.log.Watermarks(); got != want {
		m.violate(fmt.Sprintf("last stable offset %d, must be %d", got, want))
	}
}

// evict makes a partition forget the producer if it may, by count or by time.
func (m *txnModel) evict(p *txnPartition) {
	if m.random.IntN(2) == 0 {
		m.batches++
		mustAppend(m.t, p.log, markerDraft(p.term, segment.Marker{ProducerID: int64(1000 + m.batches)}))
		m.apply(p)
	} else {
		p.log.ExpireProducers(0)
		m.elapsed++
		p.log.ExpireProducers(0)
	}
	if p.log.producers.asApplied(modelProducer) == nil {
		m.note("evicted after transaction %d", p.marked)
		p.evictedIn = p.marked
	}
}

func (m *txnModel) step() {
	p := m.partitions[m.random.IntN(2)]
	switch n := m.random.IntN(100); {
	case n < 15:
		m.produce(m.random.IntN(2))
	case n < 24:
		m.end(m.random.IntN(8) == 0)
	case n < 28: // the coordinator fails over, and both the old and the new one send the markers
		m.former = append(m.former, m.record)
		m.term++
		m.sendMarkers(m.record)
	case n < 29: // the partition's leader restarts
		must(m.t, p.log.Close())
		p.log, p.term = open(m.t, p.options), p.term+1
	case n < 36:
		if m.evicts {
			m.evict(p)
		}
	case n < 38:
		m.apply(p)
	case len(m.network) == 0:
	case n < 50: // any message, however old
		m.deliver(m.random.IntN(len(m.network)), m.random.IntN(4) == 0)
	default:
		m.deliver(max(0, len(m.network)-1-m.random.IntN(2)), m.random.IntN(4) == 0)
	}
}

// runTxnModel runs one history to its end, and counts in seen what happened.
func runTxnModel(t *testing.T, rules txnRules, seed uint64, seen map[string]int) *txnModel {
	m := &txnModel{txnRules: rules, t: t, random: rand.New(rand.NewPCG(seed, 0)), term: 1, seen: seen}
	for n := range m.partitions {
		o := smallOptions(crashfs.New(1).Mount())
		o.MaxProducers, o.Elapsed = 1, func() int64 { return m.elapsed }
		m.partitions[n] = &txnPartition{options: o, log: create(t, o), term: 1}
	}
	for i := 0; i < 300 && m.violation == ""; i++ {
		m.step()
	}
	for m.end(true); len(m.network) > 0 && m.violation == ""; {
		m.deliver(m.random.IntN(len(m.network)), false)
	}
	for _, p := range m.partitions {
		if m.apply(p); p.open != 0 {
			m.violate("a transaction stays open")
		}
		if !slices.Equal(p.log.Aborted(0, math.MaxInt64), p.aborted) {
			m.violate("the aborted transactions differ")
		}
		must(t, p.log.Close())
	}
	return m
}

// TestMarkerRules: no transaction stays open, no marker ends a later transaction, no batch lands
// outside its transaction and no good batch is rejected, except for the two stated limits.
func TestMarkerRules(t *testing.T) {
	seeds := uint64(25)
	if long {
		seeds = 1000
	}
	for name, c := range map[string]struct {
		rules txnRules
		meets []string // what the histories must include to prove anything
	}{
		"keeps its epoch, deposed coordinators":  {txnRules{deposed: true}, []string{"not in transaction", "marker done", "duplicate", "joined"}},
		"raises its epoch, deposed coordinators": {txnRules{raises: true, deposed: true}, []string{"fenced epoch", "marker done", "duplicate"}},
		"keeps its epoch, eviction":              {txnRules{evicts: true}, []string{"expired", "torn"}},
		"raises its epoch, eviction":             {txnRules{raises: true, evicts: true}, []string{"expired", "marker done"}},
	} {
		t.Run(name, func(t *testing.T) {
			seen := map[string]int{}
			for seed := range seeds {
				if m := runTxnModel(t, c.rules, seed, seen); m.violation != "" {
					t.Fatalf("seed %d: %s\n%s", seed, m.violation, strings.Join(m.trace, "\n"))
				}
			}
			for _, event := range c.meets {
				if seen[event] == 0 {
					t.Errorf("no history has %q: %v", event, seen)
				}
			}
		})
	}
}

// TestMarkerRulesAreNeeded: without any one of them, the model finds a violation.
func TestMarkerRulesAreNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		rules txnRules
		want  string
	}{
		"the stamp of a verification": {
			txnRules{weaken: func(g *TxnGuard) { g.Stamp.Term = segment.MaxTerm }}, "a batch opens a transaction that nobody ends",
		},
		"the expiry of a verification": {
			txnRules{raises: true, evicts: true, weaken: func(g *TxnGuard) { g.AskedAt = math.MaxInt64 }}, "a batch opens a transaction that nobody ends",
		},
		"a raised epoch must be higher": {
			txnRules{raises: true, evicts: true, weaken: func(g *TxnGuard) { g.EpochRaised = false }}, "a marker ends a later transaction",
		},
		"the coordinator confirms its leadership": {
			txnRules{raises: true, evicts: true, deposed: true}, "a batch opens a transaction that nobody ends",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(500) {
				if runTxnModel(t, c.rules, seed, map[string]int{}).violation == c.want {
					return
				}
			}
			t.Errorf("no history in which %s", c.want)
		})
	}
}
