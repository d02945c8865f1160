package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

// DeleteTopics (key 20). Version 5 adds messages, 6 deletion by topic id.
//
// The answer comes when the deletion is decided and the brokers that are up have removed their
// files. One that is down does so when it is back, and one that takes longer than
// removalPatience is not waited for: the topic is deleted all the same.
func handleDeleteTopics(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.DeleteTopicsRequest)
	ctx, cancel := changeContext(ctx, body.TimeoutMillis)
	defer cancel()
	resp := kmsg.NewPtrDeleteTopicsResponse()
	var wanted []kmsg.DeleteTopicsRequestTopic
	for i := range body.TopicNames {
		wanted = append(wanted, kmsg.DeleteTopicsRequestTopic{Topic: &body.TopicNames[i]})
	}
	for _, t := range body.Topics {
		if ref := topicToDelete(&t); ref.name != "" && !ref.id.IsZero() || t.Topic == nil && ref.id.IsZero() {
			resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{Topic: t.Topic, TopicID: t.TopicID,
				ErrorCode: kerr.InvalidRequest.Code, ErrorMessage: new("name a topic either by its name or by its id")})
		} else {
			wanted = append(wanted, t)
		}
	}
	view := n.recentView(ctx) // the topic may have been created through another broker just now
	for want, repeated := range distinct(wanted, topicToDelete) {
		answer := kmsg.NewDeleteTopicsResponseTopic()
		answer.Topic, answer.TopicID = want.Topic, want.TopicID
		failure := errDuplicateTopic
		if !repeated {
			failure = deleteTopic(ctx, n, view, body.Version, &answer)
		}
		if failure != nil {
			answer.ErrorCode, answer.ErrorMessage = failure.code, failure.text()
		}
		resp.Topics = append(resp.Topics, answer)
	}
	n.awaitRemoval(ctx, resp.Topics)
	return resp, nil
}

// removalPatience bounds the wait for the files of deleted topics to go.
const removalPatience = 5 * time.Second

// awaitRemoval waits until no broker that is up has files of the topics that were deleted.
func (n *node) awaitRemoval(ctx context.Context, topics []kmsg.DeleteTopicsResponseTopic) {
	ctx, cancel := context.WithTimeout(ctx, removalPatience)
	defer cancel()
	changed := make(chan struct{}, 1)
	defer n.cluster.WatchMetadata(changed)()
	up := func(node metadata.NodeID) bool { return n.cluster.Alive(node) && !n.cluster.Missed(node) }
	for len(topics) > 0 {
		record, open := n.cluster.View().Deletion(topics[0].TopicID)
		if !open || !slices.ContainsFunc(record.Waiting, up) {
			topics = topics[1:]
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		case <-n.stopping.Done():
			return
		}
	}
}

// topicToDelete is the topic that an entry of the request names.
func topicToDelete(t *kmsg.DeleteTopicsRequestTopic) topicRef {
	if t.Topic == nil {
		return topicRef{id: t.TopicID}
	}
	return topicRef{*t.Topic, t.TopicID}
}

// deleteTopic deletes the topic whose name or id is in answer, and adds the other.
func deleteTopic(ctx context.Context, n *node, view *metadata.View, version int16, answer *kmsg.DeleteTopicsResponseTopic) *failure {
	ref := topicToDelete(&kmsg.DeleteTopicsRequestTopic{Topic: answer.Topic, TopicID: answer.TopicID})
	t, failure := n.topic(view, ref)
	if failure != nil {
		return fail(kerr.TypedErrorForCode(failure.code), unknownTopicText)
	}
	answer.Topic, answer.TopicID = &t.Name, t.ID
	const disabled = "Topic deletion is disabled: delete.topic.enable is false on this broker"
	switch {
	case !n.settings.DeleteTopics && version < 3: // its clients do not know the other code
		return fail(kerr.InvalidRequest, disabled)
	case !n.settings.DeleteTopics:
		return fail(kerr.TopicDeletionDisabled, disabled)
	case internalTopic(t.Name):
		return fail(kerr.InvalidTopicException, fmt.Sprintf("%s is the system's own: it holds the positions of all groups", t.Name))
	}
	if _, err := n.cluster.Change(ctx, &metadata.DeleteTopic{ID: t.ID, LastTerm: n.lastTerm(t)}); err != nil {
		return changeFailure(err)
	}
	return nil
}

// lastTerm is the highest leader epoch of a topic that was announced, so that a
// topic created later under its name starts above.
func (n *node) lastTerm(t *metadata.Topic) uint64 {
	var last uint64
	for i := range t.Partitions {
		l, _ := n.cluster.Leader(t.ID, int32(i))
		last = max(last, uint64(l.Term))
	}
	return last
}
