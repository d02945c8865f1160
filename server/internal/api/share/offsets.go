package share

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
)

type (
	describedTopic     = kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	describedPartition = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition
)

// DescribeOffsets serves DescribeShareGroupOffsets. As in Kafka, an unknown group has no offsets, and no
// error. A group is described once, however often it is named.
func (h *Handler) DescribeOffsets(ctx context.Context, r *kmsg.DescribeShareGroupOffsetsRequest) kmsg.Response {
	var ids []string
	asked, byGroup := map[string][]kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}, map[string][]Standing{}
	for _, g := range r.Groups {
		if _, again := asked[g.GroupID]; !again {
			ids, asked[g.GroupID] = append(ids, g.GroupID), g.Topics
		}
	}
	standings, failures := h.Standings(ctx, ids)
	for _, s := range standings {
		byGroup[s.Group] = append(byGroup[s.Group], s)
	}
	resp, tagged := kmsg.NewPtrDescribeShareGroupOffsetsResponse(), tags.Has(&r.UnknownTags, tags.Queue)
	for _, id := range ids {
		out := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: id}
		if failure := failures[id]; failure != nil && failure.Code != kerr.GroupIDNotFound.Code {
			out.ErrorCode, out.ErrorMessage = fields(failure)
		} else if out.Topics = describeAll(byGroup[id], tagged); asked[id] != nil {
			out.Topics = selectAsked(h.deps.Router.View(), out.Topics, asked[id])
		}
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}

func describeAll(standings []Standing, tagged bool) (topics []describedTopic) {
	for _, s := range standings {
		if n := len(topics); n == 0 || topics[n-1].TopicID != s.Topic.ID {
			topics = append(topics, describedTopic{Topic: s.Topic.Name, TopicID: s.Topic.ID})
		}
		p := describedPartition{Partition: s.Partition, StartOffset: s.Start, LeaderEpoch: int32(s.snapshot.Writer.Term), Lag: -1}
		if s.Corrupt {
			p.StartOffset, p.ErrorCode, p.ErrorMessage = -1, kerr.KafkaStorageError.Code, new(sharestate.ErrCorrupt.Error())
		}
		if s.Current {
			if p.Lag = s.Lag(); tagged {
				figures, _ := json.Marshal(s.QueueFigures) // no field can fail
				p.UnknownTags.Set(tags.Queue, figures)
			}
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, p)
	}
	return topics
}

// selectAsked returns the partitions that a request names, each once, with the offset -1 where all has none.
func selectAsked(view *metadata.View, all []describedTopic, asked []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) (topics []describedTopic) {
	known, seen := map[sharegroup.Partition]describedPartition{}, map[sharegroup.Partition]bool{}
	for _, t := range all {
		for _, p := range t.Partitions {
			known[sharegroup.Partition{Topic: t.TopicID, Number: p.Partition}] = p
		}
	}
	for _, t := range asked {
		out := describedTopic{Topic: t.Topic}
		if topic, exists := view.TopicNamed(t.Topic); exists {
			out.TopicID = topic.ID
		}
		for _, number := range t.Partitions {
			id := sharegroup.Partition{Topic: out.TopicID, Number: number}
			if p, found := known[id]; !found {
				out.Partitions = append(out.Partitions, describedPartition{Partition: number, StartOffset: -1, Lag: -1})
			} else if !seen[id] {
				out.Partitions, seen[id] = append(out.Partitions, p), true
			}
		}
		topics = append(topics, out)
	}
	return topics
}

var (
	errNotEmpty = apierror.New(kerr.NonEmptyGroup, "the share group has members; stop its workers first")
	errUnknown  = apierror.New(kerr.UnknownTopicOrPartition, "This server does not host this topic or partition: it does not exist")
)

// AlterOffsets serves AlterShareGroupOffsets. As in Kafka, it creates the group.
func (h *Handler) AlterOffsets(ctx context.Context, r *kmsg.AlterShareGroupOffsetsRequest) kmsg.Response {
	resp, view := kmsg.NewPtrAlterShareGroupOffsetsResponse(), h.deps.RecentView(ctx)
	failure := h.withGroup(ctx, r.GroupID, true, tags.Has(&r.UnknownTags, tags.OwnQueue), func(g *sharegroup.Group) *apierror.Error {
		if g.Len() > 0 {
			return errNotEmpty
		}
		var messages access.Messages
		seen := map[sharegroup.Partition]bool{}
		for _, t := range r.Topics {
			out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic}
			topic, exists := view.TopicNamed(t.Topic)
			if exists {
				out.TopicID = topic.ID
			}
			for _, p := range t.Partitions {
				var failure *apierror.Error
				switch id := (sharegroup.Partition{Topic: out.TopicID, Number: p.Partition}); {
				case !exists || p.Partition < 0 || int(p.Partition) >= topic.Announced():
					failure = errUnknown
				case p.StartOffset < 0 || seen[id]:
					failure = apierror.New(kerr.InvalidRequest, "a partition takes one start offset, of 0 or more")
				default:
					failure, seen[id] = g.Reset(id, sharegroup.OriginOf(topic), p.StartOffset), true
				}
				code, message := fields(messages.Limit(failure))
				out.Partitions = append(out.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: code, ErrorMessage: message})
			}
			resp.Topics = append(resp.Topics, out)
		}
		return nil
	})
	if failure != nil {
		return &kmsg.AlterShareGroupOffsetsResponse{ErrorCode: failure.Code, ErrorMessage: failure.Text()}
	}
	return resp
}

// DeleteOffsets serves DeleteShareGroupOffsets.
func (h *Handler) DeleteOffsets(ctx context.Context, r *kmsg.DeleteShareGroupOffsetsRequest) kmsg.Response {
	resp, view := kmsg.NewPtrDeleteShareGroupOffsetsResponse(), h.deps.RecentView(ctx)
	failure := h.deps.Groups.WithShareGroup(ctx, r.GroupID, false, func(g *sharegroup.Group) *apierror.Error {
		if g.Len() > 0 {
			return errNotEmpty
		}
		seen := map[string]bool{}
		for _, t := range r.Topics {
			if seen[t.Topic] {
				continue
			}
			out := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic}
			if topic, exists := view.TopicNamed(t.Topic); !exists {
				out.ErrorCode, out.ErrorMessage = fields(errUnknown)
			} else if g.DeleteTopic(topic.ID) {
				out.TopicID = topic.ID
			} else {
				out.ErrorCode, out.ErrorMessage = kerr.UnknownTopicOrPartition.Code, new("the group has no offsets for it")
			}
			resp.Topics, seen[t.Topic] = append(resp.Topics, out), true
		}
		return nil
	})
	if failure != nil {
		return &kmsg.DeleteShareGroupOffsetsResponse{ErrorCode: failure.Code, ErrorMessage: failure.Text()}
	}
	return resp
}
