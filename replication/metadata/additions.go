package metadata

import (
	"slices"

	"github.com/millrace/millrace/segment"
)

// A topic gets more partitions in two steps. AddPartitions gives the brokers their replicas, which
// begin groups as those of a new topic do. AnnouncePartitions lets clients know of them: a producer
// sends a share of its keys to a partition as soon as it hears of it, and would wait for one that
// has no leader. The second step is in the log too, so that no broker, whatever it has heard of
// leaders since it started, tells a client of fewer partitions than before.

// Addition is a row of partitions that a topic got after it was created. It ends where the next
// one begins.
type Addition struct {
	// First is the number of its first partition.
	First int32
	// Index is where in the metadata log it was made.
	Index uint64
	// ID is the incarnation that its very first replica was given. Metadata that was recovered may
	// give out the same numbers again, even at the same index, but not this.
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

// Announced is how many partitions clients are told of, from 0 on.
func (t *Topic) Announced() int { return len(t.Partitions) - int(t.Unannounced) }

// Created is the index of the record that made a partition: Index, unless it was added later.
func (t *Topic) Created(partition int32) uint64 {
	for _, a := range slices.Backward(t.Additions) {
		if partition >= a.First {
			return a.Index
		}
	}
	return t.Index
}

// Forgot names a topic that this view has, but without partitions that it had in an earlier one.
// No command does that: it takes metadata that was recovered from a shorter log.
func (v *View) Forgot(before *View) (name string, forgot bool) {
	for was := range before.Topics() {
		now, ok := v.Topic(was.ID)
		if n := len(was.Additions); ok && n > 0 && !slices.Contains(now.Additions, was.Additions[n-1]) {
			return was.Name, true
		}
	}
	return "", false
}

// AddPartitions gives a topic more partitions, which are not announced yet. The system's own
// topics get none: their number decides which partition has the state of a group.
//
//	16 topic id | i32 first | partitions as in CreateTopic
type AddPartitions struct {
	// Topic is the topic.
	Topic segment.TopicID
	// First is how many partitions the sender saw. If there are more by now it is refused with
	// AssignmentChanged: two who ask for six must not make nine of three.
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
	topic, ok := d.topics.get(a.Topic[:])
	switch {
	case !ok:
		return refuse(UnknownTopic, "no topic has the id %s", a.Topic)
	case topic.Internal:
		return refuse(InvalidTopicName, "%s is the system's own: with more partitions, what it holds would be looked for in the wrong one", topic.Name)
	case int(a.First) != len(topic.Partitions):
		return refuse(AssignmentChanged, "topic %s has %d partitions, not %d", topic.Name, len(topic.Partitions), a.First)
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

// AnnouncePartitions lets clients know of partitions that were added. It never takes any back.
//
//	16 topic id | i32 count
type AnnouncePartitions struct {
	// Topic is the topic.
	Topic segment.TopicID
	// Count is how many it has for clients from now on.
	Count int32
}

func (*AnnouncePartitions) number() number { return numberAnnouncePartitions }

func (a *AnnouncePartitions) fields(c *coder) {
	c.fixed(a.Topic[:])
	code32(c, &a.Count)
}

func (a *AnnouncePartitions) apply(d *draft) Result {
	topic, _, refusal := d.partitionOf(a.Topic, a.Count-1)
	if refusal.Code != OK || int(a.Count) <= topic.Announced() {
		return refusal
	}
	next := *topic
	next.Unannounced = int32(len(topic.Partitions)) - a.Count
	d.putTopic(&next)
	return Result{}
}
