package access

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// The rules of the APIs of share groups.
var (
	ShareGroupHeartbeat = whole(func(c *Caller, r *kmsg.ShareGroupHeartbeatRequest) *apierror.Error {
		return c.subscribe(r.GroupID, r.SubscribedTopicNames)
	},
		"", Permission{acl.Read, acl.Group}, Permission{acl.Describe, acl.Topic})
	ShareGroupDescribe = newRule(shareGroupDescribe, "The topics are those assigned in the group.",
		Permission{acl.Describe, acl.Group}, Permission{acl.Describe, acl.Topic})
	ShareFetch                = inHandler("", Permission{acl.Read, acl.Group}, Permission{acl.Read, acl.Topic})
	ShareAcknowledge          = ShareFetch
	DescribeShareGroupOffsets = newRule(describeShareGroupOffsets, "A list of all topics is filtered.",
		Permission{acl.Describe, acl.Group}, Permission{acl.Describe, acl.Topic})
	AlterShareGroupOffsets = newRule(alterShareGroupOffsets, "To create an empty queue, as millrace apply does, AlterConfigs on the group is enough.",
		Permission{acl.Read, acl.Group}, Permission{acl.Read, acl.Topic})
	DeleteShareGroupOffsets = newRule(deleteShareGroupOffsets, "", Permission{acl.Delete, acl.Group}, Permission{acl.Read, acl.Topic})
)

// ReadGroup checks Read on a group.
func (c *Caller) ReadGroup(id string) *apierror.Error { return c.need(acl.Read, acl.Group, id) }

func shareGroupDescribe(c *call[kmsg.ShareGroupDescribeRequest, *kmsg.ShareGroupDescribeResponse]) *kmsg.ShareGroupDescribeResponse {
	entry := func(group *string, f *apierror.Error) kmsg.ShareGroupDescribeResponseGroup {
		return kmsg.ShareGroupDescribeResponseGroup{GroupID: *group, ErrorCode: f.Code, ErrorMessage: f.Text(), AuthorizedOperations: math.MinInt32}
	}
	passed, denied := split(c.body.GroupIDs, c.onGroups(acl.Describe), entry)
	c.body.GroupIDs = passed
	resp := c.serve()
	hidden := func(t kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition) bool {
		return c.DescribeTopic(t.Topic) != nil
	}
	for i, g := range resp.Groups {
		if slices.ContainsFunc(g.Members, func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
			return slices.ContainsFunc(m.Assignment.TopicPartitions, hidden)
		}) {
			resp.Groups[i] = entry(&g.GroupID, c.hiddenAssignment())
		}
	}
	resp.Groups = append(denied, resp.Groups...)
	return resp
}

func describeShareGroupOffsets(c *call[kmsg.DescribeShareGroupOffsetsRequest, *kmsg.DescribeShareGroupOffsetsResponse]) *kmsg.DescribeShareGroupOffsetsResponse {
	type (
		group     = kmsg.DescribeShareGroupOffsetsRequestGroup
		asked     = kmsg.DescribeShareGroupOffsetsRequestGroupTopic
		topic     = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
		partition = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
	)
	passed, denied := split(c.body.Groups, func(g *group) *apierror.Error { return c.need(acl.Describe, acl.Group, g.GroupID) },
		func(g *group, f *apierror.Error) kmsg.DescribeShareGroupOffsetsResponseGroup {
			return kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID, ErrorCode: f.Code, ErrorMessage: f.Text()}
		})
	var messages Messages
	deniedTopics := map[string][]topic{}
	for i, g := range passed {
		passed[i].Topics, deniedTopics[g.GroupID] = split(g.Topics, func(t *asked) *apierror.Error { return messages.Limit(c.DescribeTopic(t.Topic)) },
			func(t *asked, f *apierror.Error) topic {
				message := firstOnly(f)
				return topic{Topic: t.Topic, Partitions: each(t.Partitions, func(number *int32) partition {
					return partition{Partition: *number, StartOffset: -1, Lag: -1, ErrorCode: f.Code, ErrorMessage: message()}
				})}
			})
	}
	c.body.Groups = passed
	resp := c.serve()
	for i, g := range resp.Groups {
		resp.Groups[i].Topics = append(slices.DeleteFunc(g.Topics, func(t topic) bool { return !c.Sees(t.Topic) }), deniedTopics[g.GroupID]...)
	}
	resp.Groups = append(resp.Groups, denied...)
	return resp
}

func alterShareGroupOffsets(c *call[kmsg.AlterShareGroupOffsetsRequest, *kmsg.AlterShareGroupOffsetsResponse]) *kmsg.AlterShareGroupOffsetsResponse {
	// Such a request reads and moves nothing, so whoever deploys queues needs no right to their records.
	onlyCreates := len(c.body.Topics) == 0 && tags.Has(&c.body.UnknownTags, tags.OwnQueue)
	needed := acl.Read
	if onlyCreates && c.may(acl.AlterConfigs, acl.Group, c.body.GroupID) {
		needed = acl.AlterConfigs
	}

	if f := c.need(needed, acl.Group, c.body.GroupID); f != nil {
		return &kmsg.AlterShareGroupOffsetsResponse{ErrorCode: f.Code, ErrorMessage: f.Text()}
	}
	passed, denied := split(c.body.Topics, func(t *kmsg.AlterShareGroupOffsetsRequestTopic) *apierror.Error {
		return c.need(acl.Read, acl.Topic, t.Topic)
	},
		func(t *kmsg.AlterShareGroupOffsetsRequestTopic, f *apierror.Error) kmsg.AlterShareGroupOffsetsResponseTopic {
			message := firstOnly(f)
			return kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic, Partitions: each(t.Partitions,
				func(p *kmsg.AlterShareGroupOffsetsRequestTopicPartition) kmsg.AlterShareGroupOffsetsResponseTopicPartition {
					return kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: f.Code, ErrorMessage: message()}
				})}
		})
	resp := c.blank
	if c.body.Topics = passed; len(passed) > 0 || len(denied) == 0 { // a denied request must not create the group
		resp = c.serve()
	}
	if resp.ErrorCode == 0 {
		resp.Topics = append(resp.Topics, denied...)
	}
	return resp
}

func deleteShareGroupOffsets(c *call[kmsg.DeleteShareGroupOffsetsRequest, *kmsg.DeleteShareGroupOffsetsResponse]) *kmsg.DeleteShareGroupOffsetsResponse {
	if f := c.need(acl.Delete, acl.Group, c.body.GroupID); f != nil {
		return &kmsg.DeleteShareGroupOffsetsResponse{ErrorCode: f.Code, ErrorMessage: f.Text()}
	}
	passed, denied := split(c.body.Topics, func(t *kmsg.DeleteShareGroupOffsetsRequestTopic) *apierror.Error {
		return c.need(acl.Read, acl.Topic, t.Topic)
	},
		func(t *kmsg.DeleteShareGroupOffsetsRequestTopic, f *apierror.Error) kmsg.DeleteShareGroupOffsetsResponseTopic {
			return kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic, ErrorCode: f.Code, ErrorMessage: f.Text()}
		})
	resp := c.blank
	if c.body.Topics = passed; len(passed) > 0 || len(denied) == 0 {
		resp = c.serve()
	}
	if resp.ErrorCode == 0 {
		resp.Topics = append(resp.Topics, denied...)
	}
	return resp
}
