package durability

import (
	"sync"
)

// The stored outcome of an event: none or unknown, acknowledged at an offset, or rejected with a
// definite error.
const (
	untold  uint64 = 0 // offset+1 says acknowledged
	refused uint64 = ^uint64(0)
)

// Ledger records what clients were told: 8 bytes for each event's outcome, and 8 for what was read
// at its offset. Its methods may be called concurrently.
type Ledger struct {
	run    uint32
	decode Decoder
	faults *Faults

	mu        sync.Mutex
	streams   map[streamKey]*stream
	readings  [][]uint64 // by partition and offset: id of the event that was read there
	ackedEnds []int64    // by partition: one more than the largest acknowledged offset
	trims     []int64    // by partition: the largest offset that a trim has asked for
	counts    Counts
}

// Counts are the totals of the outcomes.
type Counts struct {
	// Acknowledged counts events that are in the log for certain.
	Acknowledged int64
	// Refused counts events that got a definite error.
	Refused int64
	// Unknown counts events whose client was told that the outcome is unknown.
	Unknown int64
}

type streamKey struct {
	producer  int
	partition int32
}

// A Promise is what a producer is promised about its events of one partition.
type Promise int

const (
	// InOrder is for an idempotent producer: each event is stored at most once, and after the earlier ones.
	InOrder Promise = iota
	// Once says that each event is stored at most once.
	Once
	// Repeated is for a producer that retries without idempotence. An event may have copies beside the
	// one that was acknowledged.
	Repeated
)

// A Decoder returns the event that a record's value stands for.
type Decoder func(value []byte) (Event, error)

// stream is the events of one producer in one partition.
type stream struct {
	promise  Promise
	outcomes []uint64
}

// NewLedger makes an empty ledger. run marks the values of this run; violations go
// to faults.
func NewLedger(run uint32, faults *Faults) *Ledger {
	l := NewLedgerOf(func(value []byte) (Event, error) { return decode(run, value) }, faults)
	l.run = run
	return l
}

// NewLedgerOf makes an empty ledger for clients whose values have a form of their own.
func NewLedgerOf(decode Decoder, faults *Faults) *Ledger {
	return &Ledger{decode: decode, faults: faults, streams: map[streamKey]*stream{}}
}

// Open begins the stream of a producer in a partition. If it has begun already, only its promise changes.
func (l *Ledger) Open(producer int, partition int32, promise Promise) {
	l.mu.Lock()
	defer l.mu.Unlock()

	key := streamKey{producer, partition}
	if l.streams[key] == nil {
		l.streams[key] = &stream{}
	}
	l.streams[key].promise = promise
}

// outcome returns where an event's outcome is stored. The caller holds mu.
func (l *Ledger) outcome(e Event) *uint64 {
	s := l.streams[streamKey{e.Producer, e.Partition}]
	s.outcomes = grown(s.outcomes, e.Sequence)
	return &s.outcomes[e.Sequence]
}

// Acked records an acknowledgment.
func (l *Ledger) Acked(e Event, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset < 0 {
		l.faults.Add(CE, "%s was acknowledged at offset %d", e, offset)
		return
	}
	o := l.outcome(e)
	if *o != untold {
		l.faults.Add(CE, "%s got two outcomes: %s, then offset %d", e, told(*o), offset)
		return
	}
	*o = uint64(offset) + 1
	l.counts.Acknowledged++
	l.ackedEnds = grown(l.ackedEnds, int64(e.Partition))
	l.ackedEnds[e.Partition] = max(l.ackedEnds[e.Partition], offset+1)
	if id := l.reading(e.Partition, offset); id != 0 && id != e.id() {
		l.faults.Add(OI, "%s was acknowledged at offset %d, where %s was read", e, offset, eventOf(id))
	}
}

// Refused records a definite error: the event must never be read.
func (l *Ledger) Refused(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	o := l.outcome(e)
	if *o != untold {
		l.faults.Add(CE, "%s got two outcomes: %s, then a definite error", e, told(*o))
		return
	}
	*o = refused
	l.counts.Refused++
}

// Unknown records that an event's outcome is unknown to its client.
func (l *Ledger) Unknown(Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts.Unknown++
}

// Counts returns the totals so far.
func (l *Ledger) Counts() Counts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts
}

// AckedEnd returns one more than the largest acknowledged offset of a partition, which is a lower
// bound of its high watermark.
func (l *Ledger) AckedEnd(partition int32) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if int(partition) >= len(l.ackedEnds) {
		return 0
	}
	return l.ackedEnds[partition]
}

// Read records that a consumer received a value at an offset.
func (l *Ledger) Read(partition int32, offset int64, value []byte) {
	e, err := l.decode(value)
	if err != nil || e.Partition != partition || offset < 0 {
		l.faults.Add(OI, "partition %d offset %d: %v: %.40q", partition, offset, err, value)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.judge(e, offset, "a consumer")
	for int(partition) >= len(l.readings) {
		l.readings = append(l.readings, nil)
	}
	l.readings[partition] = grown(l.readings[partition], offset)
	slot := &l.readings[partition][offset]
	if *slot != 0 && *slot != e.id() {
		l.faults.Add(OI, "partition %d offset %d: %s was read, then %s", partition, offset, eventOf(*slot), e)
	}
	*slot = e.id()
}

// CheckReadings compares all that consumers have received with the outcomes. Call it at the end: an event
// may be read before its producer is told that it has failed, and be trimmed before a replica is checked.
func (l *Ledger) CheckReadings() {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, ids := range l.readings {
		for offset, id := range ids {
			if id != 0 {
				l.judge(eventOf(id), int64(offset), "a consumer")
			}
		}
	}
}

// judge compares an event found at an offset with what its client was told; the
// caller holds mu.
func (l *Ledger) judge(e Event, offset int64, who string) {
	s := l.streams[streamKey{e.Producer, e.Partition}]
	if s == nil {
		l.faults.Add(OI, "%s found %s at offset %d, which nobody sent", who, e, offset)
		return
	}
	if e.Sequence >= int64(len(s.outcomes)) {
		return // its outcome is not known yet
	}
	switch o := s.outcomes[e.Sequence]; {
	case o == untold:
	case o == refused:
		l.faults.Add(NP, "%s found %s at offset %d, whose produce got a definite error", who, e, offset)
	case o != uint64(offset)+1 && s.promise != Repeated:
		l.faults.Add(ND, "%s found %s at offset %d; it was acknowledged at %s", who, e, offset, told(o))
	}
}

// reading returns the id of the event read at an offset, or 0. The caller holds mu.
func (l *Ledger) reading(partition int32, offset int64) uint64 {
	if int(partition) >= len(l.readings) || offset >= int64(len(l.readings[partition])) {
		return 0
	}
	return l.readings[partition][offset]
}

// told describes an outcome.
func told(o uint64) string {
	switch o {
	case untold:
		return "nothing"
	case refused:
		return "a definite error"
	default:
		return "offset " + itoa(int64(o-1))
	}
}

// grown returns s, extended to have an element i.
func grown[T any](s []T, i int64) []T {
	if i < int64(len(s)) {
		return s
	}
	return append(s, make([]T, i+1-int64(len(s)))...)
}
