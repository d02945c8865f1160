package groups

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// CommittedOffset is a group's committed offset for one partition.
type CommittedOffset struct {
	// Topic and Partition name the partition.
	Topic     string
	Partition int32
	// Offset is the next one to read. A client may commit a negative one, which most clients read
	// as "no committed offset".
	Offset segment.Offset
	// LeaderEpoch is the epoch of the record before Offset, or -1 if the client sent none.
	LeaderEpoch int32
	// Metadata is the client's text.
	Metadata string
	// Committed is when the coordinator accepted the commit.
	Committed time.Time
}

// Offsets returns the durable offsets of a group, sorted by topic and partition; none for an
// unknown group. It fails with a *kerr.Error if this broker does not coordinate the group, or has
// not loaded it.
func (c *Coordinator) Offsets(ctx context.Context, group string) ([]CommittedOffset, error) {
	s, code := c.runtime.Lock(group)
	if code != codeNone {
		return nil, kerr.ErrorForCode(code)
	}
	offsets := s.committedOffsets(group)
	s.Unlock()
	if err := c.cfg.Confirm(ctx, s.Partition(), s.Term()); err != nil {
		return nil, kerr.NotCoordinator
	}
	return offsets, nil
}

// committedOffsets returns the durable offsets of a group. The caller holds the lock.
func (s *shard) committedOffsets(group string) (offsets []CommittedOffset) {
	if g := s.group(group, false); g != nil {
		offsets = slices.Grow(offsets, len(g.offsets))
		for _, target := range g.targets() {
			if p := g.offsets[target]; !p.corrupt {
				offsets = append(offsets, CommittedOffset{target.topic, target.partition, p.offset, p.epoch, p.metadata, p.at})
			}
		}
	}
	return offsets
}

// targets returns the partitions for which the group has visible offsets, sorted. It leaves out
// those of a topic that was deleted and created again.
func (g *group) targets() []topicPartition {
	targets := make([]topicPartition, 0, len(g.offsets))
	for target, p := range g.offsets {
		if !g.replaced(target, p) {
			targets = append(targets, target)
		}
	}
	slices.SortFunc(targets, compareTargets)
	return targets
}

func compareTargets(a, b topicPartition) int {
	if a.topic == b.topic {
		return cmp.Compare(a.partition, b.partition)
	}
	return cmp.Compare(a.topic, b.topic)
}

// replaced reports whether an offset belongs to a topic that has since been deleted and created
// again. Creation indexes only grow, so stale metadata cannot make a valid offset look replaced.
func (g *group) replaced(target topicPartition, p offsetEntry) bool {
	if p.created == 0 {
		return false
	}
	t, ok := g.s.c.cfg.Topics(target.topic)
	return ok && t.Created > p.created
}

// ahead reports whether the group has an offset in a topic of that name that was created after the
// one that this broker knows. Either this broker's metadata is stale: a commit now would replace
// that offset, and then be removed with the deleted topic. Or the metadata was recovered and has
// lost the later topic, and the offset is void. Catching up tells which.
func (g *group) ahead(target topicPartition, created uint64) bool {
	return max(g.offsets[target].created, g.unstableCreated(target)) > created
}

// unstable reports whether a commit for a partition is queued or in an open transaction.
func (g *group) unstable(target topicPartition) bool {
	return g.inFlight[target].commits > 0 || len(g.transactional()[target]) > 0
}

// unstableCreated returns the largest Topic.Created of those commits, or 0.
func (g *group) unstableCreated(target topicPartition) uint64 {
	created := g.inFlight[target].created
	for _, p := range g.transactional()[target] {
		created = max(created, p.created)
	}
	return created
}

// begin records a queued commit. end completes it, and makes it visible if err is nil.
func (g *group) begin(target topicPartition, p offsetEntry) {
	f := g.inFlight[target]
	f.commits++
	f.created, f.last = max(f.created, p.created), p
	if g.inFlight == nil {
		g.inFlight = make(map[topicPartition]pendingCommits)
	}
	g.inFlight[target] = f
}

