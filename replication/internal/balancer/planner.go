package balancer

import (
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/leaders"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// planner decides what the Rebalancer moves. It holds what one leader of the metadata group
// remembers; a zero last resets it.
type planner struct {
	Rebalance
	up     func(metadata.NodeID) bool
	leader func(segment.TopicID, int32) (leaders.Info, bool)

	last     time.Time                         // the time of the last check
	quiet    time.Duration                     // how long the cluster has been healthy
	downFor  map[metadata.NodeID]time.Duration // how long each broker has been down
	inFlight map[transport.GroupID]replicaMove // the moves that it started
	skipped  map[segment.TopicID]bool          // topics whose moves an operator has changed
	idle     planKey                           // for which there was nothing to do
}

// planKey identifies the planner's input: a view, and how many brokers are down for long.
type planKey struct {
	index uint64
	gone  int
}

// replicaMove is a reassignment that the planner proposes.
type replicaMove struct {
	metadata.Assigned
	share bool  // it gives a new broker its share
	bytes int64 // how much it copies
}

// check returns the moves to start now, best first, and the new brokers that have their share.
func (r *planner) check(view *metadata.View, now time.Time) (moves []replicaMove, filled []*metadata.Broker) {
	if r.last.IsZero() {
		r.quiet, r.idle, r.last = 0, planKey{}, now
		r.downFor, r.inFlight, r.skipped = map[metadata.NodeID]time.Duration{}, map[transport.GroupID]replicaMove{}, map[segment.TopicID]bool{}
	}
	// Time during which this process was paused does not count as observed.
	passed := min(now.Sub(r.last), rebalanceInterval)
	r.last = now
	gone := r.gone(view, passed)
	if r.idle == (planKey{view.Index(), len(gone)}) {
		return nil, nil
	}
	if r.trackMoves(view, gone) {
		return nil, r.newcomers(view)
	}
	if moves = r.growth(view); len(moves) > 0 {
		return r.startable(moves), nil
	}
	wanted := len(r.inFlight) > 0 || r.wanted(view, gone)
	if wanted && !r.healthy(view, gone) {
		r.quiet = 0
		return nil, nil
	}
	if r.quiet += passed; wanted && r.quiet < r.Quiet {
		return nil, nil
	}
	if wanted {
		moves = r.plan(view, gone)
	}
	if len(moves) > 0 || len(r.inFlight) > 0 {
		return r.startable(moves), nil
	}
	r.idle, r.quiet = planKey{view.Index(), len(gone)}, 0 // the next change waits anew
	return nil, r.newcomers(view)
}

// startable returns as many of the moves as may start now.
func (r *planner) startable(moves []replicaMove) []replicaMove {
	return moves[:min(len(moves), max(rebalanceParallel-len(r.inFlight), 0))]
}

// wanted cheaply reports whether there may be work; most changes of the metadata bring none.
func (r *planner) wanted(view *metadata.View, gone []metadata.NodeID) bool {
	return len(gone) > 0 || len(r.newcomers(view)) > 0 || r.internalShort(view)
}

// internalShort reports whether a partition of an internal topic has fewer replicas than there
// are brokers for.
func (r *planner) internalShort(view *metadata.View) bool {
	factor := min(r.InternalFactor, view.BrokerCount())
	short := func(p metadata.Partition) bool { return len(p.Replicas) < factor }
	for topic := range view.Topics() {
		if topic.Internal && slices.ContainsFunc(topic.Partitions, short) {
			return true
		}
	}
	return false
}

// gone lists the brokers that have been down for ReplaceAfter, and updates downFor.
func (r *planner) gone(view *metadata.View, passed time.Duration) (gone []metadata.NodeID) {
	for b := range view.Brokers() {
		if r.up(b.Node) {
			delete(r.downFor, b.Node)
			continue
		}
		r.downFor[b.Node] += passed
		if r.ReplaceAfter > 0 && r.downFor[b.Node] >= r.ReplaceAfter {
			gone = append(gone, b.Node)
		}
	}
	return gone
}

// newcomers lists the brokers that are to receive their share.
func (r *planner) newcomers(view *metadata.View) (all []*metadata.Broker) {
	for b := range view.Brokers() {
		if r.Fill && !b.Filled && !b.Drained {
			all = append(all, b)
		}
	}
	return all
}

// trackMoves forgets the moves that are complete or cannot complete, and reports whether an
// operator has changed one that fills a new broker. If another move was changed, the planner skips
// its topic from then on.
func (r *planner) trackMoves(view *metadata.View, gone []metadata.NodeID) (changed bool) {
	for group, u := range r.inFlight {
		topic, ok := view.Topic(group.Topic)
		if !ok {
			delete(r.inFlight, group)
			continue
		}
		p := topic.Partitions[group.Partition]
		same := slices.EqualFunc(p.Replicas, u.Nodes, func(a metadata.Replica, n metadata.NodeID) bool { return a.Node == n })
		switch {
		case !same && u.share:
			changed = true
		case !same:
			r.skipped[group.Topic] = true
		case !p.IsSettled() && !stranded(p, gone):
			continue
		}
		delete(r.inFlight, group)
	}
	return changed
}

// stranded reports whether a reassignment cannot complete, because a target broker is down for
// long. The planner moves that replica again.
func stranded(p metadata.Partition, gone []metadata.NodeID) bool {
	return slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool { return slices.Contains(gone, r.Node) })
}

