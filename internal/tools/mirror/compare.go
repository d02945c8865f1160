package mirror

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/tools/transfer"
)

// comparison compares one partition on both sides. It shares no code with the copier, so that a
// mistake there cannot hide itself.
type comparison struct {
	m              *Mirror
	topic          *Topic
	partition      partition
	source, target transfer.Span
	common         transfer.Span // what is compared
	work           *transfer.Work
	reached        int64 // the offset up to which work is counted down
	// targetKeepsKeyless says that the target's compaction removes no record for lack of a key.
	targetKeepsKeyless bool

	equal      int64  // records that both sides have
	difference string // the first one
	at         int64  // its offset
	// erasedOn is the side that lacks the record at the difference, if it has erased from the topic.
	erasedOn *transfer.Cluster
}

// compareAll runs a comparison for each partition of the topics. work may be nil.
func (m *Mirror) compareAll(ctx context.Context, topics []*Topic, work *transfer.Work, run func(*comparison, context.Context) error) ([]*comparison, error) {
	all, err := m.planComparisons(ctx, topics, cmp.Or(work, new(transfer.Work)))
	if err != nil {
		return nil, err
	}

	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(transfer.Parallel)
	for _, c := range all {
		g.Go(func() error {
			defer c.reach(c.common.End)
			return run(c, ctx)
		})
	}
	return all, g.Wait()
}

// planComparisons reads the partitions' spans on both sides, and adds what is to be compared to work.
func (m *Mirror) planComparisons(ctx context.Context, topics []*Topic, work *transfer.Work) (all []*comparison, _ error) {
	// The target comes first, so that a mirror that runs cannot take it beyond the source's end.
	targets, err := m.target.Spans(ctx, partitionsOf(topics, (*Topic).shared)...)
	if err != nil {
		return nil, err
	}
	sources, err := m.source.Spans(ctx, partitionsOf(topics, (*Topic).all)...)
	if err != nil {
		return nil, err
	}

	keepsKeyless, err := m.target.KeepsKeyless(ctx)
	if err != nil {
		return nil, err
	}

	for _, t := range topics {
		for _, p := range partitionsOf([]*Topic{t}, (*Topic).all) {
			c := &comparison{m: m, topic: t, partition: p, source: sources[p], target: targets[p], work: work, targetKeepsKeyless: keepsKeyless}
			c.common = t.spanToCompare(c.source, c.target)
			c.reached = min(c.common.Start, c.common.End)

			work.Compare.Add(c.common.End - c.reached)
			all = append(all, c)
		}
	}
	return all, nil
}

// spanToCompare returns the offsets of a partition in which both sides should agree.
func (t *Topic) spanToCompare(source, target transfer.Span) transfer.Span {
	span := transfer.Span{Start: max(source.Start, target.Start), End: source.End}

	if t.State == Copy {
		// It may lag, while a writable topic must have all that the source has.
		span.End = min(source.End, target.End)
	}
	if t.onlyCompacted() {
		// No retention excuses a key that only one side has, however old it is.
		span.Start = min(source.Start, target.Start)
	}
	return span
}

// reach counts the work down to an offset.
func (c *comparison) reach(offset int64) {
	if offset > c.reached {
		c.work.Compare.Add(c.reached - offset)
		c.reached = offset
	}
}

// pair is the records at one offset. A side that has none there is nil.
type pair struct{ source, target *kgo.Record }

func (p pair) onBothSides() bool { return p.source != nil && p.target != nil }

// either returns one of the records, or nil after the last pair.
func (p pair) either() *kgo.Record { return cmp.Or(p.source, p.target) }

// nextPair takes the records at the lowest offset that either side has left.
func nextPair(ctx context.Context, source, target *reader) (pair, error) {
	s, err := source.peek(ctx)
	if err != nil {
		return pair{}, err
	}
	t, err := target.peek(ctx)
	if err != nil {
		return pair{}, err
	}

	var next pair
	if s != nil && (t == nil || s.Offset <= t.Offset) {
		next.source = s
		source.pop()
	}
	if t != nil && (s == nil || t.Offset <= s.Offset) {
		next.target = t
		target.pop()
	}
	return next, nil
}

// readerOf returns a reader of one side's part of the partition, from an offset on.
func (c *comparison) readerOf(side *transfer.Cluster, span transfer.Span, from int64) *reader {
	return &reader{cluster: side, partition: c.partition, Span: span, next: from}
}

// walk reads both sides from an offset to the first difference, and replaces the result of an earlier
// walk. It compares the records that both sides have. What a record on one side alone means is for
// visit to decide, which gets each pair.
func (c *comparison) walk(ctx context.Context, from int64, visit func(pair)) error {
	source := c.readerOf(c.m.source, transfer.Span{Start: c.source.Start, End: c.common.End}, from)
	target := c.readerOf(c.m.target, transfer.Span{Start: c.target.Start, End: min(c.common.End, c.target.End)}, from)
	hasRetention := !c.topic.onlyCompacted()

	c.equal = 0
	c.difference = ""
	for c.difference == "" {
		p, err := nextPair(ctx, source, target)
		if err != nil {
			return err
		}
		if p.either() == nil {
			return nil
		}

		c.at = p.either().Offset
		c.reach(c.at)
		if p.onBothSides() {
			c.compareRecords(p)
		}

		// Retention may have overtaken one of the readers.
		hasExpired := hasRetention && c.at < max(source.Start, target.Start)
		if !hasExpired {
			visit(p)
		}
	}
	return nil
}

