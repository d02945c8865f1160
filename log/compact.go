package log

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Cleaning is what one call of Compact may use.
type Cleaning struct {
	// Now is the wall clock by which ages are judged.
	Now time.Time
	// MapBytes bounds the memory for keys: 34,952 of them a MiB. More keys than that among the
	// records that were never compacted take more passes over the log.
	MapBytes int64
	// Pace is told how many bytes were read or written since it was called last: before each
	// pass, before each swap, and every 256 KiB. It may wait, and no lock of the log is held
	// meanwhile; an error of it ends the work. May be nil.
	Pace func(bytes int) error
}

// Compact removes the records below the clean horizon that a later one of their key has
// replaced, those without a key, and tombstones that have stayed long enough; and it merges
// small segments. Where none of that is due it does not touch the disk.
//
// The last record of the log always stays, as it does in Kafka's segment being written:
// it is how consumers see that they have come to the end.
//
// It belongs to one goroutine at a time; everything else goes on meanwhile, and Close ends it
// with ErrClosed. After any error but a *FatalError the log is whole, compacted as far as it
// came, and the space of the unfinished segment is free. Damage is a *CorruptionError, and
// nothing was removed on the word of a damaged segment.
func (l *Log) Compact(c Compaction, with Cleaning) error {
	l.reclaiming.Lock()
	defer l.reclaiming.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.endSwap(); err != nil { // of a call that had no space for it
		return err
	}
	l.mu.RLock()
	horizon := l.horizon // not a later one: a log that is written fast must not keep the caller
	l.mu.RUnlock()
	for goal := segment.Offset(0); ; {
		p := l.plan(c, with, horizon, goal)
		if len(p.groups) == 0 {
			return nil
		}
		goal = p.end
		if err := p.run(); errors.Is(err, errTrimmed) {
			return nil // retention was faster; the next call sees what is left
		} else if err != nil {
			return l.corruption(err)
		}
	}
}

// cleanerPass is one walk over the front of the log, with one map of keys.
type cleanerPass struct {
	Compaction
	Cleaning
	log *Log
	// The keys are those from clean to end, which comes closer if they are too many.
	clean, end segment.Offset
	keys       *keyMap
	groups     [][]*logSegment         // each becomes one segment
	last       segment.Offset          // the last record of the log
	newest     map[segment.Offset]bool // the last batch of each producer that is remembered
	unpaced    int                     // bytes
}

// plan is the next pass; it has no groups if nothing is due. What is below goal is due because
// an earlier pass had set out for it.
func (l *Log) plan(c Compaction, with Cleaning, horizon segment.Index, goal segment.Offset) *cleanerPass {
	l.mu.RLock()
	defer l.mu.RUnlock()
	b := l.cleanableLocked(c, with.Now, horizon)
	p := &cleanerPass{Compaction: c, Cleaning: with, log: l, clean: b.clean, end: b.clean, last: l.highWatermark - 1}
	if b.due || b.clean < goal {
		p.end = b.end
	}
	for len(b.segments) > 0 && b.segments[len(b.segments)-1].base >= p.end {
		b.segments = b.segments[:len(b.segments)-1]
	}
	for rest := b.segments; len(rest) > 0; {
		n := c.mergeable(rest)
		if p.clean < p.end || n > 1 || p.purgeDue(rest[0]) {
			p.groups = append(p.groups, slices.Clone(rest[:n]))
		}
		rest = rest[n:]
	}
	return p
}

// mergeable is how many of the first segments become one, at least one.
func (c Compaction) mergeable(segments []*logSegment) int {
	size, oldest, newest := int64(0), int64(math.MaxInt64), int64(math.MinInt64)
	for n, p := range segments {
		seal := p.header.Seal
		size += seal.Length
		// A clock may have gone back, so the later segment need not have the later time.
		oldest, newest = min(oldest, seal.FirstAppend, seal.LastAppend), max(newest, seal.LastAppend)
		apart := c.MergeSpan > 0 && newest-oldest > c.MergeSpan.Milliseconds()
		if n > 0 && (size > min(c.MergeBytes, maxSegmentBytes) || apart) {
			return n
		}
	}
	return len(segments)
}

// pastRetention is by how many milliseconds tombstones are older than they have to become.
func (p *cleanerPass) pastRetention(run segment.TombstoneRun) int64 {
	return p.Now.UnixMilli() - run.Since - p.DeleteRetention.Milliseconds()
}

