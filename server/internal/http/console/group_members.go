package console

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/http/gateway"
)

// member is a member of a group of any kind.
type member struct {
	id, client, host string
	assigned         []gateway.TopicPartition
}

func (m *member) assign(topic string, partitions []int32) {
	for _, partition := range partitions {
		m.assigned = append(m.assigned, gateway.TopicPartition{Topic: topic, Partition: partition})
	}
}

func (p *page) members(g *group) (all []member, err error) {
	switch {
	case g.Members == 0:
	case g.Type == "consumer":
		all, err = p.consumerMembers(g.ID)
	case g.IsQueue():
		all, err = p.shareMembers(g.ID)
	default:
		all, err = p.classicMembers(g.ID)
	}
	slices.SortFunc(all, func(a, b member) int { return cmp.Or(cmp.Compare(a.client, b.client), cmp.Compare(a.id, b.id)) })
	return all, err
}

func (p *page) consumerMembers(id string) (all []member, err error) {
	response, err := gateway.AtCoordinator(p.ctx, p.client(), id, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{id}},
		func(r *kmsg.ConsumerGroupDescribeResponse) error {
			return gateway.Check(r.Groups[0].ErrorCode, r.Groups[0].ErrorMessage)
		})
	if err != nil {
		return nil, err
	}
	for _, described := range response.Groups[0].Members {
		m := member{id: described.MemberID, client: described.ClientID, host: described.ClientHost}
		for _, t := range described.Assignment.TopicPartitions {
			m.assign(t.Topic, t.Partitions)
		}
		all = append(all, m)
	}
	return all, nil
}

func (p *page) classicMembers(id string) (all []member, err error) {
	response, err := gateway.AtCoordinator(p.ctx, p.client(), id, &kmsg.DescribeGroupsRequest{Groups: []string{id}},
		func(r *kmsg.DescribeGroupsResponse) error {
			return gateway.Check(r.Groups[0].ErrorCode, r.Groups[0].ErrorMessage)
		})
	if err != nil {
		return nil, err
	}
	const maxAssignment = 256 << 10 // a client has written it, and decoding takes up to forty times its size
	for _, described := range response.Groups[0].Members {
		m := member{id: described.MemberID, client: described.ClientID, host: described.ClientHost}
		var assignment kmsg.ConsumerMemberAssignment
		if response.Groups[0].ProtocolType == "consumer" && len(described.MemberAssignment) <= maxAssignment && assignment.ReadFrom(described.MemberAssignment) == nil {
			for _, t := range assignment.Topics {
				m.assign(t.Topic, t.Partitions)
			}
		}
		all = append(all, m)
	}
	return all, nil
}

func (p *page) shareMembers(id string) (all []member, err error) {
	response, err := gateway.AtCoordinator(p.ctx, p.client(), id, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{id}},
		func(r *kmsg.ShareGroupDescribeResponse) error {
			return gateway.Check(r.Groups[0].ErrorCode, r.Groups[0].ErrorMessage)
		})
	if err != nil {
		return nil, err
	}
	for _, described := range response.Groups[0].Members {
		m := member{id: described.MemberID, client: described.ClientID, host: described.ClientHost}
		for _, t := range described.Assignment.TopicPartitions {
			m.assign(t.Topic, t.Partitions)
		}
		all = append(all, m)
	}
	return all, nil
}