func (g *group) end(target topicPartition, p offsetEntry, err error) {
	f := g.inFlight[target]
	if f.commits--; f.commits > 0 {
		g.inFlight[target] = f
	} else {
		delete(g.inFlight, target)
	}
	if len(g.inFlight) == 0 {
		g.inFlight = nil // a map keeps its memory, and most groups are idle
	}
	if err == nil {
		g.offsets[target], g.hadOffsets = p, true
		g.s.pending.supersede(g.id, target)
	} else if !g.hasOffset(target) {
		g.countOffsets(-1)
	}
}

// dropOffset removes a committed offset whose tombstone is durable, and those that open
// transactions wrote before the tombstone.
func (g *group) dropOffset(target topicPartition) {
	before := g.counted(target)
	delete(g.offsets, target)
	g.s.pending.erase(g.id, target)
	g.countOffsets(g.counted(target) - before)
}

// tombstone queues tombstones for committed offsets, and for the group's metadata if whole is set;
// there must be at least one of either. It queues all of them or none, however many writes that
// takes. Each part is removed from memory once durable. done is called once, with the first error.
func (g *group) tombstone(targets []topicPartition, whole bool, done func(error)) {
	if g.s.QueueFull() {
		done(errQueueFull)
		return
	}
	now := g.s.c.cfg.Now()
	var first error
	for more := true; more; {
		n, size := 0, 0
		for ; n < len(targets) && size <= g.s.BatchBytes()/2; n++ {
			size += tombstoneSize(g.id, targets[n])
		}
		part, last := targets[:n], n == len(targets)
		targets, more = targets[n:], !last
		if last && whole {
			size += recordOverhead + len(groupKey(g.id))
		}
		g.s.Enqueue(&coordinator.Write{
			Size:    size,
			Records: func() []segment.Record { return tombstones(g.id, part, last && whole, now) },
			Done: func(err error) {
				if first = cmp.Or(first, err); err == nil {
					for _, target := range part {
						g.dropOffset(target)
					}
				}
				if last {
					done(first)
				}
			},
		})
	}
}

// tombstones builds the records of one write of group.tombstone.
func tombstones(group string, targets []topicPartition, whole bool, now time.Time) []segment.Record {
	records := make([]segment.Record, 0, len(targets)+1)
	for _, target := range targets {
		records = append(records, offsetTombstone(group, target, now))
	}
	if whole {
		records = append(records, groupTombstone(group, now))
	}
	return records
}

// everything yields each partition for which the group has or will have an offset in the log. That
// includes queued commits and those of open transactions, which precede any tombstone that is
// queued now.
func (g *group) everything(yield func(topicPartition) bool) {
	for target := range g.offsets {
		if !yield(target) {
			return
		}
	}
	for target := range g.inFlight {
		if _, durable := g.offsets[target]; !durable && !yield(target) {
			return
		}
	}
	for target := range g.transactional() {
		if _, durable := g.offsets[target]; !durable && g.inFlight[target].commits == 0 && !yield(target) {
			return
		}
	}
}

// topicDeleted removes the offsets of a deleted topic, at once or after the next load.
func (s *shard) topicDeleted(name string, created uint64) {
	s.deleted[name] = max(s.deleted[name], created)
	if s.Active() {
		s.forgetDeleted()
	}
}

// forgetDeleted queues tombstones for the offsets of deleted topics. If a write fails, the topics
// stay in s.deleted and the next sweep tries again.
func (s *shard) forgetDeleted() {
	deleted := s.deleted
	s.deleted = make(map[string]uint64)
	for _, g := range s.groups {
		if g.share != nil {
			g.share.ForgetDeletedTopics()
		}
		var targets []topicPartition
		for target := range g.everything {
			p, created := g.offsets[target], g.unstableCreated(target)
			limit, ok := deleted[target.topic]
			gone := ok && max(p.created, created) <= limit
			if gone || g.replaced(target, p) && created <= p.created {
				targets = append(targets, target)
			}
		}
		if len(targets) == 0 || g.deleting {
			continue
		}
		slices.SortFunc(targets, compareTargets)
		g.tombstone(targets, false, func(err error) {
			if err == nil {
				return
			}
			for name, created := range deleted {
				s.deleted[name] = max(s.deleted[name], created)
			}
		})
	}
}
