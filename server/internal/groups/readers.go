package groups

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

// ReadersQuestion asks how far the known readers of some partitions have come. A group is a known
// reader of a topic if its members subscribe to that, or if it has shown a sign of life there since
// ActiveSince: it has committed, was declared, or has lost its last member.
type ReadersQuestion struct {
	// Shards are the partitions of the offsets topic whose groups are meant.
	Shards      []int32
	Topics      map[string]AskedTopic
	ActiveSince time.Time
}

// AskedTopic names some partitions of a topic.
type AskedTopic struct {
	ID         segment.TopicID
	Partitions []int32
}

// Slowest has the reader that is furthest behind, by topic and partition.
type Slowest map[string]map[int32]Reader

// Reader is a group's place in a partition.
type Reader struct {
	Group string
	Queue bool
	// Next is the first offset that it has not finished. It is 0 if it has committed nothing there.
	Next segment.Offset
}

// Add notes a reader of a partition, unless a slower one is known. Of equals it keeps the first by
// name, so that each check names the same.
func (s Slowest) Add(topic string, partition int32, r Reader) {
	known, found := s[topic][partition]
	if found && (known.Next < r.Next || known.Next == r.Next && known.Group < r.Group) {
		return
	}

	if s[topic] == nil {
		s[topic] = map[int32]Reader{}
	}
	s[topic][partition] = r
}

// SlowestReaders answers a question. It fails unless this broker certainly coordinates all its shards.
func (c *Coordinator) SlowestReaders(ctx context.Context, q ReadersQuestion) (Slowest, error) {
	slowest := Slowest{}
	for _, partition := range q.Shards {
		s, code := c.runtime.LockPartition(partition)
		if code != codeNone {
			return nil, fmt.Errorf("partition %d of %s: %w", partition, offsetsTopic, kerr.ErrorForCode(code))
		}
		for _, g := range s.groups {
			g.addAsReader(q, slowest)
		}
		s.Unlock()

		if err := c.cfg.Confirm(ctx, partition, s.Term()); err != nil {
			return nil, err
		}
	}
	return slowest, nil
}

// addAsReader adds the group's place in each partition of which it is a known reader.
func (g *group) addAsReader(q ReadersQuestion, slowest Slowest) {
	if planted.AbsentReaderPassed && g.empty() {
		return
	}

	for name := range g.topicsRead(q.ActiveSince) {
		topic, asked := q.Topics[name]
		if !asked || !rules.HoldsRetention(g.id, name) {
			continue
		}

		for _, partition := range topic.Partitions {
			reader := Reader{Group: g.id, Queue: g.share != nil}
			if reader.Queue {
				reader.Next = g.share.FirstNeeded(sharegroup.Partition{Topic: topic.ID, Number: partition})
			} else {
				reader.Next = g.firstUnfinished(topicPartition{name, partition})
			}
			slowest.Add(name, partition, reader)
		}
	}
}

// topicsRead returns the topics of which the group is a known reader.
func (g *group) topicsRead(activeSince time.Time) map[string]bool {
	if g.share != nil {
		return g.share.TopicsRead(activeSince)
	}

	topics, subscriptionKnown := g.subscribed()
	if !subscriptionKnown {
		topics = map[string]bool{}
	}

	// Where it is not known what members read or have read, each topic with an offset may be meant.
	// A group that never had members has entered its state only when it was loaded.
	leftLately := g.empty() && g.protocolType != "" && g.since.After(activeSince)
	readsAll := leftLately || !g.empty() && !subscriptionKnown

	for target, committed := range g.offsets {
		if topics[target.topic] || g.replaced(target, committed) {
			continue
		}
		if readsAll || committed.at.After(activeSince) {
			topics[target.topic] = true
		}
	}
	return topics
}

// firstUnfinished returns a consumer group's durable offset. A commit that is queued, or part of an
// open transaction, may still fail, and so does not count.
func (g *group) firstUnfinished(target topicPartition) segment.Offset {
	committed, found := g.offsets[target]
	if !found || committed.corrupt || g.replaced(target, committed) {
		return 0
	}
	return max(committed.offset, 0)
}
