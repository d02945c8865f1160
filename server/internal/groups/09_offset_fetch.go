package groups

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/wire"
)

// OffsetFetch, key 9.
//
// Version notes:
//   - v0 is served as v1; Kafka read it from ZooKeeper
//   - v2 adds an error for the group, and null topics for "all"
//   - v5 adds the leader epoch
//   - v7 adds RequireStable (KIP-447)
//   - v8 asks for several groups
//   - v9 adds member id and epoch of KIP-848 groups, which classic groups ignore
//   - v10 names topics by id (KIP-848)

func (c *Coordinator) offsetFetch(ctx context.Context, r *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.OffsetFetchResponse)
	var repeated repeats
	if r.Version >= 8 {
		resp.Groups = c.fetchGroups(ctx, r, &repeated)
		return resp
	}
	asked := kmsg.OffsetFetchRequestGroup{Group: r.Group}
	if r.Topics != nil || r.Version < 2 {
		asked.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(r.Topics))
	}
	for _, t := range r.Topics {
		asked.Topics = append(asked.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	got := c.fetchGroup(ctx, r, &asked, &repeated, false)
	resp.ErrorCode = got.ErrorCode
	if r.Version < 2 && got.ErrorCode != codeNone {
		// These versions have no field for the group's error, so every partition carries it.
		got.Topics = fetchTopics(asked.Topics, &repeated, func(_ *kmsg.OffsetFetchRequestGroupTopic, p *kmsg.OffsetFetchResponseGroupTopicPartition) {
			p.ErrorCode = got.ErrorCode
		})
	}
	for _, t := range got.Topics {
		out := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.OffsetFetchResponseTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata, ErrorCode: p.ErrorCode,
			})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// fetchGroups responds for each group of a request. A group that is named again gets
// INVALID_REQUEST once the response has repeated too much.
func (c *Coordinator) fetchGroups(ctx context.Context, r *kmsg.OffsetFetchRequest, repeated *repeats) []kmsg.OffsetFetchResponseGroup {
	groups := make([]kmsg.OffsetFetchResponseGroup, len(r.Groups))
	seen, exhausted := map[string]bool{}, false
	for i := range r.Groups {
		asked := &r.Groups[i]
		again := seen[asked.Group]
		seen[asked.Group] = true
		if !again || !exhausted {
			groups[i] = c.fetchGroup(ctx, r, asked, repeated, false)
		}
		if again && (exhausted || !repeated.allow(fetchedSize(&groups[i]))) {
			groups[i] = kmsg.OffsetFetchResponseGroup{Group: asked.Group, ErrorCode: codeInvalidRequest}
			exhausted = true
		}
	}
	return groups
}

// fetchedSize is what a group's part of the response counts as in repeats. The minimum is high
// because each part costs a confirmation of the leadership.
func fetchedSize(g *kmsg.OffsetFetchResponseGroup) int {
	n := entryBytes + len(g.Group)
	for _, t := range g.Topics {
		n += entryBytes + len(t.Topic)
		for _, p := range t.Partitions {
			n += entryBytes + len(wire.Text(p.Metadata))
		}
	}
	return max(n, repeatBytes/256)
}

// fetchTopics lays out "no committed offset" for every partition asked for, and lets fill improve
// it. It leaves out a partition that is named again once the response has repeated too much.
func fetchTopics(asked []kmsg.OffsetFetchRequestGroupTopic, repeated *repeats, fill func(*kmsg.OffsetFetchRequestGroupTopic, *kmsg.OffsetFetchResponseGroupTopicPartition)) []kmsg.OffsetFetchResponseGroupTopic {
	topics := make([]kmsg.OffsetFetchResponseGroupTopic, 0, len(asked))
	type place struct {
		topicPartition
		id [16]byte
	}
	sizes := map[place]int{}
	for _, t := range asked {
		out := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, partition := range t.Partitions {
			at := place{topicPartition{t.Topic, partition}, t.TopicID}
			if size, again := sizes[at]; again && !repeated.allow(size) {
				continue
			}
			none := ""
			p := kmsg.OffsetFetchResponseGroupTopicPartition{Partition: partition, Offset: -1, LeaderEpoch: -1, Metadata: &none}
			fill(&t, &p)
			sizes[at] = entryBytes + len(wire.Text(p.Metadata))
			out.Partitions = append(out.Partitions, p)
		}
		topics = append(topics, out)
	}
	return topics
}

// fetchGroup returns one group's durable offsets, or an error. It returns -1 only if the shard is
// loaded and its log has no offset for the partition, or has -1 itself.
func (c *Coordinator) fetchGroup(ctx context.Context, r *kmsg.OffsetFetchRequest, asked *kmsg.OffsetFetchRequestGroup, repeated *repeats, caughtUp bool) kmsg.OffsetFetchResponseGroup {
	resp := kmsg.OffsetFetchResponseGroup{Group: asked.Group, Topics: []kmsg.OffsetFetchResponseGroupTopic{}}
	if len(asked.Group) > maxGroupID {
		resp.ErrorCode = codeInvalidGroup
		return resp
	}
	s, code := c.runtime.Lock(asked.Group)
	if code != codeNone {
		resp.ErrorCode = code
		return resp
	}
	g := s.group(asked.Group, false)
	if g == nil {
		g = newGroup(s, asked.Group) // not stored: it has no offsets
	}
	if resp.ErrorCode = g.checkFetcher(r.Version, asked.MemberID, asked.MemberEpoch); resp.ErrorCode != codeNone {
		s.Unlock()
		return resp
	}
	topics, byID := asked.Topics, r.Version >= topicIDVersion
	omitted := false
	if topics == nil {
		topics, omitted = g.allTopics(byID)
	}
	behind := omitted && !caughtUp
	resp.Topics = fetchTopics(topics, repeated, func(t *kmsg.OffsetFetchRequestGroupTopic, p *kmsg.OffsetFetchResponseGroupTopicPartition) {
		if byID {
			behind = g.fetchByID(t.TopicID, r.RequireStable, caughtUp, p) || behind
		} else {
			g.fetch(topicPartition{t.Topic, p.Partition}, r.RequireStable, p)
		}
	})
	s.Unlock()
	if behind && c.cfg.CatchUp(ctx) == nil {
		return c.fetchGroup(ctx, r, asked, repeated, true)
	}
	if behind && omitted { // the topic would seem to have no offsets
		resp.Topics, resp.ErrorCode = resp.Topics[:0], codeNotCoordinator
		return resp
	}
	if err := c.cfg.Confirm(ctx, s.Partition(), s.Term()); err != nil {
		resp.Topics, resp.ErrorCode = resp.Topics[:0], codeNotCoordinator
	}
	return resp
}

// allTopics builds a request for all the group's offsets. With byID it leaves out topics that this
// broker's metadata lacks, which have no id.
func (g *group) allTopics(byID bool) (topics []kmsg.OffsetFetchRequestGroupTopic, omitted bool) {
	for _, target := range g.targets() {
		if n := len(topics); n == 0 || topics[n-1].Topic != target.topic {
			t, exists := g.s.c.cfg.Topics(target.topic)
			if byID && !exists {
				omitted = true
				continue
			}
			topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: target.topic, TopicID: t.ID})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, target.partition)
	}
	return topics, omitted
}