// purgeDue reports whether a compacted segment is written again for its tombstones alone:
// when all of them may go, or some have stayed twice their time. Not for each run that
// expires, which may be once a minute.
func (p *cleanerPass) purgeDue(s *logSegment) bool {
	some, all := false, true
	for _, run := range s.header.Compacted.Tombstones {
		if run.First >= min(p.last, p.end) {
			break
		}
		over := p.pastRetention(run)
		if over > p.DeleteRetention.Milliseconds() {
			return true
		}
		some, all = some || over > 0, all && over > 0
	}
	return some && all
}

// run makes the pass. It goes from the front to the back, and each swap is durable before the
// next begins: so wherever it ends, what a segment says of the log before it is true.
func (p *cleanerPass) run() error {
	l, segments := p.log, slices.Concat(p.groups...)
	if err := p.pause(); err != nil {
		return err
	}
	// The next start, and raft, must not look for entries in a compacted segment.
	if l.Checkpoint().Index <= l.sealOf(segments[len(segments)-1]).LastIndex {
		if err := l.WriteCheckpoint(); err != nil {
			return err
		}
	}
	p.newest = l.newestBatches()
	p.keys = newKeyMap(int64(p.end-p.clean), p.MapBytes)
	for _, s := range segments {
		if max(s.base, p.clean) < min(l.sealOf(s).NextOffset, p.end) {
			if err := p.read(s, p.noteKeys); err != nil {
				return err
			}
		}
	}
	for _, group := range p.groups {
		group = slices.DeleteFunc(group, func(s *logSegment) bool { return s.base >= p.end })
		if len(group) == 0 {
			break
		}
		if err := p.rewrite(group); err != nil {
			return err
		}
	}
	return nil
}

// sealOf is the seal of a segment that no cut can reach.
func (l *Log) sealOf(p *logSegment) *segment.Seal {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return p.header.Seal
}

// newestBatches are the base offsets of the producers' last batches.
func (l *Log) newestBatches() map[segment.Offset]bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	newest := map[segment.Offset]bool{}
	for _, s := range l.producers.snapshot() {
		if s.Count > 0 {
			newest[s.Batches[s.Count-1].Base] = true
		}
	}
	return newest
}

// noteKeys puts the keys of a batch into the map. When that is full the segment is read to its
// end all the same: only there its offsets are proven.
func (p *cleanerPass) noteKeys(h segment.Header, frame []byte) error {
	if h.NextOffset() <= p.clean || h.BaseOffset >= p.end {
		return nil
	}
	if h.Attributes.Transactional() || h.Attributes.Control() { // an aborted record replaces nothing
		return errors.New("it belongs to a transaction, which this version does not compact")
	}
	_, _, err := segment.Filter(frame, func(r segment.Record) bool {
		if r.Key != nil && r.Offset >= p.clean && r.Offset < p.end && !p.keys.put(r.Key, r.Offset) {
			p.end = r.Offset
		}
		return true
	})
	return err
}

// read goes through the batches of a segment at the caller's pace, see segment.Reader.EachBatch.
func (p *cleanerPass) read(s *logSegment, visit func(segment.Header, []byte) error) error {
	l := p.log
	open, err := l.files.acquire(l, s)
	if err != nil {
		return err
	}
	defer l.files.release(open)
	return open.reader.EachBatch(l.sealOf(s), func(h segment.Header, frame []byte) error {
		if err := visit(h, frame); err != nil {
			return fmt.Errorf("compact the batch at offset %d: %w", h.BaseOffset, err)
		}
		if p.unpaced += len(frame); p.unpaced < segment.ChunkFar {
			return nil
		}
		return p.pause()
	})
}

// stepRoom is how many bytes must be free to go on. Room for a whole segment is not asked for:
// little may be left of it, and a disk that is nearly full needs that most.
const stepRoom = 2 << 20

// pause lets Reclaim and Close in. After ErrClosed the folder may be somebody else's.
func (p *cleanerPass) pause() (err error) {
	p.log.reclaiming.Unlock()
	if p.Pace != nil {
		err = p.Pace(p.unpaced)
	}
	p.log.reclaiming.Lock()
	p.unpaced = 0
	if p.log.stopping.Load() {
		return ErrClosed
	}
	if err = errors.Join(p.log.usable(), err); err != nil {
		return err
	}
	return vfs.Room(p.log.options.FS, p.log.options.Dir, stepRoom)
}
