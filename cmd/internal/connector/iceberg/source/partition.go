package source

import (
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
)

// state is what a partition's last fetch has shown.
type state int

const (
	// behind is also the state before the first fetch.
	behind state = iota
	atEnd
	failing
)

// partition is the progress in one partition. Its methods do no I/O.
type partition struct {
	id     int32
	leader int32
	state  state

	// next is the first offset that no page has had.
	next int64
	// last is the last record of a page or of the table, and nil if there is none.
	last *table.LastRecord
	// mustCompare makes the next fetch begin at last. It is set at the start and after each failure, when the
	// topic may have been restored, and have grown again past next.
	mustCompare bool

	isFetching bool
	// servedAt is when a fetch last brought something.
	servedAt time.Time

	// The partition ended at goal at the time goalSeen. Once that offset is read, the time becomes completeAt.
	goal                 int64
	goalSeen, completeAt time.Time

	// These are valid while it is failing.
	cause                     error
	firstFailure, lastFailure time.Time
}

func newPartition(id int32, from table.Position, now time.Time) *partition {
	p := &partition{id: id, next: from.Offsets[id], goalSeen: now, completeAt: now}
	if last, exists := from.LastRecords[id]; exists {
		p.last = &last
		p.mustCompare = true
	}
	return p
}

// identify leaves out the timestamp and the headers, which a mirror may change.
func identify(r *kgo.Record) table.LastRecord {
	ofKey := crc32.ChecksumIEEE(r.Key)
	return table.LastRecord{Offset: r.Offset, Checksum: crc32.Update(ofKey, crc32.IEEETable, r.Value)}
}

func (p *partition) isReady(now time.Time) bool {
	isPausing := p.state == failing && now.Sub(p.lastFailure) < tickInterval
	return p.leader >= 0 && !p.isFetching && !isPausing
}

func (p *partition) fetchOffset() int64 {
	if p.mustCompare {
		return p.last.Offset
	}
	return p.next
}

// fetched is a partition's part of a response.
type fetched struct {
	// The fetch covers the offsets from from to before to.
	from, to int64
	records  []*kgo.Record
	// stable is where an open transaction begins, or else end.
	stable, end int64
}

// accept returns the records of a fetch that are new. It fails if the others show another history.
func (p *partition) accept(f fetched, now time.Time) (Page, error) {
	records := f.records
	for len(records) > 0 && records[0].Offset < p.next {
		// From the last record up to next there was no other. That one may be compacted away by now.
		if identify(records[0]) != *p.last {
			return Page{}, fmt.Errorf("partition %d has another record at offset %d than the table: %w", p.id, records[0].Offset, ErrOtherHistory)
		}
		records = records[1:]
	}

	if f.to > f.from {
		p.servedAt = now
		p.mustCompare = false
	}

	p.next = max(p.next, f.to)
	if len(records) > 0 {
		p.last = new(identify(records[len(records)-1]))
	}

	p.state = behind
	if f.to >= f.stable {
		p.state = atEnd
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

// skipTo goes on at the partition's start, which retention has moved past fetchOffset.
func (p *partition) skipTo(start int64) Page {
	p.state = behind
	p.mustCompare = false
	page := Page{Partition: p.id, Next: max(p.next, start)}

	if start > p.next {
		page.Gap = &table.Gap{Partition: p.id, From: p.next, To: start}
		p.next = start
	}
	return page
}

func (p *partition) fail(cause error, now time.Time) {
	if p.state != failing {
		p.firstFailure = now
	}

	p.state = failing
	p.cause = cause
	p.lastFailure = now
	p.mustCompare = p.last != nil
}