// fetchByID is fetch for a topic id. It reports whether this broker's metadata may be stale (see
// ahead); until that has caught up, the topic counts as deleted.
func (g *group) fetchByID(id [16]byte, stable, caughtUp bool, out *kmsg.OffsetFetchResponseGroupTopicPartition) (behind bool) {
	t, ok := g.s.c.cfg.TopicsByID(id)
	switch target := (topicPartition{t.Name, out.Partition}); {
	case !ok:
		out.ErrorCode = codeUnknownTopicID
	case !g.ahead(target, t.Created):
		g.fetch(target, stable, out)
	case !caughtUp:
		out.ErrorCode, behind = codeUnknownTopicID, true
	case stable && g.unstable(target):
		out.ErrorCode = codeUnstableOffset
	}
	return behind
}

// fetch fills in one partition's committed offset.
func (g *group) fetch(target topicPartition, stable bool, out *kmsg.OffsetFetchResponseGroupTopicPartition) {
	p, ok := g.offsets[target]
	switch {
	case stable && g.unstable(target):
		out.ErrorCode = codeUnstableOffset
	case !ok || g.replaced(target, p):
	case p.corrupt:
		g.s.warn(g.id, "the record of a committed offset cannot be read: commit the offset again, "+
			"or delete it", "offset_of", fmt.Sprintf("%s/%d", target.topic, target.partition))
		out.ErrorCode = codeUnknownServer
	default:
		out.Offset, out.LeaderEpoch, out.Metadata = int64(p.offset), p.epoch, &p.metadata
	}
}
