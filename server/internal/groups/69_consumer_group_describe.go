package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/wire"
)

// ConsumerGroupDescribe, key 69 (KIP-848). A classic group gets GROUP_ID_NOT_FOUND, on which clients
// ask again with DescribeGroups.
//
// Version notes:
//   - v1 adds the protocol that each member uses (KIP-1099)

func (c *Coordinator) describeConsumerGroups(r *kmsg.ConsumerGroupDescribeRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	resp.Groups = describeEach(r.Groups, c.describeConsumerGroup, consumerGroupSize)
	return resp
}

// consumerGroupSize is what a group's part of the response counts as in repeats.
func consumerGroupSize(g *kmsg.ConsumerGroupDescribeResponseGroup) int {
	n := entryBytes + len(g.Group) + len(wire.Text(g.ErrorMessage))
	for _, m := range g.Members {
		n += entryBytes + len(m.MemberID) + len(wire.Text(m.InstanceID)) + len(wire.Text(m.RackID)) + len(m.ClientID) + len(m.ClientHost)
		n += len(wire.Text(m.SubscribedTopicRegex))
		for _, name := range m.SubscribedTopics {
			n += 1 + len(name)
		}
		for _, a := range []kmsg.Assignment{m.Assignment, m.TargetAssignment} {
			for _, t := range a.TopicPartitions {
				n += entryBytes + len(t.Topic) + 4*len(t.Partitions)
			}
		}
	}
	return n
}

func (c *Coordinator) describeConsumerGroup(id string) kmsg.ConsumerGroupDescribeResponseGroup {
	out := kmsg.NewConsumerGroupDescribeResponseGroup()
	out.Group = id
	if !validGroup(id) {
		out.ErrorCode, out.ErrorMessage = codeInvalidGroup, wire.Nullable("a group id has 1 to 32767 bytes")
		return out
	}
	s, code := c.runtime.Lock(id)
	if code != codeNone {
		out.ErrorCode = code
		return out
	}
	defer s.Unlock()
	g := s.group(id, false)
	if g == nil || g.consumer == nil {
		failure := errNoGroup(id, g, consumerType)
		out.ErrorCode, out.ErrorMessage = failure.Code, failure.Text()
		return out
	}
	g.consumer.Describe(&out)
	return out
}
