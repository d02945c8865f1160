package api

import (
	"context"
	"fmt"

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
				if failure := h.addPartitions(ctx, want, body.ValidateOnly); failure != nil || body.ValidateOnly {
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

// addPartitions adds the new partitions of one topic to the metadata, or only validates them.
func (h *topicHandlers) addPartitions(ctx context.Context, want *kmsg.CreatePartitionsRequestTopic, validate bool) *apierror.Error {
	for try := 1; ; try++ {
		view := h.meta.View()
		t, ok := view.TopicNamed(want.Topic)
		if !ok {
			return apierror.New(kerr.UnknownTopicOrPartition, unknownTopicText)
		}
		if t.Unannounced > 0 && int(want.Count) == len(t.Partitions) {
			return nil
		}
		cmd, failure := h.planAddition(view, t, want)
		if failure != nil {
			return failure
		}
		release, failure := h.creator.reserve(t.ID, len(t.Partitions), cmd.Partitions)
		if failure != nil {
			return failure
		}
		var err error
		if !validate {
			_, err = h.meta.Change(ctx, cmd)
		}
		release()
		if err == nil {
			return nil
		}
		if try == createTries || !outdated(err) {
			return apierror.FromChange(err)
		}
		h.meta.recentView(ctx) // the rejection may arrive before the change that caused it
	}
}

// planAddition validates new partitions and places their replicas. They get the target replication
// factor of partition 0, even while that partition is being reassigned.
func (h *topicHandlers) planAddition(view *metadata.View, t *metadata.Topic, want *kmsg.CreatePartitionsRequestTopic) (*metadata.AddPartitions, *apierror.Error) {
	has, factor := int32(len(t.Partitions)), replicasOf(t.Partitions)
	switch {
	case want.Count == has:
		return nil, apierror.New(kerr.InvalidPartitions, fmt.Sprintf("Topic already has %d partition(s); their number can only be raised", has))
	case want.Count < has:
		return nil, apierror.New(kerr.InvalidPartitions, fmt.Sprintf("Topic currently has %d partition(s); %d would not be an increase", has, want.Count))
	case want.Count > maxPartitions:
		return nil, apierror.New(kerr.InvalidPartitions, fmt.Sprintf("%d partitions; at most %d are possible", want.Count, maxPartitions))
	case len(want.Assignment) > 0 && len(want.Assignment) != int(want.Count-has):
		return nil, apierror.New(kerr.InvalidReplicaAssignment, fmt.Sprintf("%d partitions are new, and the assignment is for %d", want.Count-has, len(want.Assignment)))
	}
	spec := &topicSpec{partitions: want.Count - has, factor: int16(factor)}
	for _, a := range want.Assignment {
		if len(a.Replicas) != factor {
			return nil, apierror.New(kerr.InvalidReplicaAssignment, fmt.Sprintf("the partitions of topic %s have %d replicas, not %d", t.Name, factor, len(a.Replicas)))
		}
		nodes := make([]metadata.NodeID, factor)
		for i, id := range a.Replicas {
			nodes[i] = metadata.NodeID(id)
		}
		spec.assignment = append(spec.assignment, nodes)
	}
	partitions, failure := h.creator.newPartitions(view, spec)
	if failure != nil {
		return nil, failure
	}
	cmd := &metadata.AddPartitions{Topic: t.ID, First: has, Partitions: partitions}
	if err := view.Try(cmd); err != nil {
		return nil, apierror.FromChange(err)
	}
	return cmd, h.canElect(cmd)
}

// canElect rejects partitions that could not elect a leader: they cannot be removed again, and the
// producers of a healthy topic would wait for them.
func (h *topicHandlers) canElect(cmd *metadata.AddPartitions) *apierror.Error {
	for i, p := range cmd.Partitions {
		var down []metadata.NodeID
		for _, r := range p.Replicas {
			if !h.router.Alive(r.Node) {
				down = append(down, r.Node)
			}
		}
		if 2*len(down) >= len(p.Replicas) {
			return apierror.New(kerr.InvalidReplicaAssignment, fmt.Sprintf("partition %d could elect no leader while the brokers %v are down", int(cmd.First)+i, down))
		}
	}
	return nil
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
