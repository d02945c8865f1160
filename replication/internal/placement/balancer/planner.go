package balancer

import (
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/election/leaders"
	"github.com/millrace/millrace/replication/internal/health/verdict"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

const (
	// reportLag is how long the brokers' reports may take to show the space of a finished move.
	reportLag = 10 * time.Second
	// roomInterval is how often moves are planned anew that only lack room.
	roomInterval = 10 * time.Second
)

// planner decides when the Rebalancer moves replicas, and a round decides which. The planner holds
// what one leader of the metadata group remembers.
type planner struct {
	policies.Rebalance
	leader func(segment.TopicID, int32) (leaders.Info, bool)
	// size returns the bytes of a partition, or false if they cannot be learned now.
	size func(transport.GroupID) (int64, bool)
	// awake returns how long this process has run. A pause does not count as quiet.
	awake func() time.Duration

	last     time.Time                         // the time of the last check
	ran      time.Duration                     // awake, at that check
	brokers  []brokerState                     // at that check
	quiet    time.Duration                     // since a broker came or went, or an operator moved replicas
	inFlight map[transport.GroupID]replicaMove // the automatic moves that can go on
	finished []finishedMove                    // within reportLag
	// An operator has changed these urgent moves, which the mark of placement would not stop.
	keepsReplicas map[transport.GroupID]bool // until a broker comes or goes
	keepsFactor   map[segment.TopicID]bool

	idle idleness
	// held is a move that is due but for an operator's placement, or nil.
	held *replicaMove
}

// brokerState is what the planner knows of a broker besides the metadata.
type brokerState struct {
	node                        metadata.NodeID
	up, drained, gone, impaired bool
	volume                      verdict.Volume
	// unmeasured says that volume is not known yet, and blocked that it is impaired so that it stores nothing.
	unmeasured, blocked bool
}

// canCopy reports whether a new replica on the broker would make progress.
func (b brokerState) canCopy() bool { return b.up && !b.blocked && !b.volume.Full }

// isLike reports whether two states call for the same moves.
func (b brokerState) isLike(other brokerState) bool {
	return b.isPresentLike(other) && b.gone == other.gone && b.impaired == other.impaired &&
		b.canCopy() == other.canCopy() && b.volume.Crowded() == other.volume.Crowded()
}

// isPresentLike reports whether no broker has come or gone between two states.
func (b brokerState) isPresentLike(other brokerState) bool {
	return b.node == other.node && b.up == other.up && b.drained == other.drained
}

// idleness says for which metadata there was nothing to do, so that an idle cluster plans nothing.
type idleness struct {
	index uint64
	until time.Time // zero if only a change can bring work
}

func (r idleness) holds(view *metadata.View, now time.Time) bool {
	return r.index == view.Index() && (r.until.IsZero() || now.Before(r.until))
}

type finishedMove struct {
	replicaMove
	at time.Time
}

// check returns the moves to start now, best first, and the new brokers that have their share.
func (r *planner) check(view *metadata.View, brokers []brokerState, now time.Time) (moves []replicaMove, filled []*metadata.Broker) {
	r.advance(brokers, now)
	if view.Founders() > 0 || r.idle.holds(view, now) {
		return nil, nil
	}
	if shareChanged := r.forgetEnded(view); shareChanged {
		return nil, r.newcomers(view)
	}

	moving := r.listMoving(view)
	r.followOthers(view, moving)

	next := newRound(r, view, moving)
	next.planUrgent()
	if r.quiet < r.Quiet {
		return r.withinCounts(next.moves), nil
	}
	next.planImprovements()
	if len(next.moves) > 0 || len(r.inFlight) > 0 {
		return r.withinCounts(next.moves), nil
	}
	return nil, r.concludeEmpty(next, len(moving) > 0)
}

// concludeEmpty follows a round in which nothing could move. It decides when to plan again, and returns
// the new brokers that have their share.
func (r *planner) concludeEmpty(empty *round, othersMove bool) (filled []*metadata.Broker) {
	// The search for the held move may have to wait too, so it comes first.
	r.held = empty.findHeld()
	if empty.met[notYet] {
		return nil
	}

	// Volumes and leaders change while the metadata does not.
	r.idle = idleness{index: empty.view.Index()}
	anyCrowded := slices.ContainsFunc(r.brokers, func(b brokerState) bool { return b.volume.Crowded() })
	if anyCrowded || othersMove || empty.met[noRoom] {
		r.idle.until = r.last.Add(roomInterval)
	}

	// The held move may be part of a share, which health should go on naming.
	if r.held != nil {
		return nil
	}
	return r.newcomers(empty.view)
}

// reset has the next check forget all earlier ones.
func (r *planner) reset() { r.last = time.Time{} }

// advance notes the time and the brokers of a check.
func (r *planner) advance(brokers []brokerState, now time.Time) {
	ran := r.awake()
	if r.last.IsZero() {
		*r = planner{
			Rebalance: r.Rebalance, leader: r.leader, size: r.size, awake: r.awake, last: now, ran: ran,
			inFlight:      map[transport.GroupID]replicaMove{},
			keepsReplicas: map[transport.GroupID]bool{},
			keepsFactor:   map[segment.TopicID]bool{},
		}
	}

	if !slices.EqualFunc(r.brokers, brokers, brokerState.isPresentLike) {
		r.quiet = 0
		clear(r.keepsReplicas)
	}
	if !slices.EqualFunc(r.brokers, brokers, brokerState.isLike) {
		r.idle = idleness{}
	}

	r.quiet += ran - r.ran
	r.last, r.ran, r.brokers = now, ran, brokers
	r.finished = slices.DeleteFunc(r.finished, func(m finishedMove) bool { return now.Sub(m.at) > reportLag })
}

// broker returns the state of a broker. One that is not registered is down.
func (r *planner) broker(node metadata.NodeID) brokerState {
	for _, b := range r.brokers {
		if b.node == node {
			return b
		}
	}
	return brokerState{node: node}
}

// newcomers lists the brokers that are to receive their share, and can take it now.
func (r *planner) newcomers(view *metadata.View) (all []*metadata.Broker) {
	for b := range view.Brokers() {
		state := r.broker(b.Node)
		canTake := state.up && !state.drained && !state.impaired
		if r.Fill && !b.Filled && canTake {
			all = append(all, b)
		}
	}
	return all
}

// forgetEnded forgets the moves that are complete or cannot go on, and reports whether an operator has
// changed one that fills a new broker.
func (r *planner) forgetEnded(view *metadata.View) (shareChanged bool) {
	for group, move := range r.inFlight {
		topic, exists := view.Topic(group.Topic)
		if !exists {
			delete(r.inFlight, group)
			continue
		}

		p := topic.Partitions[group.Partition]
		changed := !slices.Equal(raftutil.NodesOf(p.Replicas), move.Nodes)
		if !changed && !p.IsSettled() && r.canGoOn(group, p) {
			continue
		}

		delete(r.inFlight, group)
		switch {
		case changed && move.cause == newBroker:
			shareChanged = true
		case changed && move.cause == goneBroker:
			r.keepsReplicas[group] = true
		case changed && move.cause == internalGrowth:
			r.keepsFactor[group.Topic] = true
		case !changed && p.IsSettled():
			r.finished = append(r.finished, finishedMove{move, r.last})
		}
	}
	return shareChanged
}

// canGoOn reports whether a partition that moves has a leader, and its new brokers can copy. Any other
// move may last for ever, and must not hold up the rest.
func (r *planner) canGoOn(group transport.GroupID, p metadata.Partition) bool {
	if _, led := r.leaderOf(group); !led {
		return false
	}
	return !slices.ContainsFunc(p.Replicas, func(replica metadata.Replica) bool {
		return p.IsJoining(replica) && !r.broker(replica.Node).canCopy()
	})
}

func (r *planner) leaderOf(group transport.GroupID) (info leaders.Info, led bool) {
	info, known := r.leader(group.Topic, group.Partition)
	return info, known && info.Node != raftutil.NoLeader
}

// listMoving returns all moves that the metadata shows. It tells their cause only for a gone broker.
func (r *planner) listMoving(view *metadata.View) (moving []replicaMove) {
	for topic := range view.Topics() {
		for i, p := range topic.Partitions {
			move, moves := moveOf(topic.ID, int32(i), p)
			if !moves {
				continue
			}

			move.bytes, _ = r.size(move.group())
			if slices.ContainsFunc(move.removing, func(node metadata.NodeID) bool { return r.broker(node).gone }) {
				move.cause = goneBroker
			}
			moving = append(moving, move)
		}
	}
	return moving
}

// followOthers takes over the replacements that an earlier leader has begun. Any other move that is not
// its own may be one of a series that an operator has started, and ends the quiet.
func (r *planner) followOthers(view *metadata.View, moving []replicaMove) {
	for _, move := range moving {
		topic, _ := view.Topic(move.Topic)
		p := topic.Partitions[move.Partition]
		_, isOwn := r.inFlight[move.group()]
		if isOwn || !r.canGoOn(move.group(), p) {
			continue
		}

		if move.cause == goneBroker {
			r.inFlight[move.group()] = move
		} else {
			r.quiet = 0
		}
	}
}
