package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/wire"
)

// createPartitions handles CreatePartitions (key 37, KIP-195). Version 2 adds flexible encoding.
//
// Any broker accepts the request. The new partitions appear in Metadata when all of them have
// leaders, and the response is sent then. If the timeout expires first, the error is
// REQUEST_TIMED_OUT, and a retry with the same count continues to wait.
func (h *topicHandlers) createPartitions(ctx context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.CreatePartitionsRequest)
	ctx, cancel := changeContext(ctx, body.TimeoutMillis)
	defer cancel()
	defer context.AfterFunc(h.meta.stopping, cancel)()
	h.meta.recentView(ctx) // the topic may have been created through another broker just now
	var wanted []*kmsg.CreatePartitionsRequestTopic
	var failures []*apierror.Error
	for want, repeated := range wire.Distinct(body.Topics, func(t *kmsg.CreatePartitionsRequestTopic) string { return t.Topic }) {
		failure := errDuplicateTopic
		if !repeated {
			failure = r.mutate(3, func() (int, *apierror.Error) {
				had := partitionsOf(h.meta.View(), want.Topic)
				if failure := h.creator.AddPartitions(ctx, want, body.ValidateOnly); failure != nil || body.ValidateOnly {
					return 0, failure
				}
				return max(int(want.Count)-had, 0), nil
			})
		}
		wanted, failures = append(wanted, want), append(failures, failure)
	}
	resp := kmsg.NewPtrCreatePartitionsResponse()
	for i, failure := range failures {
		entry := kmsg.NewCreatePartitionsResponseTopic()
		entry.Topic = wanted[i].Topic
		if failure == nil && !body.ValidateOnly {
			failure = h.awaitAnnounced(ctx, entry.Topic, int(wanted[i].Count))
		}
		if failure != nil {
			entry.ErrorCode, entry.ErrorMessage = failure.Code, failure.Text()
		}
		resp.Topics = append(resp.Topics, entry)
	}
	return resp, nil
}

// partitionsOf returns how many partitions a topic has, or 0 if there is no such topic.
func partitionsOf(view *metadata.View, name string) int {
	if t, ok := view.TopicNamed(name); ok {
		return len(t.Partitions)
	}
	return 0
}

// awaitAnnounced waits until this broker's Metadata responses list that many partitions.
func (h *topicHandlers) awaitAnnounced(ctx context.Context, name string, count int) *apierror.Error {
	changed := make(chan struct{}, 1)
	defer h.meta.WatchMetadata(changed)()
	for {
		switch t, ok := h.meta.View().TopicNamed(name); {
		case !ok || len(t.Partitions) < count:
			return apierror.New(kerr.UnknownTopicOrPartition, "the topic was deleted meanwhile")
		case t.Announced() >= count:
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return apierror.New(kerr.RequestTimedOut, "the partitions were added; clients hear of them when all have leaders")
		}
	}
}
