package groups

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetDelete, key 47, version 0 (KIP-496): removes committed offsets of topics that no member of
// the group subscribes to.

func (c *Coordinator) offsetDelete(ctx context.Context, r *kmsg.OffsetDeleteRequest) kmsg.Response {
	reply := make(chan error, 1)
	resp := c.beginOffsetDelete(r, reply)
	if resp.ErrorCode != codeNone {
		return resp
	}
	code := codeNotAvailable
	select {
	case err := <-reply:
		code = writeCode(err, codeUnknownServer)
	case <-ctx.Done():
	}
	if code != codeNone {
		resp.ErrorCode, resp.Topics = code, nil
	}
	return resp
}

// beginOffsetDelete returns a response with an error, or one that is valid once reply delivers nil.
func (c *Coordinator) beginOffsetDelete(r *kmsg.OffsetDeleteRequest, reply chan<- error) *kmsg.OffsetDeleteResponse {
	resp := r.ResponseKind().(*kmsg.OffsetDeleteResponse)
	if !validGroup(r.Group) {
		resp.ErrorCode = codeInvalidGroup
		return resp
	}
	s, code := c.runtime.Lock(r.Group)
	if code != codeNone {
		resp.ErrorCode = code
		return resp
	}
	defer s.Unlock()
	g := s.group(r.Group, false)
	switch {
	case g == nil || g.share != nil:
		resp.ErrorCode = codeGroupNotFound
		return resp
	case g.deleting:
		resp.ErrorCode = codeNotAvailable
		return resp
	case !g.empty() && g.protocolType != consumerType:
		resp.ErrorCode = codeNonEmptyGroup
		return resp
	}
	var targets []topicPartition
	subscribed, known := g.subscribed()
	for i := range r.Topics {
		out := kmsg.OffsetDeleteResponseTopic{Topic: r.Topics[i].Topic}
		for _, p := range r.Topics[i].Partitions {
			target := topicPartition{out.Topic, p.Partition}
			code, exists := g.deletable(target, !g.empty() && (!known || subscribed[target.topic]))
			if exists && code == codeNone {
				targets = append(targets, target)
			}
			out.Partitions = append(out.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
		// Kafka leaves out a known topic without partitions.
		if _, ok := c.cfg.Topics(out.Topic); !ok || len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
	if len(targets) == 0 {
		reply <- nil
		return resp
	}
	slices.SortFunc(targets, compareTargets)
	g.tombstone(slices.Compact(targets), false, func(err error) { reply <- err })
	return resp
}

// deletable returns the error code for deleting a committed offset, and whether the offset exists.
func (g *group) deletable(target topicPartition, subscribed bool) (code int16, exists bool) {
	exists = g.hasOffset(target)
	t, ok := g.s.c.cfg.Topics(target.topic)
	switch {
	case !exists && (!ok || target.partition < 0 || target.partition >= t.Partitions):
		return codeUnknownTopic, false
	case subscribed:
		return codeGroupSubscribed, exists
	}
	return codeNone, exists
}
