package erasure

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/ops/scan"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// This file reads the topics, and passes their records to the rules.

// span returns the offsets to read of a partition that has those from start to before end.
type span func(t *topic, index int32, start, end int64) (from, until int64)

// everything is the span of the whole log.
func everything(t *topic, index int32, start, end int64) (from, until int64) {
	t.partitions[index].start = start
	t.partitions[index].noteEnd(end)
	return start, end
}

// sinceLastReading is the span of what was written after the last reading.
func sinceLastReading(t *topic, index int32, _, end int64) (from, until int64) {
	from = t.partitions[index].latestEnd
	t.partitions[index].noteEnd(end)
	return from, end
}

// sinceEnd is the span of what was written after the first reading.
func sinceEnd(t *topic, index int32, _, end int64) (from, until int64) {
	t.partitions[index].noteEnd(end)
	return t.partitions[index].end, end
}

// untilEnd is the span of the first reading.
func untilEnd(t *topic, index int32, start, _ int64) (from, until int64) {
	until = t.partitions[index].end
	return min(start, until), until
}

// scan passes a span of each partition to visit, with the aborted and the uncommitted records.
func (p *Plan) scan(ctx context.Context, topics []*topic, within span, report *scan.Coverage, visit func(*topic, *kgo.Record) error) {
	var listed []logreader.Topic
	for _, t := range topics {
		listed = append(listed, t.Topic)
	}

	scan.Scan{
		Cluster: p.eraser.transport(), Timeout: p.eraser.Timeout, Progress: p.eraser.Progress, Report: report, Uncommitted: true,
		Narrow: func(at ops.Partition, start, end int64) (int64, int64) {
			return within(p.topics[at.Topic], at.Index, start, end)
		},
		Visit: func(r *kgo.Record) error { return visit(p.topics[r.Topic], r) },
	}.Run(ctx, listed)
}

// read is scan, and fails unless it has read everything.
func (p *Plan) read(ctx context.Context, topics []*topic, within span, visit func(*topic, *kgo.Record) error) error {
	var report scan.Coverage
	p.scan(ctx, topics, within, &report, p.withinMaxRecords(visit))

	unjudged := p.request.Search.Unfinished()
	if !report.HasReadAll() || len(unjudged) > 0 {
		return &IncompleteError{Unfinished: slices.Concat(report.Unfinished(), unjudged), Denied: report.Denied()}
	}
	return nil
}

// withinMaxRecords returns a visit that fails once more than Eraser.MaxRecords are chosen.
func (p *Plan) withinMaxRecords(visit func(*topic, *kgo.Record) error) func(*topic, *kgo.Record) error {
	limit := p.eraser.MaxRecords
	if limit == 0 {
		return visit
	}

	return func(t *topic, r *kgo.Record) error {
		records := t.partitions[r.Partition].records
		before := len(records)
		err := visit(t, r)

		p.held += len(records) - before
		if p.held > limit {
			return fmt.Errorf("over %d records are chosen", limit)
		}
		return err
	}
}

// findKeys returns the indexes of the request's keys that a record has. It compares the stored key, and then the
// decoded one.
func (p *Plan) findKeys(ctx context.Context, r *kgo.Record) []int {
	if found := p.keys.Stored(r.Key); len(found) > 0 {
		return found
	}
	return p.keys.Decoded(p.request.Search.DecodeKey(ctx, r))
}

// matches reports whether the request chooses a record by itself.
func (p *Plan) matches(ctx context.Context, r *kgo.Record) (bool, error) {
	switch {
	case p.keys != nil:
		return p.noteKeys(p.findKeys(ctx, r)), nil
	case len(p.places) > 0:
		return p.places[Place{r.Topic, r.Partition, r.Offset}], nil
	}
	return p.request.Search.Match(ctx, r)
}

// noteKeys takes the indexes of the request's keys that a record has, and reports whether there are any.
func (p *Plan) noteKeys(indexes []int) bool {
	for _, i := range indexes {
		p.isKeyFound[i] = true
	}
	return len(indexes) > 0
}

