package dispatch

import (
	"context"
	"math"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
)

const (
	// pauseAfter is how long Room waits for a full partition before it pauses that. A pause is not
	// free: franz-go drops what it has fetched of the partition.
	pauseAfter = 50 * time.Millisecond
	// recordOverhead and headerOverhead are the memory of a record besides its bytes.
	recordOverhead = int64(unsafe.Sizeof(kgo.Record{}) + unsafe.Sizeof(entry{}))
	headerOverhead = int64(unsafe.Sizeof(kgo.RecordHeader{}))
)

// buffer accounts for the memory of unfinished records. One half of the limit goes to whichever
// partitions need it; the other is divided evenly, so that a partition that is stuck cannot keep
// the records of the others out.
type buffer struct {
	shared  int64 // half of the limit
	share   int64 // a partition's part of the other half
	bytes   int64
	average int64 // of a record in the last poll
	paused  int   // partitions
	unswept int64 // added since the last sweep
}

func newBuffer(limit int64) buffer {
	return buffer{shared: limit / 2, share: limit / 2, average: 1 << 10}
}

func recordBytes(r *kgo.Record) int64 {
	n := recordOverhead + int64(len(r.Key)+len(r.Value))
	for _, h := range r.Headers {
		n += headerOverhead + int64(len(h.Key)+len(h.Value))
	}
	return n
}

// Room returns how many records the next poll may take, at least one. While a partition is full it
// waits a moment, and then pauses that partition. partitions is how many are being read.
//
// It offers all the room there is, because franz-go fetches again only when its buffer is empty.
func (d *Dispatcher) Room(ctx context.Context, partitions int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	b := &d.buffer
	b.share = b.shared / int64(max(partitions, 1))
	for _, p := range d.full() {
		d.flush(p)
	}
	if !await(ctx, &d.changed, pauseAfter, func() bool { return len(d.full()) == 0 }) {
		for _, p := range d.full() {
			p.paused = true
			b.paused++
			d.config.Pause(p.name)
		}
	}
	free := max(b.shared-b.bytes, b.share/2)
	return int(min(max(free/b.average, 1), math.MaxInt32))
}

// full returns the partitions that are fetched and must not get more records.
func (d *Dispatcher) full() (full []*partition) {
	if d.buffer.bytes < d.buffer.shared {
		return nil
	}
	for _, p := range d.partitions {
		if !p.paused && d.isFull(p) {
			full = append(full, p)
		}
	}
	return full
}

func (d *Dispatcher) isFull(p *partition) bool {
	return d.buffer.bytes >= d.buffer.shared && p.bytes >= d.buffer.share && p.bytes > 0
}

func (d *Dispatcher) added(bytes int64, records int) {
	b := &d.buffer
	b.bytes, b.average = b.bytes+bytes, max(bytes/int64(records), recordOverhead)
	if b.unswept += bytes; b.unswept >= b.shared {
		b.unswept = 0
		d.sweep()
	}
}

// released accounts for finished records. A partition is resumed well below the mark at which it
// was paused, so that each fetch is worth its cost.
func (d *Dispatcher) released(p *partition, bytes int64) {
	b := &d.buffer
	crossed := func(now, mark int64) bool { return now < mark && now+bytes >= mark }
	p.bytes, b.bytes = p.bytes-bytes, b.bytes-bytes
	if p.bytes <= b.share/2 {
		d.resume(p)
	}
	if b.paused > 0 && b.bytes <= b.shared/2 {
		for _, other := range d.partitions {
			d.resume(other)
		}
	}
	if b.bytes == 0 || crossed(b.bytes, b.shared) || crossed(p.bytes, b.share) {
		d.changed.Broadcast()
	}
}

func (d *Dispatcher) resume(p *partition) {
	if p.paused {
		p.paused = false
		d.buffer.paused--
		d.config.Resume(p.name)
	}
}

// sweep copies the records that have waited while many others passed. A record shares its memory
// with all of its batch, so a few of a slow key could otherwise keep any number of batches alive.
func (d *Dispatcher) sweep() {
	const copiedAt = 3 // records that merely queue in a full buffer see two sweeps
	for _, p := range d.partitions {
		for _, l := range p.lanes {
			first := 0
			if l.phase == running {
				first = l.taken
			}
			for i := first; i < len(l.queue); i++ {
				if e := &l.queue[i]; e.sweeps < copiedAt {
					if e.sweeps++; e.sweeps == copiedAt {
						e.record = ops.CloneRecord(e.record)
					}
				}
			}
		}
	}
}
