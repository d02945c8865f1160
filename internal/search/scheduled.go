package search

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
)

// ErrTooManyPending is why a schedule is unfinished whose matches do not fit into MaxBytes.
var ErrTooManyPending = errors.New("too many of its pending records match")

// pendingMatches has the matches in schedules. They are known only at a schedule's end, since a later
// record with the same id says that one was delivered, canceled or replaced.
type pendingMatches struct {
	schedules map[string]bool
	targets   map[string]bool // the topics of those schedules
	records   map[scheduledID]*kgo.Record
	bytes     int
}

type scheduledID struct{ schedule, id string }

// AddSchedules has the search cover the pending records of the selected topics, and returns the schedules
// among all topics that hold those. selected is sorted.
//
// The caller reads each schedule from its start, whatever the period is. It looks up their ends before
// those of the topics, so that a record which is delivered meanwhile is in one of the two.
func (s *Search) AddSchedules(selected, all []string) (schedules []string) {
	isSelected := func(topic string) bool {
		_, found := slices.BinarySearch(selected, topic)
		return found
	}

	s.pending = pendingMatches{schedules: map[string]bool{}, targets: map[string]bool{}, records: map[scheduledID]*kgo.Record{}}
	s.claims = claims{open: map[claimID]*kgo.Record{}, arrived: map[delivery]int16{}}
	for _, name := range all {
		// A schedule that a glob selects is searched like any topic, with all that it has ever held.
		target, isSchedule := protocol.ScheduleTarget(name)
		if isSchedule && isSelected(target) && !isSelected(name) {
			s.pending.schedules[name] = true
			s.pending.targets[target] = true
			schedules = append(schedules, name)
		}
	}

	s.Topics += len(schedules)
	return schedules
}

// Pending returns the matches that wait for their delivery, by offset. Call it once, when the schedules
// and their topics are read.
func (s *Search) Pending(ctx context.Context) []*kgo.Record {
	pending := slices.Collect(maps.Values(s.pending.records))

	for _, claim := range s.claims.open {
		matches, err := s.matchClaim(ctx, claim)
		if err != nil {
			s.MarkUnfinished(claim.Topic, err)
		}
		pending = append(pending, matches...)
	}

	slices.SortStableFunc(pending, func(a, b *kgo.Record) int { return cmp.Compare(a.Offset, b.Offset) })
	return pending
}

// noteScheduled takes the next record of a schedule. An error means that the search cannot go on.
func (s *Search) noteScheduled(ctx context.Context, r *kgo.Record) error {
	if protocol.IsClaim(r.Key) {
		s.claims.note(r)
		return nil
	}

	id := scheduledID{r.Topic, string(r.Key)}
	s.pending.remove(id)

	// A pending record is yet to arrive, so it is never too old.
	if r.Value == nil || s.isTooLate(r.Timestamp) {
		return nil
	}
	s.Records++

	r = keyed.WithDeliveredKey(r)
	matches, err := s.meetsConditions(ctx, r)
	if matches && !s.pending.add(id, r) {
		s.MarkUnfinished(r.Topic, ErrTooManyPending)
	}
	return err
}

// add keeps a copy of a match, and reports false if there is no room for it.
func (p *pendingMatches) add(id scheduledID, r *kgo.Record) bool {
	size := Memory(r)
	if p.bytes+size > MaxBytes {
		return false
	}

	p.records[id] = ops.CloneRecord(r)
	p.bytes += size
	return true
}

func (p *pendingMatches) remove(id scheduledID) {
	if r, found := p.records[id]; found {
		p.bytes -= Memory(r)
		delete(p.records, id)
	}
}

// Memory returns about how many bytes a copy of a record takes.
func Memory(r *kgo.Record) int {
	const recordOverhead, headerOverhead = 320, 80

	bytes := recordOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		bytes += headerOverhead + len(h.Key) + len(h.Value)
	}
	return bytes
}

// matchScheduledKey is matchKey for the headers of a record in a schedule. Such a record has both an id
// and a key, and one of the two is in a header.
func (s *Search) matchScheduledKey(ctx context.Context, r *kgo.Record) bool {
	if _, isSchedule := protocol.ScheduleTarget(r.Topic); !isSchedule {
		return false
	}

	return slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool {
		switch h.Key {
		case protocol.HeaderScheduleID:
			return s.keyFinder.IsStored(h.Value)
		case protocol.HeaderDeliverKey:
			return s.matchKey(ctx, keyed.WithDeliveredKey(r))
		}
		return false
	})
}