// readSelected finds the records that the request chooses in its own topics.
func (p *Plan) readSelected(ctx context.Context) error {
	within := everything
	if len(p.places) > 0 {
		within = p.fromFirstPlace
	}

	err := p.read(ctx, p.where(isSelected), within, func(t *topic, r *kgo.Record) error {
		t.noteWriter(r)

		isMatch, err := p.matches(ctx, r)
		if isMatch {
			p.choose(t, r, p.keys != nil || t.isTable() && r.Key != nil)
		}
		return err
	})
	if err != nil {
		return err
	}

	// A table's other records with those keys may precede the ones that have matched.
	tables := p.where(func(t *topic) bool { return t.isTable() && len(t.keys) > 0 })
	if p.keys != nil || len(tables) == 0 {
		return nil
	}
	if !p.request.WholeKeys {
		reason := tables[0].Name + " is keyed or compacted, so an older value would return in place of an erased one"
		return &RefusedError{Reason: reason, NeedsWholeKeys: true}
	}

	return p.read(ctx, tables, untilEnd, func(t *topic, r *kgo.Record) error {
		t.noteWriter(r)
		if t.erasesKeyOf(r) {
			p.choose(t, r, true)
		}
		return nil
	})
}

// fromFirstPlace is the span that begins at the first of the request's records.
func (p *Plan) fromFirstPlace(t *topic, index int32, start, end int64) (from, until int64) {
	t.partitions[index].noteEnd(end)

	from = end
	for place := range p.places {
		if place.Topic == t.Name && place.Partition == index {
			from = min(from, max(start, place.Offset))
		}
	}
	return from, end
}

// choose chooses a record of a selected topic.
func (p *Plan) choose(t *topic, r *kgo.Record, wholeKey bool) {
	if wholeKey {
		t.chooseKey(r)
	} else {
		t.chooseRecord(r)
	}

	if s := p.schedules[t.Name]; s != nil {
		s.noteDelivered(r)
	}
}

// readSchedules finds the scheduled records that the request chooses, and the copies of delivered ones.
func (p *Plan) readSchedules(ctx context.Context) error {
	return p.read(ctx, p.scheduleTopics(), everything, func(t *topic, r *kgo.Record) error {
		s := p.scheduleOf(t)
		if r.Value == nil {
			p.noteEndedID(s, r)
		}

		return s.take(r, func(delivered *kgo.Record) (bool, error) {
			// As in a search, a key also finds the scheduled record that has it as its id.
			id := rules.LetterHeader(delivered, protocol.HeaderScheduleID)
			if p.keys != nil && p.noteKeys(p.keys.Stored([]byte(id))) {
				return true, nil
			}

			isMatch, err := p.matches(ctx, delivered)
			return isMatch || s.target.erasesKeyOf(delivered), err
		})
	})
}

