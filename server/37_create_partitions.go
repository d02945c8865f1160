package server

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

// CreatePartitions (key 37, KIP-195). Version 2 brings flexible encoding. In Kafka it needs ALTER
// on the topic.
//
// Any broker takes the request. Clients hear of the new partitions when all have leaders, and the
// answer comes then. If the time is over before, it is REQUEST_TIMED_OUT, and who asks for the
// same number again waits on.
func handleCreatePartitions(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.CreatePartitionsRequest)
	ctx, cancel := changeContext(ctx, body.TimeoutMillis)
	defer cancel()
	defer context.AfterFunc(n.stopping, cancel)()
	n.recentView(ctx) // the topic may have been created through another broker just now
	var wanted []*kmsg.CreatePartitionsRequestTopic
	var failures []*failure
	for want, repeated := range distinct(body.Topics, func(t *kmsg.CreatePartitionsRequestTopic) string { return t.Topic }) {
		failure := errDuplicateTopic
		if !repeated {
			failure = n.addPartitions(ctx, want, body.ValidateOnly)
		}
		wanted, failures = append(wanted, want), append(failures, failure)
	}
	resp := kmsg.NewPtrCreatePartitionsResponse()
	for i, failure := range failures {
		answer := kmsg.NewCreatePartitionsResponseTopic()
		answer.Topic = wanted[i].Topic
		if failure == nil && !body.ValidateOnly {
			failure = n.awaitAnnounced(ctx, answer.Topic, int(wanted[i].Count))
		}
		if failure != nil {
			answer.ErrorCode, answer.ErrorMessage = failure.code, failure.text()
		}
		resp.Topics = append(resp.Topics, answer)
	}
	return resp, nil
}

// addPartitions puts the new partitions of one topic into the metadata, or only checks them.
func (n *node) addPartitions(ctx context.Context, want *kmsg.CreatePartitionsRequestTopic, validate bool) *failure {
	for try := 1; ; try++ {
		view := n.cluster.View()
		t, ok := view.TopicNamed(want.Topic)
		if !ok {
			return fail(kerr.UnknownTopicOrPartition, unknownTopicText)
		}
		if t.Unannounced > 0 && int(want.Count) == len(t.Partitions) {
			return nil
		}
		cmd, failure := n.planAddition(view, t, want)
		if failure != nil {
			return failure
		}
		release, failure := n.creating.limits.reserve(n, t.ID, int(want.Count))
		if failure != nil {
			return failure
		}
		var err error
		if !validate {
			_, err = n.cluster.Change(ctx, cmd)
		}
		release()
		if err == nil {
			return nil
		}
		if try == createTries || !outdated(err) {
			return changeFailure(err)
		}
		n.recentView(ctx) // a refusal may come before the change that caused it
	}
}

// planAddition checks new partitions against the cluster and places their replicas. They have as
// many as partition 0 is to have, also while that is being moved.
func (n *node) planAddition(view *metadata.View, t *metadata.Topic, want *kmsg.CreatePartitionsRequestTopic) (*metadata.AddPartitions, *failure) {
	has, factor := int32(len(t.Partitions)), replicasOf(t.Partitions)
	switch {
	case want.Count == has:
		return nil, fail(kerr.InvalidPartitions, fmt.Sprintf("Topic already has %d partition(s); their number can only be raised", has))
	case want.Count < has:
		return nil, fail(kerr.InvalidPartitions, fmt.Sprintf("Topic currently has %d partition(s); %d would not be an increase", has, want.Count))
	case want.Count > maxPartitions:
		return nil, fail(kerr.InvalidPartitions, fmt.Sprintf("%d partitions; at most %d are possible", want.Count, maxPartitions))
	case len(want.Assignment) > 0 && len(want.Assignment) != int(want.Count-has):
		return nil, fail(kerr.InvalidReplicaAssignment, fmt.Sprintf("%d partitions are new, and the assignment is for %d", want.Count-has, len(want.Assignment)))
	}
	spec := &topicSpec{partitions: want.Count - has, factor: int16(factor)}
	for _, a := range want.Assignment {
		if len(a.Replicas) != factor {
			return nil, fail(kerr.InvalidReplicaAssignment, fmt.Sprintf("the partitions of topic %s have %d replicas, not %d", t.Name, factor, len(a.Replicas)))
		}
		nodes := make([]metadata.NodeID, factor)
		for i, id := range a.Replicas {
			nodes[i] = metadata.NodeID(id)
		}
		spec.assignment = append(spec.assignment, nodes)
	}
	partitions, failure := n.newPartitions(view, spec)
	if failure != nil {
		return nil, failure
	}
	cmd := &metadata.AddPartitions{Topic: t.ID, First: has, Partitions: partitions}
	if err := view.Try(cmd); err != nil {
		return nil, changeFailure(err)
	}
	return cmd, n.canElect(cmd)
}

// canElect refuses partitions that would have no leader: they cannot be taken back, and the
// producers of a topic that is well would wait for them.
func (n *node) canElect(cmd *metadata.AddPartitions) *failure {
	for i, p := range cmd.Partitions {
		var down []metadata.NodeID
		for _, r := range p.Replicas {
			if !n.alive(r.Node) {
				down = append(down, r.Node)
			}
		}
		if 2*len(down) >= len(p.Replicas) {
			return fail(kerr.InvalidReplicaAssignment, fmt.Sprintf("partition %d could elect no leader while the brokers %v are down", int(cmd.First)+i, down))
		}
	}
	return nil
}

// awaitAnnounced waits until this broker tells clients of so many partitions.
func (n *node) awaitAnnounced(ctx context.Context, name string, count int) *failure {
	changed := make(chan struct{}, 1)
	defer n.cluster.WatchMetadata(changed)()
	for {
		switch t, ok := n.cluster.View().TopicNamed(name); {
		case !ok || len(t.Partitions) < count:
			return fail(kerr.UnknownTopicOrPartition, "the topic was deleted meanwhile")
		case t.Announced() >= count:
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fail(kerr.RequestTimedOut, "the partitions were added; clients hear of them when all have leaders")
		}
	}
}
