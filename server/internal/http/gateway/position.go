package gateway

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/rules"
)

// Start and End are the ends of a log.
var Start, End = rules.Position{Origin: rules.AtStart}, rules.Position{Origin: rules.AtEnd}

// Seek returns a cursor over some partitions, or all if none is given. until is nil for no end.
// Neither position goes beyond what a partition has now.
func (t *Topic) Seek(ctx context.Context, partitions []int32, from rules.Position, until *rules.Position) (*Cursor, error) {
	c := &Cursor{topic: t.meta.ID, grows: len(partitions) == 0 && until == nil}
	if partitions = slices.Compact(slices.Sorted(slices.Values(partitions))); len(partitions) == 0 {
		for p := range t.Partitions() {
			partitions = append(partitions, p)
		}
	}
	if len(partitions) > MaxPartitions {
		return nil, errTooManyPartitions
	}
	for _, p := range partitions {
		if err := t.checkPartition(p); err != nil {
			return nil, err
		}
	}

	starts, err := t.resolve(ctx, partitions, from)
	if err != nil {
		return nil, err
	}
	var ends map[int32]int64
	if until != nil {
		ends, err = t.resolve(ctx, partitions, *until)
		if err != nil {
			return nil, err
		}
	}

	for _, p := range partitions {
		r := offsetRange{partition: p, next: starts[p], until: noEnd}
		if until != nil {
			r.until = ends[p]
		}
		c.ranges = append(c.ranges, r)
	}
	return c, nil
}

var errTooManyPartitions = errorf(kerr.InvalidRequest, "one read covers %d partitions at most: name some with partition", MaxPartitions)

// resolve leaves an absolute offset below the log's start as it is, so that the reader reports the gap.
func (t *Topic) resolve(ctx context.Context, partitions []int32, p rules.Position) (map[int32]int64, error) {
	if p == Start {
		return t.listOffsets(ctx, partitions, earliest, readCommitted)
	}
	// The end is asked for first: a record that arrives after a search by time must not be passed.
	ends, err := t.listOffsets(ctx, partitions, latest, readCommitted)
	if err != nil || p == End {
		return ends, err
	}

	var found, starts map[int32]int64
	switch {
	case p.Origin == rules.AtTime:
		found, err = t.listOffsets(ctx, partitions, max(p.N, 0), readCommitted)
	case p.Origin != rules.AtOffset:
		starts, err = t.listOffsets(ctx, partitions, earliest, readCommitted)
	}
	if err != nil {
		return nil, err
	}

	offsets := map[int32]int64{}
	for _, partition := range partitions {
		log := rules.Bounds{Start: starts[partition], End: ends[partition], Found: found[partition]}
		log.High = max(log.End, log.Start, log.Found) // the log may have grown meanwhile
		offsets[partition] = log.Offset(p)
	}
	return offsets, nil
}

// Bounds returns what a group's seek to a position needs to know of some partitions, or of all if
// none is given. Unlike a read, a group may go into an open transaction.
func (t *Topic) Bounds(ctx context.Context, partitions []int32, to rules.Position) (map[int32]*rules.Bounds, error) {
	c, err := t.Seek(ctx, partitions, Start, &End)
	if err != nil {
		return nil, err
	}

	var all []int32
	for _, r := range c.ranges {
		all = append(all, r.partition)
	}
	highs, err := t.listOffsets(ctx, all, latest, readUncommitted)
	if err != nil {
		return nil, err
	}
	var found map[int32]int64
	if to.Origin == rules.AtTime {
		found, err = t.listOffsets(ctx, all, max(to.N, 0), readUncommitted)
		if err != nil {
			return nil, err
		}
	}

	logs := map[int32]*rules.Bounds{}
	for _, r := range c.ranges {
		log := &rules.Bounds{Start: r.next, End: r.until, High: highs[r.partition], Found: found[r.partition]}
		if log.Found < 0 {
			log.Found = log.High // the records of an open transaction are older too
		}
		logs[r.partition] = log
	}
	return logs, nil
}

// Offsets returns what a position means in some partitions, or in all if none is given.
func (t *Topic) Offsets(ctx context.Context, partitions []int32, p rules.Position) (map[int32]int64, error) {
	c, err := t.Seek(ctx, partitions, p, nil)
	if err != nil {
		return nil, err
	}
	return c.Offsets(), nil
}