// readLetters chooses the dead letters and the retries of chosen records.
func (p *Plan) readLetters(ctx context.Context) error {
	topics, err := p.findLetterTopics(ctx)
	if err != nil {
		return err
	}

	// A letter can have letters of its own, so the topics are read until nothing is new.
	for hasNew := true; hasNew; {
		hasNew = false

		err := p.read(ctx, topics, everything, func(t *topic, r *kgo.Record) error {
			isChosen, err := p.isChosenLetter(ctx, r)
			if isChosen && t.chooseRecord(r) {
				t.origins[rules.OriginOf(r).Topic] = true
				hasNew = true
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// isChosenLetter reports whether a record is a letter of a chosen record, or of an earlier one that the request would choose.
func (p *Plan) isChosenLetter(ctx context.Context, r *kgo.Record) (bool, error) {
	origin := rules.OriginOf(r).Topic
	if origin == "" {
		return false, nil
	}

	source := p.topics[origin]
	isOfSelected := comesFrom(r, p.request.Globs)

	switch {
	case source != nil && isLetterOfChosen(r, source):
		return true, nil
	case isOfLaterRecord(r, source, p.began):
		return false, nil
	case p.keys != nil && isOfSelected:
		return p.noteKeys(p.findKeys(ctx, r)), nil
	case source != nil && source.erasesKeyOf(r):
		return true, nil
	case p.request.Search.HasCondition() && isOfSelected && hasOutlastedRecord(r, source):
		return p.request.Search.Match(ctx, atOrigin(r))
	}
	return false, nil
}

// findLetterTopics returns the topics that may have letters: those that a group or their name gives away, and those
// whose oldest or newest records are letters. To read all topics whole could take days.
func (p *Plan) findLetterTopics(ctx context.Context) ([]*topic, error) {
	// If the groups cannot be asked, the records themselves still show a dead-letter topic.
	sources := namesOf(p.where(isTouched))
	readers, _ := p.eraser.readersOf(ctx, sources)
	if err := p.checkLetterTopics(ctx, readers); err != nil {
		return nil, err
	}

	isNamed := func(t *topic) bool {
		// With Records, the other topics of the globs have not been read.
		if globs := p.request.Globs; len(p.places) > 0 && len(globs) > 0 && globs.Match(t.Name) {
			return true
		}

		isOfGroup := slices.ContainsFunc(readers, func(r reader) bool { return r.letterTopic == t.Name })
		return isOfGroup || slices.ContainsFunc(sources, func(source string) bool { return rules.IsRetryTopicOf(t.Name, source) })
	}
	mayHaveLetters := func(t *topic) bool { return t.kind == plainTopic && !isClustersOwn(t.Name) }

	unknown := p.where(func(t *topic) bool { return mayHaveLetters(t) && t.isReadable() && !t.hasLetters && !isNamed(t) })
	if err := p.sample(ctx, unknown); err != nil {
		return nil, err
	}

	p.unreadable = namesOf(p.where(func(t *topic) bool { return mayHaveLetters(t) && !t.isReadable() }))
	return p.where(func(t *topic) bool { return mayHaveLetters(t) && (t.hasLetters || isNamed(t)) }), nil
}

// checkLetterTopics fails if a reader names a dead-letter topic that is hidden from the user.
func (p *Plan) checkLetterTopics(ctx context.Context, readers []reader) error {
	for _, r := range readers {
		if r.letterTopic == "" || p.topics[r.letterTopic] != nil {
			continue
		}

		// The topic is either hidden or deleted, and the rights on its name tell which.
		var allowed ops.Operations
		err := p.eraser.retry(ctx, func(ctx context.Context) (err error) {
			allowed, _, err = ops.TopicOperations(ctx, p.eraser.transport(), r.letterTopic)
			return err
		})
		if err != nil {
			return err
		}
		if !allowed.Allow(kmsg.ACLOperationRead) {
			return &IncompleteError{Denied: []string{r.letterTopic}}
		}
	}
	return nil
}

// sampleOffsets is how many of a partition's oldest and newest offsets are read to tell whether it has letters.
const sampleOffsets = 100

// sample notes who has written the oldest and the newest records of some topics.
func (p *Plan) sample(ctx context.Context, topics []*topic) error {
	oldest := func(_ *topic, _ int32, start, end int64) (int64, int64) { return start, min(end, start+sampleOffsets) }
	newest := func(_ *topic, _ int32, start, end int64) (int64, int64) { return max(start, end-sampleOffsets), end }

	var report scan.Coverage
	for _, within := range []span{oldest, newest} {
		p.scan(ctx, topics, within, &report, func(t *topic, r *kgo.Record) error {
			t.noteWriter(r)
			return nil
		})

		// Retention and deletions in a topic that nobody has named are no reason to stop.
		isDeletion := func(u scan.Unfinished) bool { return errors.Is(u.Reason, scan.ErrDeleted) }
		if unfinished := slices.DeleteFunc(report.Unfinished(), isDeletion); len(unfinished) > 0 {
			return &IncompleteError{Unfinished: unfinished}
		}
	}
	return nil
}
