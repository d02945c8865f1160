package source

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
)

// failure is a series of fetches that have not got a partition any further.
type failure struct {
	cause       error
	first, last time.Time
}

// partition is the progress in one partition. Its methods do no I/O.
type partition struct {
	id     int32
	leader int32

	// isAtEnd says that the last fetch has brought all that can be read.
	isAtEnd bool
	// failure is nil unless it lasts.
	failure *failure

	// next is the first offset that no page has had.
	next int64
	// last is the last record before next. It is nil if there was none, or a gap has followed it.
	last *table.LastRecord
	// cursor is where the next fetch begins. It lies before next while the history is compared, and so
	// only if there is a last record.
	cursor int64

	isFetching bool
	// lastAsked is the leader that got the last fetch.
	lastAsked int32
	// servedAt is when a fetch last brought something.
	servedAt time.Time

	// The partition ended at goal at the time goalSeen. Once that offset is read, the time becomes completeAt.
	goal                 int64
	goalSeen, completeAt time.Time
}

func newPartition(id int32, from table.Position, now time.Time) *partition {
	p := &partition{id: id, next: from.Offsets[id], goalSeen: now, completeAt: now}
	if last, exists := from.LastRecords[id]; exists {
		p.last = &last
	}

	p.rewind()
	return p
}

func (p *partition) isReady(now time.Time) bool {
	isPausing := p.failure != nil && now.Sub(p.failure.last) < tickInterval
	return p.leader >= 0 && !p.isFetching && !isPausing
}

// fetched is a partition's part of a response.
type fetched struct {
	// The fetch covers the offsets from from to before to.
	from, to int64
	records  []*kgo.Record
	// stable is where an open transaction begins, or else end.
	stable, end int64
}

// accept returns the records of a fetch that are new, and moves past them.
func (p *partition) accept(f fetched, now time.Time) (Page, error) {
	records, err := p.withoutKnown(f.records)
	if err != nil {
		return Page{}, err
	}

	if f.to > f.from {
		p.servedAt = now
		p.cursor = f.to
	}

	// To read the last record again does not show that the next one can be read.
	p.isAtEnd = f.to >= f.stable
	if p.isAtEnd || f.to > p.next {
		p.failure = nil
	}

	p.next = max(p.next, f.to)
	if len(records) > 0 {
		p.last = new(identify(records[len(records)-1]))
	}

	p.noteEnd(f.end, now)
	return Page{Partition: p.id, Records: records, Next: p.next}, nil
}

// noteEnd moves completeAt. It goes by an earlier end, since under load a read may never reach the present one.
func (p *partition) noteEnd(end int64, now time.Time) {
	if p.next >= p.goal {
		p.completeAt = p.goalSeen
		p.goal = end
		p.goalSeen = now
	}
	if p.next >= end {
		p.completeAt = now
	}
}

// skipTo goes on at the partition's start, which retention has moved past the cursor.
func (p *partition) skipTo(start int64) Page {
	p.isAtEnd = false
	p.cursor = start
	page := Page{Partition: p.id, Next: max(p.next, start)}

	if start > p.next {
		page.Gap = &table.Gap{Partition: p.id, From: p.next, To: start}
		p.next = start
		p.last = nil
	}
	return page
}

// beginFetch returns the offset from which to ask the leader.
func (p *partition) beginFetch() int64 {
	if p.leader != p.lastAsked {
		p.lastAsked = p.leader
		p.rewind()
	}

	p.isFetching = true
	return p.cursor
}

func (p *partition) fail(cause error, now time.Time) {
	if p.failure == nil {
		p.failure = &failure{first: now}
	}
	p.failure.cause = cause
	p.failure.last = now

	p.isAtEnd = false
	p.rewind()
}

func (p *partition) hasOutage() bool {
	return p.failure != nil && p.failure.last.Sub(p.failure.first) >= outageAfter
}
