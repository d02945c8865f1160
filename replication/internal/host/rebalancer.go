package host

import (
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// rebalancer decides what rebalance.go does. It is what one leader of the metadata group
// remembers; the zero value of last begins anew.
type rebalancer struct {
	Rebalance
	up     func(metadata.NodeID) bool
	leader func(segment.TopicID, int32) (LeaderInfo, bool)

	last  time.Time                         // of the last look
	quiet time.Duration                     // how long all has been well and at rest
	away  map[metadata.NodeID]time.Duration // how long brokers have been gone
	under map[transport.GroupID]ownMove     // its own moves
	spare map[segment.TopicID]bool          // topics that somebody has other plans for
	idle  situation                         // in which there was nothing to do
}

// situation is a view, and how many brokers are gone for long.
type situation struct {
	index uint64
	gone  int
}

// ownMove is a move of the rebalancer's own.
type ownMove struct {
	metadata.Assigned
	share bool  // it gives a broker its share
	bytes int64 // that are copied
}

// look is one look at the cluster: the moves to begin now, best first, and the brokers
// that have got what they should.
func (r *rebalancer) look(view *metadata.View, now time.Time) (moves []ownMove, filled []*metadata.Broker) {
	if r.last.IsZero() {
		r.quiet, r.idle, r.last = 0, situation{}, now
		r.away, r.under, r.spare = map[metadata.NodeID]time.Duration{}, map[transport.GroupID]ownMove{}, map[segment.TopicID]bool{}
	}
	// A pause of this process is no time in which it saw anything.
	passed := min(now.Sub(r.last), rebalanceInterval)
	r.last = now
	gone := r.gone(view, passed)
	if r.idle == (situation{view.Index(), len(gone)}) {
		return nil, nil
	}
	if r.follow(view, gone) {
		return nil, r.newcomers(view)
	}
	if moves = r.growth(view); len(moves) > 0 {
		return r.some(moves), nil
	}
	wanted := len(r.under) > 0 || r.wanted(view, gone)
	if wanted && !r.calm(view, gone) {
		r.quiet = 0
		return nil, nil
	}
	if r.quiet += passed; wanted && r.quiet < r.Quiet {
		return nil, nil
	}
	if wanted {
		moves = r.plan(view, gone)
	}
	if len(moves) > 0 || len(r.under) > 0 {
		return r.some(moves), nil
	}
	r.idle, r.quiet = situation{view.Index(), len(gone)}, 0 // the next change has to last
	return nil, r.newcomers(view)
}

// some are as many of the moves as may begin now.
func (r *rebalancer) some(moves []ownMove) []ownMove {
	return moves[:min(len(moves), max(rebalanceParallel-len(r.under), 0))]
}

// wanted reports whether there may be something to do, at little cost: most changes of the
// metadata want nothing of the rebalancer.
func (r *rebalancer) wanted(view *metadata.View, gone []metadata.NodeID) bool {
	return len(gone) > 0 || len(r.newcomers(view)) > 0 || r.internalShort(view)
}

// internalShort reports whether a partition of an internal topic has fewer replicas than there
// are brokers for.
func (r *rebalancer) internalShort(view *metadata.View) bool {
	factor := min(r.InternalFactor, view.BrokerCount())
	short := func(p metadata.Partition) bool { return len(p.Replicas) < factor }
	for topic := range view.Topics() {
		if topic.Internal && slices.ContainsFunc(topic.Partitions, short) {
			return true
		}
	}
	return false
}

// gone lists the brokers that have been away for ReplaceAfter, and notes how long the
// others have been.
func (r *rebalancer) gone(view *metadata.View, passed time.Duration) (gone []metadata.NodeID) {
	for b := range view.Brokers() {
		if r.up(b.Node) {
			delete(r.away, b.Node)
			continue
		}
		r.away[b.Node] += passed
		if r.ReplaceAfter > 0 && r.away[b.Node] >= r.ReplaceAfter {
			gone = append(gone, b.Node)
		}
	}
	return gone
}

// newcomers are the brokers that are to get their share.
func (r *rebalancer) newcomers(view *metadata.View) (all []*metadata.Broker) {
	for b := range view.Brokers() {
		if r.Fill && !b.Filled && !b.Drained {
			all = append(all, b)
		}
	}
	return all
}

// follow forgets the moves that are done, or never will be, and reports whether somebody has
// changed one that gives a broker its share. A topic of which another move was changed is
// spared.
func (r *rebalancer) follow(view *metadata.View, gone []metadata.NodeID) (changed bool) {
	for group, u := range r.under {
		topic, ok := view.Topic(group.Topic)
		if !ok {
			delete(r.under, group)
			continue
		}
		p := topic.Partitions[group.Partition]
		same := slices.EqualFunc(p.Replicas, u.Nodes, func(a metadata.Replica, n metadata.NodeID) bool { return a.Node == n })
		switch {
		case !same && u.share:
			changed = true
		case !same:
			r.spare[group.Topic] = true
		case !p.IsSettled() && !stranded(p, gone):
			continue
		}
		delete(r.under, group)
	}
	return changed
}

// stranded reports whether a partition cannot come to what it is to be, whoever wants it so:
// one of its replicas is to be on a broker that is gone for long. That one is moved again.
func stranded(p metadata.Partition, gone []metadata.NodeID) bool {
	return slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool { return slices.Contains(gone, r.Node) })
}