// compareRecords counts two records as equal, or makes them the difference.
func (c *comparison) compareRecords(p pair) {
	part := differingPart(p.source, p.target)
	if part != "" {
		c.difference = "the records differ in their " + part
		return
	}
	c.equal++
}

// differingPart names the first part in which two records differ, or returns "".
func differingPart(source, target *kgo.Record) string {
	hasTimestamp := source.Attrs.TimestampType() >= 0 // message format 0 has none

	switch {
	case !sameBytes(source.Key, target.Key):
		return "keys"
	case !sameBytes(source.Value, target.Value):
		return "values"
	case !slices.EqualFunc(source.Headers, target.Headers, sameHeader):
		return "headers"
	case hasTimestamp && !source.Timestamp.Equal(target.Timestamp):
		return "timestamps"
	}
	return ""
}

// sameBytes also tells null from empty.
func sameBytes(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

func sameHeader(a, b kgo.RecordHeader) bool { return a.Key == b.Key && sameBytes(a.Value, b.Value) }

const (
	targetLacks = "the target lacks the source's record"
	sourceLacks = "the target has a record that the source lacks"

	// These are for compacted topics.
	targetLacksValue   = "the target does not have the source's last value of this record's key"
	targetLacksKeyless = "the target does not have this record, which has no key"
	sourceDeleted      = "the target keeps this record, whose key the source has deleted"
)

// allRecords compares the partition, and finds out whether an erasure may explain a difference.
func (c *comparison) allRecords(ctx context.Context) error {
	if err := c.findDifference(ctx); err != nil {
		return err
	}

	var lacking *transfer.Cluster
	switch c.difference {
	case sourceLacks, sourceDeleted:
		lacking = c.m.source
	case targetLacks, targetLacksValue, targetLacksKeyless:
		lacking = c.m.target
	default:
		return nil
	}

	hasErased, err := lacking.HasErasedFrom(ctx, c.partition.Topic)
	if hasErased {
		c.erasedOn = lacking
	}
	return err
}

// findDifference compares each record, or in a compacted topic the last one of each key.
func (c *comparison) findDifference(ctx context.Context) error {
	if c.topic.State == Copy && c.target.End > c.source.End {
		c.at = c.source.End
		c.difference = fmt.Sprintf("the source was truncated: it ends here, and the target at %d", c.target.End)
		return nil
	}
	if c.topic.compacted() {
		return c.lastValues(ctx)
	}

	return c.walk(ctx, c.common.Start, func(p pair) {
		switch {
		case p.target == nil:
			c.difference = targetLacks
		case p.source == nil:
			c.difference = sourceLacks
		}
	})
}

// lastRecords finds where the source's last records begin to be missing on the target.
func (c *comparison) lastRecords(ctx context.Context) error {
	err := c.searchBack(ctx, c.topic.target.HasPolicy("compact"))
	if err != nil || c.difference != targetLacks {
		return err
	}

	// The remedy for a missing record is to produce it again, which must not undo an erasure.
	hasErased, err := c.m.target.HasErasedFrom(ctx, c.partition.Topic)
	if err != nil || !hasErased {
		return err
	}
	return c.searchBack(ctx, true)
}

// searchBack goes back from the end in growing steps, until it meets a record that both sides have.
// targetRemoves excuses the records that are missing below the target's end.
func (c *comparison) searchBack(ctx context.Context, targetRemoves bool) error {
	noteMissing := func(p pair) {
		if p.target != nil {
			return
		}
		mayBeRemoved := targetRemoves && p.source.Offset < c.target.End
		if !mayBeRemoved {
			c.difference = targetLacks
		}
	}

	for back := int64(1); ; back *= 8 {
		from := max(c.common.End-back, c.common.Start)
		if err := c.walk(ctx, from, noteMissing); err != nil {
			return err
		}
		if c.equal > 0 || from == c.common.Start {
			return nil
		}
	}
}

// problem returns the difference as an error, with its remedy.
func (c *comparison) problem() *transfer.Error {
	e := transfer.Problemf("%s differs at offset %d: %s", c.partition, c.at, c.difference)

	remedy := "save the records that only the target has, if any; then delete its topic, and let millrace mirror run copy it again"
	if c.topic.State == Writable {
		remedy = "the target's topic is no copy now; see: millrace mirror status"
	}
	switch {
	case c.erasedOn == c.m.source && c.topic.State == Copy:
		remedy = "the source has erased records of this topic; if this is one, millrace mirror run erases it in the copy; otherwise " + remedy
	case c.erasedOn != nil:
		remedy = fmt.Sprintf("the %s has erased records of this topic; if this is one, erase them on the other side too; otherwise %s", c.erasedOn.Side, remedy)
	}
	return e.Advise(remedy)
}
