package log

import (
	"errors"
	"math"

	"github.com/millrace/millrace/segment"
)

const (
	// maxRuns bounds the runs of tombstones in a header; later ones join the last.
	maxRuns = 256
	// justNow stands for the time of the swap until that has come.
	justNow = math.MaxInt64
)

// segmentCleaner copies what stays of some segments into one.
type segmentCleaner struct {
	*cleanerPass
	out     *segment.Builder
	seal    segment.Seal       // of all of them
	from    *segment.Compacted // of the one being read, nil if it never was
	runs    []segment.TombstoneRun
	removed bool // anything at all
}

// rewrite replaces a group of segments by one, unless that would be the same.
func (p *cleanerPass) rewrite(group []*logSegment) (err error) {
	l, s := p.log, &segmentCleaner{cleanerPass: p}
	if err := s.begin(group); err != nil {
		return err
	}
	swapped := false
	defer func() {
		_ = s.out.Close() // of a file that counts for nothing
		// After a fatal error the manifest may name the files. The next Open sees to them.
		if !swapped && l.usable() == nil {
			if left := segment.RemoveBuilt(l.options.FS, l.options.Dir, group[0].base); left != nil {
				err = errors.Join(err, l.fail("remove unfinished compacted segment", left))
			}
		}
	}()
	for _, old := range group {
		s.from = old.header.Compacted
		if err := p.read(old, s.copyBatch); err != nil {
			return err
		}
	}
	if len(group) == 1 && !s.removed && p.clean < p.end && s.seal.NextOffset <= p.clean {
		return nil
	}
	if err := p.pause(); err != nil {
		return err
	}
	header, err := s.finish()
	if err != nil {
		return l.fail("write compacted segment", asNoSpace(err))
	}
	if err := l.swap(group, header); err != nil {
		return err
	}
	swapped = true
	return l.endSwap()
}

// begin makes the builder, with the header of the first segment and the end of the last.
func (s *segmentCleaner) begin(group []*logSegment) error {
	l, first := s.log, group[0]
	if !l.has(first) {
		return errTrimmed
	}
	whole, err := l.loadSegment(segmentRef{base: first.base, index: first.index}, true) // with what slim leaves out
	if err != nil {
		return err
	}
	if whole.header.Start() != first.header.Start() {
		return corruptFileError(segment.HeaderName(first.base), "it is not the header with which the segment was opened")
	}
	s.seal = *group[len(group)-1].header.Seal
	s.seal.FirstAppend, s.seal.Aborted = first.header.Seal.FirstAppend, nil
	generation := uint32(0)
	for _, old := range group {
		s.seal.Aborted = append(s.seal.Aborted, old.header.Seal.Aborted...)
		if at := old.header.Seal.LastAppend; at <= s.Now.UnixMilli() { // the clock may have fallen back since
			s.seal.LastAppend = max(s.seal.LastAppend, at)
		}
		if old.compacted {
			generation = max(generation, old.header.Compacted.Generation)
		}
	}
	whole.header.Seal = &s.seal
	if s.out, err = segment.NewBuilder(l.options.FS, l.options.Dir, whole.header, generation+1); err != nil {
		return l.fail("write compacted segment", asNoSpace(err))
	}
	return nil
}

// copyBatch writes what stays of a batch. An empty one stays where it ends the segment, or
// has the last sequence number of its producer.
func (s *segmentCleaner) copyBatch(h segment.Header, frame []byte) error {
	frame, kept, err := segment.Filter(frame, s.keeps)
	if err != nil {
		return err
	}
	stays := kept > 0 || h.NextOffset() == s.seal.NextOffset || s.newest[h.BaseOffset]
	s.removed = s.removed || !stays || kept < int(h.NumRecords)
	if !stays || h.NextOffset() > s.seal.NextOffset { // a wrong offset: the walk is about to fail
		return nil
	}
	s.unpaced += len(frame)
	if err = s.out.Add(frame); err != nil && !errors.As(err, new(*segment.BatchError)) {
		return s.log.fail("write compacted segment", err)
	}
	return err
}

// keeps decides about a record. A tombstone never goes in the pass that removes what it
// deletes: it needs a run for that, which it gets here.
func (s *segmentCleaner) keeps(r segment.Record) bool {
	switch {
	case r.Offset >= s.end:
		return true
	case r.Key == nil: // from before the topic was compacted; Kafka drops it too
		return r.Offset == s.last
	case s.keys.superseded(r.Key, r.Offset):
		return false
	case r.Value != nil:
		return true
	}
	run, known := s.from.RunOf(r.Offset)
	if !known {
		run.Since = justNow
	} else if s.pastRetention(run) > 0 && r.Offset != s.last {
		return false
	}
	if n := len(s.runs); n == maxRuns || n > 0 && s.runs[n-1].Since == run.Since {
		s.runs[n-1].Since = max(s.runs[n-1].Since, run.Since)
	} else {
		s.runs = append(s.runs, segment.TombstoneRun{First: r.Offset, Since: run.Since})
	}
	return true
}

// finish completes the files. The time of new tombstones begins now, however long the pass has
// taken, and never before their append: a clock that is behind must not shorten it.
func (s *segmentCleaner) finish() (*segment.FileHeader, error) {
	now := max(s.log.options.Clock(), s.Now.UnixMilli(), s.seal.LastAppend)
	for n := range s.runs {
		if s.runs[n].Since == justNow {
			s.runs[n].Since = now
		}
	}
	return s.out.Finish(min(s.end, s.seal.NextOffset), s.runs)
}
