package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// The rules of the APIs about committed offsets.
var (
	OffsetCommit = newRule(offsetCommit, "", Permission{acl.Read, acl.Group}, Permission{acl.Read, acl.Topic})
	OffsetFetch  = newRule(offsetFetch, "The list of all offsets is filtered.", Permission{acl.Describe, acl.Group}, Permission{acl.Describe, acl.Topic})
	OffsetDelete = newRule(offsetDelete, "", Permission{acl.Delete, acl.Group}, Permission{acl.Read, acl.Topic})
)

func offsetCommit(c *call[kmsg.OffsetCommitRequest, *kmsg.OffsetCommitResponse]) *kmsg.OffsetCommitResponse {
	entry := func(t *kmsg.OffsetCommitRequestTopic, f *apierror.Error) kmsg.OffsetCommitResponseTopic {
		return kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: each(t.Partitions,
			func(p *kmsg.OffsetCommitRequestTopicPartition) kmsg.OffsetCommitResponseTopicPartition {
				return kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: f.Code}
			})}
	}
	if f := c.need(acl.Read, acl.Group, c.body.Group); f != nil {
		c.blank.Topics = rejectAll(c.body.Topics, f, entry)
		return c.blank
	}
	passed, denied := split(c.body.Topics, func(t *kmsg.OffsetCommitRequestTopic) *apierror.Error { return c.topic(acl.Read, t.Topic, t.TopicID) }, entry)
	c.body.Topics = passed
	resp := c.serve()
	resp.Topics = append(denied, resp.Topics...)
	return resp
}

func offsetFetch(c *call[kmsg.OffsetFetchRequest, *kmsg.OffsetFetchResponse]) *kmsg.OffsetFetchResponse {
	if c.body.Version < 8 {
		return offsetFetchOfOne(c)
	}
	// The handler responds to each group in the order of the request.
	var deniedGroups []kmsg.OffsetFetchResponseGroup
	var deniedTopics [][]kmsg.OffsetFetchResponseGroupTopic
	c.body.Groups, deniedGroups = split(c.body.Groups,
		func(g *kmsg.OffsetFetchRequestGroup) *apierror.Error { return c.need(acl.Describe, acl.Group, g.Group) },
		func(g *kmsg.OffsetFetchRequestGroup, f *apierror.Error) kmsg.OffsetFetchResponseGroup {
			return kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: f.Code}
		})
	for i := range c.body.Groups {
		passed, denied := split(c.body.Groups[i].Topics,
			func(t *kmsg.OffsetFetchRequestGroupTopic) *apierror.Error {
				return c.topic(acl.Describe, t.Topic, t.TopicID)
			},
			func(t *kmsg.OffsetFetchRequestGroupTopic, f *apierror.Error) kmsg.OffsetFetchResponseGroupTopic {
				return kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: each(t.Partitions,
					func(number *int32) kmsg.OffsetFetchResponseGroupTopicPartition {
						return kmsg.OffsetFetchResponseGroupTopicPartition(noOffset(*number, f))
					})}
			})
		c.body.Groups[i].Topics, deniedTopics = passed, append(deniedTopics, denied)
	}
	resp := c.serve()
	for i := range resp.Groups {
		if g := &resp.Groups[i]; c.body.Groups[i].Topics == nil {
			g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool { return !c.Sees(t.Topic) })
		} else if g.ErrorCode == 0 {
			g.Topics = append(g.Topics, deniedTopics[i]...)
		}
	}
	resp.Groups = append(resp.Groups, deniedGroups...)
	return resp
}

// offsetFetchOfOne is offsetFetch for the versions that have one group.
func offsetFetchOfOne(c *call[kmsg.OffsetFetchRequest, *kmsg.OffsetFetchResponse]) *kmsg.OffsetFetchResponse {
	entry := func(t *kmsg.OffsetFetchRequestTopic, f *apierror.Error) kmsg.OffsetFetchResponseTopic {
		return kmsg.OffsetFetchResponseTopic{Topic: t.Topic, Partitions: each(t.Partitions,
			func(number *int32) kmsg.OffsetFetchResponseTopicPartition { return noOffset(*number, f) })}
	}
	if f := c.need(acl.Describe, acl.Group, c.body.Group); f != nil {
		if c.blank.ErrorCode = f.Code; c.body.Version < 2 { // it has no field for the group's error
			c.blank.Topics = rejectAll(c.body.Topics, f, entry)
		}
		return c.blank
	}
	passed, denied := split(c.body.Topics, func(t *kmsg.OffsetFetchRequestTopic) *apierror.Error { return c.DescribeTopic(t.Topic) }, entry)
	c.body.Topics = passed
	resp := c.serve()
	if passed == nil {
		resp.Topics = slices.DeleteFunc(resp.Topics, func(t kmsg.OffsetFetchResponseTopic) bool { return !c.Sees(t.Topic) })
	} else if resp.ErrorCode == 0 || c.body.Version < 2 {
		resp.Topics = append(resp.Topics, denied...)
	}
	return resp
}

func noOffset(number int32, f *apierror.Error) kmsg.OffsetFetchResponseTopicPartition {
	return kmsg.OffsetFetchResponseTopicPartition{Partition: number, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: f.Code}
}

func offsetDelete(c *call[kmsg.OffsetDeleteRequest, *kmsg.OffsetDeleteResponse]) *kmsg.OffsetDeleteResponse {
	if f := c.need(acl.Delete, acl.Group, c.body.Group); f != nil {
		c.blank.ErrorCode = f.Code
		return c.blank
	}
	passed, denied := split(c.body.Topics,
		func(t *kmsg.OffsetDeleteRequestTopic) *apierror.Error { return c.need(acl.Read, acl.Topic, t.Topic) },
		func(t *kmsg.OffsetDeleteRequestTopic, f *apierror.Error) kmsg.OffsetDeleteResponseTopic {
			return kmsg.OffsetDeleteResponseTopic{Topic: t.Topic, Partitions: each(t.Partitions,
				func(p *kmsg.OffsetDeleteRequestTopicPartition) kmsg.OffsetDeleteResponseTopicPartition {
					return kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: f.Code}
				})}
		})
	c.body.Topics = passed
	resp := c.serve()
	if resp.ErrorCode == 0 {
		resp.Topics = append(denied, resp.Topics...)
	}
	return resp
}
