package metadata

import (
	"slices"

	"github.com/millrace/millrace/segment"
)

// A topic gets more partitions in two steps. AddPartitions assigns their replicas, which start Raft
// groups as those of a new topic do. AnnouncePartitions makes them visible to clients: a producer
// sends a share of its keys to a partition as soon as it learns of it, and would block on one that
// has no leader. The second step is in the log too, so that no broker, whatever it has learned
// about leaders since it started, reports fewer partitions to a client than before.

// Addition is a range of partitions that was added after the topic was created. It ends where the
// next one begins.
type Addition struct {
	// First is the number of its first partition.
	First int32
	// Index is the metadata index at which the range was added.
	Index uint64
	// ID is the incarnation of the range's first replica. Recovered metadata may reuse partition
	// numbers, even at the same index, but not this ID.
	ID uint64
}

const additionSize = 4 + 8 + 8

// codeAdditions codes the end of a topic in snapshots:
//
//	u32 n, n x (i32 first, u64 index, u64 id) | i32 unannounced
func codeAdditions(c *coder, t *Topic) {
	list(c, &t.Additions, additionSize, func(c *coder, a *Addition) {
		code32(c, &a.First)
		code64(c, &a.Index)
		code64(c, &a.ID)
	})
	code32(c, &t.Unannounced)
	if t.Unannounced < 0 || t.Announced() < 0 {
		c.fail("%d of %d partitions are not announced", t.Unannounced, len(t.Partitions))
	}
}

// Announced returns how many partitions, from 0 on, are visible to clients.
func (t *Topic) Announced() int { return len(t.Partitions) - int(t.Unannounced) }

// Created returns the metadata index at which a partition was created: Index, unless it was added
// later.
func (t *Topic) Created(partition int32) uint64 {
	for _, a := range slices.Backward(t.Additions) {
		if partition >= a.First {
			return a.Index
		}
	}
	return t.Index
}

// Forgot returns a topic that lacks partitions in this view that it had in an earlier one. No
// command does that: the metadata was recovered from a shorter log.
func (v *View) Forgot(before *View) (name string, forgot bool) {
	for was := range before.Topics() {
		now, ok := v.Topic(was.ID)
		if n := len(was.Additions); ok && n > 0 && !slices.Contains(now.Additions, was.Additions[n-1]) {
			return was.Name, true
		}
	}
	return "", false
}

// AddPartitions adds partitions to a topic, without announcing them. Internal topics get none:
// their partition count decides which partition holds a group's state.
//
//	16 topic id | i32 first | partitions as in CreateTopic
type AddPartitions struct {
	// Topic is the topic.
	Topic segment.TopicID
	// First is the partition count that the sender saw. If it has changed, the command is rejected
	// with AssignmentChanged: two requests for six must not turn three into nine.
	First int32
	// Partitions are the new ones, as in CreateTopic.
	Partitions []Partition
}

func (*AddPartitions) number() number { return numberAddPartitions }

func (a *AddPartitions) fields(c *coder) {
	c.fixed(a.Topic[:])
	code32(c, &a.First)
	list(c, &a.Partitions, 4, codePartition)
}

func (a *AddPartitions) apply(d *draft) Result {
	topic, ok := tableGet(d.topics, a.Topic[:])
	switch {
	case !ok:
		return reject(UnknownTopic, "no topic has the id %s", a.Topic)
	case topic.Internal:
		return reject(InvalidTopicName, "%s is the system's own: with more partitions, what it holds would be looked for in the wrong one", topic.Name)
	case int(a.First) != len(topic.Partitions):
		return reject(AssignmentChanged, "topic %s has %d partitions, not %d", topic.Name, len(topic.Partitions), a.First)
	}
	if r := d.checkPartitions(len(topic.Partitions), a.Partitions); r.Code != OK {
		return r
	}
	next := *topic
	next.Partitions = slices.Concat(topic.Partitions, a.Partitions)
	next.Additions = append(slices.Clone(topic.Additions), Addition{First: a.First, Index: d.index, ID: a.Partitions[0].Replicas[0].Incarnation})
	next.Unannounced += int32(len(a.Partitions))
	d.putTopic(&next)
	return Result{}
}

// AnnouncePartitions makes added partitions visible to clients. It never hides any again.
//
//	16 topic id | i32 count
type AnnouncePartitions struct {
	// Topic is the topic.
	Topic segment.TopicID
	// Count is the partition count that clients see from now on.
	Count int32
}

func (*AnnouncePartitions) number() number { return numberAnnouncePartitions }

func (a *AnnouncePartitions) fields(c *coder) {
	c.fixed(a.Topic[:])
	code32(c, &a.Count)
}

func (a *AnnouncePartitions) apply(d *draft) Result {
	topic, _, rejection := d.partitionOf(a.Topic, a.Count-1)
	if rejection.Code != OK || int(a.Count) <= topic.Announced() {
		return rejection
	}
	next := *topic
	next.Unannounced = int32(len(topic.Partitions)) - a.Count
	d.putTopic(&next)
	return Result{}
}