// healthy reports whether only the planner's own moves are in flight, and the only fault is the one
// that it is to repair: brokers that are down for long.
func (r *planner) healthy(view *metadata.View, gone []metadata.NodeID) bool {
	if view.Founders() > 0 {
		return false
	}
	for b := range view.Brokers() {
		if !b.Drained && !r.up(b.Node) && !slices.Contains(gone, b.Node) {
			return false
		}
	}
	for topic := range view.Topics() {
		for i, p := range topic.Partitions {
			if _, own := r.inFlight[transport.GroupID{Topic: topic.ID, Partition: int32(i)}]; own {
				continue
			}
			info, known := r.leader(topic.ID, int32(i))
			if !p.IsSettled() && !stranded(p, gone) || !known || info.Node == raftutil.NoLeader {
				return false
			}
			for _, replica := range p.Replicas {
				if !slices.Contains(info.InSync, replica.Node) && !slices.Contains(gone, replica.Node) {
					return false
				}
			}
		}
	}
	return true
}

// planInput is the cluster as metadata.NewPlan takes it.
type planInput struct {
	brokers    []*metadata.Broker // one that is down counts as drained
	able       []metadata.NodeID
	partitions []metadata.Assigned
}

func (r *planner) input(view *metadata.View) (s planInput) {
	for b := range view.Brokers() {
		next := *b
		next.Drained = b.Drained || !r.up(b.Node)
		s.brokers = append(s.brokers, &next)
		if !next.Drained {
			s.able = append(s.able, b.Node)
		}
	}
	for topic := range view.Topics() {
		for i, p := range topic.Partitions {
			s.partitions = append(s.partitions, metadata.Assigned{Topic: topic.ID, Partition: int32(i), Nodes: raftutil.NodesOf(p.Replicas)})
		}
	}
	return s
}

// growth gives internal topics more replicas. It does not wait for a healthy cluster: they are
// small, all consumer groups depend on them, and until then one broker's failure loses them.
func (r *planner) growth(view *metadata.View) []replicaMove {
	if view.Founders() > 0 || !r.internalShort(view) {
		return nil
	}
	s := r.input(view)
	factor := min(r.InternalFactor, len(s.able))
	short := func(a metadata.Assigned) bool {
		topic, _ := view.Topic(a.Topic)
		return topic.Internal && len(a.Nodes) < factor && !r.skipped[a.Topic] && topic.Partitions[a.Partition].IsSettled()
	}
	if !slices.ContainsFunc(s.partitions, short) {
		return nil
	}
	moves, err := metadata.NewPlan(s.brokers, s.partitions).Resize(factor, short)
	if err != nil {
		return nil
	}
	return r.notInFlight(moves, false)
}

// plan returns the next moves. Replacing brokers comes before filling new ones, so that the
// replacements count toward a new broker's share.
func (r *planner) plan(view *metadata.View, gone []metadata.NodeID) []replicaMove {
	s := r.input(view)
	replaceable := func(a metadata.Assigned) bool {
		return !r.skipped[a.Topic] && slices.ContainsFunc(s.able, func(n metadata.NodeID) bool { return !slices.Contains(a.Nodes, n) })
	}
	for _, node := range gone {
		moves, err := metadata.NewPlan(s.brokers, s.partitions).Evacuate(node, replaceable, func(metadata.Assigned) bool { return false })
		if own := r.notInFlight(moves, false); err == nil && len(own) > 0 {
			return own
		}
	}
	var newcomers []metadata.NodeID
	for _, b := range r.newcomers(view) {
		newcomers = append(newcomers, b.Node)
	}
	return r.notInFlight(metadata.NewPlan(s.brokers, s.partitions).Share(newcomers, rebalanceParallel), true)
}

// notInFlight returns the moves that have not been started yet.
func (r *planner) notInFlight(moves []metadata.Assigned, share bool) (own []replicaMove) {
	for _, a := range moves {
		_, under := r.inFlight[transport.GroupID{Topic: a.Topic, Partition: a.Partition}]
		if !under {
			own = append(own, replicaMove{Assigned: a, share: share})
		}
	}
	return own
}

// fits reports whether another move of that size may begin.
func (r *planner) fits(size int64) bool {
	sum := size
	for _, u := range r.inFlight {
		sum += u.bytes
	}
	return len(r.inFlight) == 0 || sum <= r.Bytes
}