// calm reports whether nothing but what the rebalancer does is under way, and nothing is
// wrong but what it is to put right: brokers that are gone for long.
func (r *rebalancer) calm(view *metadata.View, gone []metadata.NodeID) bool {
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
			if _, own := r.under[transport.GroupID{Topic: topic.ID, Partition: int32(i)}]; own {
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

// stock is what there is to plan with.
type stock struct {
	brokers    []*metadata.Broker // those that are not able count as drained: they get nothing
	able       []metadata.NodeID
	partitions []metadata.Assigned
}

func (r *rebalancer) stock(view *metadata.View) (s stock) {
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

// growth gives internal topics more replicas. It waits for nothing: they are small, all
// consumer groups rest on them, and until then they end with one broker.
func (r *rebalancer) growth(view *metadata.View) []ownMove {
	if view.Founders() > 0 || !r.internalShort(view) {
		return nil
	}
	s := r.stock(view)
	factor := min(r.InternalFactor, len(s.able))
	short := func(a metadata.Assigned) bool {
		topic, _ := view.Topic(a.Topic)
		return topic.Internal && len(a.Nodes) < factor && !r.spare[a.Topic] && topic.Partitions[a.Partition].IsSettled()
	}
	if !slices.ContainsFunc(s.partitions, short) {
		return nil
	}
	moves, err := metadata.NewPlan(s.brokers, s.partitions).Resize(factor, short)
	if err != nil {
		return nil
	}
	return r.own(moves, false)
}

// plan is what to move: one thing after the other, so that the replicas that a broker gets
// for another reason are part of its share.
func (r *rebalancer) plan(view *metadata.View, gone []metadata.NodeID) []ownMove {
	s := r.stock(view)
	replaceable := func(a metadata.Assigned) bool {
		return !r.spare[a.Topic] && slices.ContainsFunc(s.able, func(n metadata.NodeID) bool { return !slices.Contains(a.Nodes, n) })
	}
	for _, node := range gone {
		moves, err := metadata.NewPlan(s.brokers, s.partitions).Evacuate(node, replaceable, func(metadata.Assigned) bool { return false })
		if own := r.own(moves, false); err == nil && len(own) > 0 {
			return own
		}
	}
	var newcomers []metadata.NodeID
	for _, b := range r.newcomers(view) {
		newcomers = append(newcomers, b.Node)
	}
	return r.own(metadata.NewPlan(s.brokers, s.partitions).Share(newcomers, rebalanceParallel), true)
}

// own are moves without those that are under way.
func (r *rebalancer) own(moves []metadata.Assigned, share bool) (own []ownMove) {
	for _, a := range moves {
		_, under := r.under[transport.GroupID{Topic: a.Topic, Partition: a.Partition}]
		if !under {
			own = append(own, ownMove{Assigned: a, share: share})
		}
	}
	return own
}

// fits reports whether another move of that size may begin.
func (r *rebalancer) fits(size int64) bool {
	sum := size
	for _, u := range r.under {
		sum += u.bytes
	}
	return len(r.under) == 0 || sum <= r.Bytes
}
