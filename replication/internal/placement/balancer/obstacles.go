package balancer

import (
	"slices"

	"github.com/millrace/millrace/replication/internal/health/verdict"
	"github.com/millrace/millrace/replication/metadata"
)

// obstacle is what keeps a partition from moving to a broker.
type obstacle int

const (
	noObstacle obstacle = iota
	// excluded lasts until the metadata or the state of a broker changes.
	excluded
	// placedByOperator likewise, and health names it.
	placedByOperator
	// notYet may end at any moment: the partition lacks a leader, or a replica lags.
	notYet
	// noRoom ends when a volume gains space.
	noRoom
)

// rule returns the obstacle to a move.
type rule func(a metadata.Assigned, to metadata.NodeID) obstacle

// replacementRule is for the replicas of a gone broker. Their partition only needs a leader.
func (r *round) replacementRule(takesImpaired bool) rule {
	return func(a metadata.Assigned, to metadata.NodeID) obstacle {
		target := r.planner.broker(to)
		_, led := r.planner.leaderOf(groupOf(a))
		switch {
		case !r.isFree(a), r.planner.keepsReplicas[groupOf(a)]:
			return excluded
		case target.blocked, target.impaired && !takesImpaired:
			return excluded
		case !led:
			return notYet
		}
		return r.checkRoom(a, to, verdict.HighWater)
	}
}

// improvementRule is for the moves that can wait. They fill a volume up to a mark.
func (r *round) improvementRule(mark float64) rule {
	return func(a metadata.Assigned, to metadata.NodeID) obstacle {
		switch {
		case !r.isFree(a), r.planner.broker(to).impaired:
			return excluded
		case !r.stateOf(a).Automatic && !r.overrules:
			return placedByOperator
		case !r.isSound(a):
			return notYet
		case slices.Contains(a.Nodes, to):
			// Only the preferred leader changes.
			return noObstacle
		}
		return r.checkRoom(a, to, mark)
	}
}

// isFree reports whether the planner has no move for a partition yet.
func (r *round) isFree(a metadata.Assigned) bool {
	_, started := r.planner.inFlight[groupOf(a)]
	planned := slices.ContainsFunc(r.moves, func(m replicaMove) bool { return m.group() == groupOf(a) })
	return !started && !planned
}

// isSound reports whether a partition is led and at rest, with all replicas in sync that can be
// expected to catch up.
func (r *round) isSound(a metadata.Assigned) bool {
	info, led := r.planner.leaderOf(groupOf(a))
	lags := func(node metadata.NodeID) bool {
		b := r.planner.broker(node)
		staysBehind := b.volume.Full || b.gone || (b.drained && !b.up)
		return !staysBehind && !slices.Contains(info.InSync, node)
	}
	return led && r.stateOf(a).IsSettled() && !slices.ContainsFunc(a.Nodes, lags)
}

// checkRoom returns noObstacle if a volume stays below a mark with a replica of the partition.
func (r *round) checkRoom(a metadata.Assigned, to metadata.NodeID, mark float64) obstacle {
	size, known := r.planner.size(groupOf(a))
	volume := r.planner.broker(to).volume

	switch {
	case !known, r.planner.broker(to).unmeasured:
		return notYet
	case volume.Full:
		return noRoom
	case volume.UsedWith(r.coming[to]+size) <= mark:
		return noObstacle
	case size < tinyBytes && !r.anyVolumeBelow(verdict.HighWater):
		return noObstacle
	case len(r.planner.finished) > 0:
		// A finished move may count twice: in coming, and in the report.
		return notYet
	}
	return noRoom
}

// anyVolumeBelow reports whether a broker that can get replicas uses less of its volume than a mark.
func (r *round) anyVolumeBelow(mark float64) bool {
	return slices.ContainsFunc(r.planner.brokers, func(b brokerState) bool {
		return b.up && !b.drained && b.volume.UsedWith(0) < mark
	})
}
