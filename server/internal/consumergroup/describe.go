package consumergroup

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/wire"
)

// The states of a group, as ConsumerGroupDescribe and ListGroups name them.
const (
	Empty       = "Empty"       // no members; may have committed offsets
	Assigning   = "Assigning"   // the target is older than the group epoch
	Reconciling = "Reconciling" // some members have not reached the target
	Stable      = "Stable"
)

// State returns the state of the group.
func (g *Group) State() string {
	if len(g.members) == 0 {
		return Empty
	}
	if g.epoch > g.targetEpoch {
		return Assigning
	}
	for _, m := range g.members {
		if !g.reconciled(m) {
			return Reconciling
		}
	}
	return Stable
}

// The values of MemberType in ConsumerGroupDescribe (KIP-1099).
const (
	classicMemberType  = 0
	consumerMemberType = 1
)

// Describe fills in the group's part of a ConsumerGroupDescribe response. The caller must not
// change the members' lists of topics. As in Kafka, a member's assignment includes the partitions that
// it has yet to give up, since it may still consume them.
func (g *Group) Describe(out *kmsg.ConsumerGroupDescribeResponseGroup) {
	out.State, out.Epoch, out.AssignmentEpoch, out.AssignorName = g.State(), g.epoch, g.targetEpoch, g.assignorName()
	topics := g.cfg.Topics()
	for _, m := range g.ordered() {
		d := kmsg.ConsumerGroupDescribeResponseGroupMember{
			MemberID: m.id, InstanceID: wire.Nullable(m.instance), RackID: wire.Nullable(m.rack), MemberEpoch: m.epoch,
			ClientID: m.client.ID, ClientHost: m.client.Host, MemberType: consumerMemberType,
			SubscribedTopics: m.subscription.names, SubscribedTopicRegex: new(m.subscription.pattern.text),
			Assignment:       describeSet(newSet(slices.Concat(m.assigned, m.revoked)), topics),
			TargetAssignment: describeSet(m.target, topics),
		}
		if m.classic != nil {
			d.MemberType = classicMemberType
		}
		out.Members = append(out.Members, d)
	}
}

// describeSet leaves out deleted topics, which have no name.
func describeSet(s partitionSet, topics Topics) (a kmsg.Assignment) {
	for id, numbers := range s.topics() {
		if t, exists := topics.WithID(id); exists {
			a.TopicPartitions = append(a.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: id, Topic: t.Name, Partitions: numbers})
		}
	}
	return a
}
