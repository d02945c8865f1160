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

// Position is one committed position of a group.
type Position struct {
	// Topic and Partition are what it is for.
	Topic     string
	Partition int32
	// Offset is the next one to read. A client may commit a negative one, which most clients read
	// as "no committed offset".
	Offset segment.Offset
	// LeaderEpoch is that of the record before it, -1 if the client did not say.
	LeaderEpoch int32
	// Metadata is the client's text.
	Metadata string
	// Committed is when the coordinator took it.
	Committed time.Time
}

// Offsets returns the durable positions of a group, sorted by topic and
// partition; none for an unknown group. It fails with a *kerr.Error when this node
// does not lead the group, or has not loaded it.
func (c *Coordinator) Offsets(ctx context.Context, group string) ([]Position, error) {
	s, code := c.runtime.Lock(group)
	if code != codeNone {
		return nil, kerr.ErrorForCode(code)
	}
	positions := s.positions(group)
	s.Unlock()
	if err := c.cfg.Confirm(ctx, s.Partition(), s.Term()); err != nil {
		return nil, kerr.NotCoordinator
	}
	return positions, nil
}

// positions are the durable ones of a group; the caller holds the lock.
func (s *shard) positions(group string) (positions []Position) {
	if g := s.group(group, false); g != nil {
		for _, target := range g.targets() {
			if p := g.offsets[target]; !p.damaged {
				positions = append(positions, Position{target.topic, target.partition, p.offset, p.epoch, p.metadata, p.at})
			}
		}
	}
	return positions
}

// targets is what the group has visible positions for, sorted, without those of a
// topic that was since replaced by another of its name.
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
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

// replaced says that a position is for a topic that was deleted and created again
// since. Creation indexes only grow, so an old copy of the metadata can never make
// a good position look replaced.
func (g *group) replaced(target topicPartition, p position) bool {
	if p.created == 0 {
		return false
	}
	t, ok := g.s.c.cfg.Topics(target.topic)
	return ok && t.Created > p.created
}

// ahead reports a position in a topic of that name that was created after the one that this node
// knows. Either this node's metadata is behind: what it committed now would replace that position,
// and then go with the deleted topic. Or the metadata was recovered and has forgotten the later
// topic, and the position counts for nothing. Catching up tells which.
func (g *group) ahead(target topicPartition, created uint64) bool {
	return max(g.offsets[target].created, g.inFlight[target].created) > created
}

// begin counts a commit that was queued; end makes it visible, if err is nil.
func (g *group) begin(target topicPartition, p position) {
	f := g.inFlight[target]
	f.commits++
	f.created, f.last = max(f.created, p.created), p
	if g.inFlight == nil {
		g.inFlight = make(map[topicPartition]flight)
	}
	g.inFlight[target] = f
}

func (g *group) end(target topicPartition, p position, err error) {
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
	} else if !g.hasOffset(target) {
		g.countOffsets(-1)
	}
}

// dropOffset removes a committed offset whose tombstone is durable.
func (g *group) dropOffset(target topicPartition) {
	if _, ok := g.offsets[target]; !ok {
		return
	}
	delete(g.offsets, target)
	if !g.hasOffset(target) {
		g.countOffsets(-1)
	}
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

// everything is all that the group has or will have in the log: also commits that
// are queued, which become visible before any tombstone queued now.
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
}

// topicDeleted removes the positions of a deleted topic, after the load if one is
// under way.
func (s *shard) topicDeleted(name string, created uint64) {
	s.deleted[name] = max(s.deleted[name], created)
	if s.Active() {
		s.forgetDeleted()
	}
}

// forgetDeleted queues tombstones for positions of topics that were deleted. A
// name stays noted when that fails, and the next sweep tries again.
func (s *shard) forgetDeleted() {
	deleted := s.deleted
	s.deleted = make(map[string]uint64)
	for _, g := range s.groups {
		var targets []topicPartition
		for target := range g.everything {
			p, created := g.offsets[target], g.inFlight[target].created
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
