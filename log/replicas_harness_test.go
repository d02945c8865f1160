package log

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// partition is the committed history of a compacted partition with transactions, and its replicas.
type partition struct {
	t        *testing.T
	now      time.Time
	term     segment.Term
	policy   Compaction
	replicas []*member
	// partial is set once a repair has made a partial header. That lacks the transactions that have
	// no record left before its segment and end in it.
	partial bool

	entries  []stored
	offsets  []written
	open     map[int64]*writtenTxn // by producer
	sequence map[int64]int32
}

// written is what was written at an offset.
type written struct {
	segment.Record
	marker bool
	txn    *writtenTxn // nil for a plain record
}

// writtenTxn is a transaction of the history.
type writtenTxn struct {
	producer int64
	first    segment.Offset
	marker   segment.Offset // -1 while it is open
	commit   bool
}

// openAt reports whether the transaction is open in a log that ends before an offset.
func (x *writtenTxn) openAt(end segment.Offset) bool {
	return x != nil && x.first < end && (x.marker < 0 || x.marker >= end)
}

// visible reports whether a read_committed consumer gets the record.
func (w written) visible() bool { return !w.marker && (w.txn == nil || w.txn.commit) }

// member is one replica.
type member struct {
	*Log
	disk         *crashfs.FS
	segmentBytes int64
}

// newPartition has one replica for each segment size.
func newPartition(t *testing.T, seed int64, segmentBytes ...int64) *partition {
	p := &partition{
		t: t, now: time.UnixMilli(1_700_000_000_000), term: 1, policy: Compaction{DeleteRetention: time.Hour, MergeBytes: 4 << 10},
		open: map[int64]*writtenTxn{}, sequence: map[int64]int32{},
	}
	for n, size := range segmentBytes {
		m := &member{disk: crashfs.New(seed*10 + int64(n)), segmentBytes: size}
		m.Log = create(t, p.options(m))
		p.replicas = append(p.replicas, m)
	}
	p.commit(internalFrame(1, segment.KindConfiguration, string(soleVoter)))
	return p
}

func (p *partition) options(m *member) Options {
	o := smallOptions(m.disk.Mount())
	o.SegmentBytes, o.maxAborts, o.Clock = m.segmentBytes, 5, func() int64 { return p.now.UnixMilli() }
	return o
}

// commit adds an entry to the history. No replica has it before catchUp.
func (p *partition) commit(d draft) {
	h, err := segment.DecodeHeader(d.frame)
	must(p.t, err)
	next := segment.Offset(len(p.offsets))
	p.entries = append(p.entries, stored{term: d.term, kind: d.kind, frame: d.frame, base: next - segment.Offset(h.LastOffsetDelta+1), next: next})
}

// write adds a batch, in which "k=v" sets a key and "k" deletes it. Producer 0 is not transactional.
func (p *partition) write(producer int64, batch string) {
	o, base := segment.BuildOptions{}, segment.Offset(len(p.offsets))
	var records []segment.Record
	if producer > 0 && p.open[producer] == nil {
		p.open[producer] = &writtenTxn{producer: producer, first: base, marker: -1}
	}
	for n, pair := range strings.Fields(batch) {
		key, value, sets := strings.Cut(pair, "=")
		r := segment.Record{Offset: base + segment.Offset(n), Timestamp: int64(base) + 1, Key: []byte(key)}
		if sets {
			r.Value = []byte(value)
		}
		records, p.offsets = append(records, r), append(p.offsets, written{Record: r, txn: p.open[producer]})
	}
	if producer > 0 {
		o.Transactional, o.Producer = true, &segment.Producer{ID: producer, Sequence: p.sequence[producer]}
		p.sequence[producer] += int32(len(records))
	}
	p.commit(draft{term: p.term, frame: segment.Build(records, o)})
}

// end adds a marker, even if the producer has nothing open.
func (p *partition) end(producer int64, commit bool) {
	at := segment.Offset(len(p.offsets))
	if x := p.open[producer]; x != nil {
		x.marker, x.commit = at, commit
	}
	p.offsets = append(p.offsets, written{Record: segment.Record{Offset: at}, marker: true})
	delete(p.open, producer)
	m := segment.Marker{ProducerID: producer, Commit: commit, Stamp: segment.TxnStamp{Term: 1, Offset: at}}
	p.commit(draft{term: p.term, frame: segment.EncodeMarker(m, int64(at)+1)})
}

// moveHorizon lets everything so far be compacted.
func (p *partition) moveHorizon(roll bool) {
	h := segment.Horizon{Through: segment.Index(len(p.entries)), Roll: roll}
	p.commit(draft{term: p.term, kind: segment.KindHorizon, frame: segment.EncodeHorizon(0, h)})
}

// replicate gives a replica the entries that it lacks, and applies none.
func (p *partition) replicate(m *member) {
	var drafts []draft
	for _, e := range p.entries[m.LastIndex():] {
		drafts = append(drafts, draft{term: e.term, kind: e.kind, frame: slices.Clone(e.frame)})
	}
	if len(drafts) > 0 {
		mustAppend(p.t, m.Log, drafts...)
	}
}

func (p *partition) catchUp(m *member) {
	p.replicate(m)
	must(p.t, applyAll(m.Log))
}

