package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/timeutil"
)

// ErrAlone in Progress.Waiting means that the topic of Topic.After has stopped, or is not copied.
var ErrAlone = errors.New("it must not run ahead of a topic that is not copied")

// holdBack waits until a topic's copy has all that its source has now, or replaces the steps by
// failures. It has no deadline: a copy that lags steadily would never reach newer ends.
func (c *Copier) holdBack(ctx context.Context, topic string, steps []step) {
	changes := func(s step) bool { // an import without batches may trim
		return s.part != nil && s.attempt.ctx.Err() == nil && (len(s.part.Batches) > 0 || s.end < s.page.End)
	}
	if !slices.ContainsFunc(steps, changes) {
		return
	}
	ends, err := c.sourceEnds(ctx, topic)
	for began := time.Now(); err == nil; timeutil.Sleep(ctx, c.times.retry) {
		if err = c.dropReached(ends); err == nil && (len(ends) == 0 || !slices.ContainsFunc(steps, changes)) {
			return
		}
		for _, s := range steps {
			if time.Since(began) > c.times.poll && changes(s) {
				s.attempt.mu.Lock()
				s.attempt.fail(fmt.Errorf("the copy of topic %s must catch up first", topic))
				s.attempt.mu.Unlock()
			}
		}
	}
	for i, s := range steps {
		steps[i] = step{attempt: s.attempt, err: fmt.Errorf("wait for topic %s: %w", topic, err)}
	}
}

func (c *Copier) partitionNamed(name Partition) *partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.partitions[name]
}

// sourceEnds returns a topic's high watermarks, also of partitions that Set has not named yet.
func (c *Copier) sourceEnds(ctx context.Context, topic string) (map[Partition]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, c.times.stuck)
	defer cancel()
	first := c.partitionNamed(Partition{Topic: topic})
	found, err := findLeaders(ctx, anyBroker{c.clients[source]}, map[string][16]byte{topic: cmp.Or(first, new(partition)).ids[source]})
	if err = cmp.Or(err, found.topics[topic]); first == nil && err == kerr.UnknownTopicOrPartition {
		return nil, nil
	} else if first == nil {
		return nil, ErrAlone
	} else if err != nil {
		return nil, source.explain(err)
	}
	query := ops.OffsetsQuery{Lookup: ops.HighWatermark}
	for index := range int32(found.counts[topic]) {
		query.Partitions = append(query.Partitions, ops.Partition{Topic: topic, Index: index})
	}
	ends := map[Partition]int64{}
	for i, end := range query.Ask(ctx, c.clients[source]) {
		if end.Err != nil {
			return nil, source.explain(end.Err)
		}
		ends[Partition(query.Partitions[i])] = end.Offset
	}
	return ends, nil
}

// dropReached deletes the ends that the target has reached.
func (c *Copier) dropReached(ends map[Partition]int64) error {
	for name, end := range ends {
		p := c.partitionNamed(name)
		if p == nil {
			return fmt.Errorf("%s is not copied yet", name)
		}
		p.mu.Lock()
		now := p.progress
		p.mu.Unlock()
		if now.Stopped != nil {
			return ErrAlone
		} else if now.End >= end {
			delete(ends, name)
		}
	}
	return nil
}
