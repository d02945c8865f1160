package balancer

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// cause is why replicas move, the most urgent first.
type cause int

const (
	unknownCause cause = iota // another leader or an operator has started the move
	goneBroker
	internalGrowth
	defaultGrowth
	sharedRack
	crowdedVolume
	newBroker
)

// isUrgent reports whether such moves wait neither for a quiet cluster nor for the other moves.
func (c cause) isUrgent() bool { return c == goneBroker || c == internalGrowth }

// replicaMove is a reassignment. Assigned is its target.
type replicaMove struct {
	metadata.Assigned
	cause            cause
	gone             metadata.NodeID   // for the cause goneBroker
	adding, removing []metadata.NodeID // both empty if only the preferred leader changes
	bytes            int64             // how much each new replica copies
}

// moveOf returns the move that a partition is making, if any.
func moveOf(topic segment.TopicID, number int32, p metadata.Partition) (move replicaMove, moves bool) {
	if p.IsSettled() {
		return move, false
	}

	move.Assigned = metadata.Assigned{Topic: topic, Partition: number, Nodes: raftutil.NodesOf(p.Replicas)}
	move.adding, move.removing = p.Moves()
	return move, len(move.adding)+len(move.removing) > 0
}

func (m replicaMove) group() transport.GroupID { return groupOf(m.Assigned) }

func groupOf(a metadata.Assigned) transport.GroupID {
	return transport.GroupID{Topic: a.Topic, Partition: a.Partition}
}

// subject returns the broker for whose sake the replicas move.
func (m replicaMove) subject() metadata.NodeID {
	switch {
	case m.cause == goneBroker:
		return m.gone
	case m.cause == crowdedVolume:
		return m.removing[0]
	case len(m.adding) > 0:
		return m.adding[0]
	}
	return m.Nodes[0]
}

// why returns the cause in words.
func (m replicaMove) why() string {
	switch m.cause {
	case goneBroker:
		return fmt.Sprintf("broker %d is gone", m.subject())
	case internalGrowth, defaultGrowth:
		return "there are brokers for more replicas"
	case sharedRack:
		return "its replicas share a rack"
	case crowdedVolume:
		return fmt.Sprintf("the volume of broker %d is nearly full", m.subject())
	default:
		return fmt.Sprintf("broker %d lacks its share", m.subject())
	}
}

// without returns the nodes that are not among the others.
func without(nodes, others []metadata.NodeID) []metadata.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(n metadata.NodeID) bool { return slices.Contains(others, n) })
}