func (p *partition) compact(m *member) error {
	return m.Compact(p.policy, Cleaning{Now: p.now, MapBytes: 1 << 20})
}

var errWaits = errors.New("a consumer waits")

// fetchCommitted reads from an offset to the last stable offset as Kafka's consumer does, which
// forgets between two fetches what is aborted. It also returns the offsets of the markers.
func fetchCommitted(l *Log, at segment.Offset, maxBytes int64) (records []segment.Record, markers []segment.Offset, err error) {
	for _, stable := l.Watermarks(); at < stable; {
		s, aborted, err := l.ReadCommitted(at, stable, maxBytes, true)
		if err != nil {
			return nil, nil, err
		}
		frames, err := sliceBytes(s)
		if err != nil || s.Next <= at {
			return records, markers, fmt.Errorf("%w at offset %d: %v", errWaits, at, err)
		}
		for skipping := map[int64]bool{}; len(frames) > 0; {
			h, _ := segment.DecodeHeader(frames)
			frame := frames[:h.FrameSize()]
			for frames = frames[len(frame):]; len(aborted) > 0 && aborted[0].First <= h.LastOffset(); aborted = aborted[1:] {
				skipping[aborted[0].ProducerID] = true
			}
			if h.Attributes.Control() {
				m, err := segment.DecodeMarker(frame)
				if err != nil {
					return nil, nil, fmt.Errorf("the marker at %d: %w", h.BaseOffset, err)
				}
				markers, skipping[m.ProducerID] = append(markers, h.BaseOffset), skipping[m.ProducerID] && m.Commit
			} else if !skipping[h.ProducerID] || !h.Attributes.Transactional() {
				batch, err := segment.Records(frame, 1<<20)
				if err != nil {
					return nil, nil, err
				}
				records = append(records, slices.DeleteFunc(batch, func(r segment.Record) bool { return r.Offset < at })...)
			}
		}
		at = s.Next
	}
	return records, markers, nil
}

// stableAt returns the last stable offset of a log with these offsets.
func (p *partition) stableAt(start, high segment.Offset) segment.Offset {
	for _, w := range p.offsets[:high] {
		if w.txn.openAt(high) {
			return max(start, w.Offset)
		}
	}
	return high
}

// agrees is an error unless a read_committed consumer gets from a replica what the history says,
// less what compaction may have removed.
func (p *partition) agrees(m *member, from segment.Offset, maxBytes int64) error {
	high, stable := m.Watermarks()
	if want := p.stableAt(m.StartOffset(), high); stable < want || stable > want && (!p.partial || int(m.Applied()) == len(p.entries)) {
		return fmt.Errorf("the last stable offset is %d of %d, must be %d", stable, high, want)
	}
	got, markers, err := fetchCommitted(m.Log, from, maxBytes)
	if err != nil {
		return err
	}
	read := map[segment.Offset]bool{}
	for n, r := range got {
		w := p.offsets[r.Offset]
		if !w.visible() || string(r.Key) != string(w.Key) || string(r.Value) != string(w.Value) || n > 0 && r.Offset <= got[n-1].Offset {
			return fmt.Errorf("offset %d is read as %.9q=%.9q, and is of %+v", r.Offset, r.Key, r.Value, w.txn)
		}
		if read[r.Offset] = true; w.txn != nil && w.txn.marker < stable && !slices.Contains(markers, w.txn.marker) {
			return fmt.Errorf("offset %d has outlived the marker of %+v", r.Offset, w.txn)
		}
	}
	for _, a := range m.Aborted(from, stable) {
		if a.Last < stable && !slices.Contains(markers, a.Last) {
			return fmt.Errorf("%+v has outlived its marker", a)
		}
	}
	var want []segment.Record
	for _, w := range p.offsets[min(from, stable):stable] {
		if !w.visible() {
			continue
		}
		if want = append(want, w.Record); !read[w.Offset] && w.Offset >= m.segments[compactedPrefix(m.segments)].base {
			return fmt.Errorf("offset %d of %+v is not read", w.Offset, w.txn)
		}
	}
	// A record may have been replaced by one that a replica which is behind does not show yet.
	if state := stateOf(got); int(m.Applied()) == len(p.entries) && !maps.Equal(state, stateOf(want)) {
		return fmt.Errorf("the state is %.9v, must be %.9v", state, stateOf(want))
	}
	return nil
}

// leaves compacts the first replica up to the end, and compares the offsets that have a committed
// record, and those that have a marker.
func (p *partition) leaves(want string) {
	p.t.Helper()
	m := p.replicas[0]
	p.moveHorizon(true)
	p.catchUp(m)
	must(p.t, p.compact(m))
	must(p.t, errors.Join(p.agrees(m, m.StartOffset(), 1<<20), sound(p.t, m.Log)))
	records, markers, err := fetchCommitted(m.Log, m.StartOffset(), 1<<20)
	var offsets []segment.Offset
	for _, r := range records {
		offsets = append(offsets, r.Offset)
	}
	if got := fmt.Sprint(offsets, markers); err != nil || got != want {
		p.t.Fatalf("left are records and markers %s, must be %s (%v)", got, want, err)
	}
}
