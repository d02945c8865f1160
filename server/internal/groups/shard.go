package groups

import (
	"errors"

	"github.com/millrace/millrace/server/internal/consumergroup"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// shard is the state machine of one partition of __consumer_offsets, led in one term. The lock of
// the embedded Shard guards its maps, its image and all its groups.
type shard struct {
	*coordinator.Shard
	c *Coordinator

	groups    map[string]*group
	consumers *consumergroup.Shard // of the last load
	pending   pendingOffsets       // the offsets of open transactions
	image     image                // what the current load has replayed; empty at other times
	// deleted maps the topics whose offsets are still to be removed to their Topic.Created. It does
	// not come from the log, so Drop keeps it.
	deleted map[string]uint64
}

func (c *Coordinator) newShard(s *coordinator.Shard) *shard {
	return &shard{Shard: s, c: c, groups: map[string]*group{}, image: newImage(), deleted: map[string]uint64{}}
}

// Drop implements coordinator.StateMachine. Waiting joins and syncs get a code on which clients
// look for the coordinator again.
func (s *shard) Drop(err error) {
	code := codeNotAvailable
	if errors.Is(err, coordinator.ErrNotCoordinator) {
		code = codeNotCoordinator
	}
	for _, g := range s.groups {
		g.abandon(code)
	}
	s.groups, s.image = map[string]*group{}, newImage()
	s.pending = pendingOffsets{}
}

// group returns a group, or nil if there is none and create is false. Only a load creates groups
// this way, regardless of their number; requests use admitGroup.
func (s *shard) group(id string, create bool) *group {
	g := s.groups[id]
	if g == nil && create {
		g = newGroup(s, id)
		s.groups[id] = g
		s.c.groupCount.Add(1)
	}
	return g
}

// dropIfVacant removes a group that has no records in the log and no waiting requests, such as one
// that a rejected join or commit left behind.
func (s *shard) dropIfVacant(g *group) {
	if g.vacant() && g.consumer == nil && g.share == nil && g.generation == 0 && !g.hadOffsets && s.groups[g.id] == g {
		g.abandon(codeUnknownMember)
		delete(s.groups, g.id)
	}
}
