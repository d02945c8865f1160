package server

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/configs"
)

// CreateTopics (key 19). Version 4 lets -1 stand for the broker's defaults, 5
// answers with the topic's settings (KIP-525), 7 with its id.
//
// Any broker takes the request: the change goes to the metadata leader. The
// answer comes when the topic has leaders, or the time is over; the topic exists
// either way.

// maxChangeWait bounds how long a client may let a change of the metadata wait.
const maxChangeWait = 2 * time.Minute

// defaultChangeWait stands in for a time-out of 0 or less, which older clients send by default.
const defaultChangeWait = 10 * time.Second

// changeContext bounds a change of topics by the time-out of its request.
func changeContext(ctx context.Context, timeoutMillis int32) (context.Context, context.CancelFunc) {
	if timeoutMillis <= 0 {
		return context.WithTimeout(ctx, defaultChangeWait)
	}
	return bounded(ctx, timeoutMillis, maxChangeWait)
}

// errDuplicateTopic rejects a topic that one request names more than once.
var errDuplicateTopic = fail(kerr.InvalidRequest, "Duplicate topic name: the request names the topic more than once")

func handleCreateTopics(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.CreateTopicsRequest)
	ctx, cancel := changeContext(ctx, body.TimeoutMillis)
	defer cancel()
	early := n.awaitBootstrap(ctx)
	resp := kmsg.NewPtrCreateTopicsResponse()
	for want, repeated := range distinct(body.Topics, func(t *kmsg.CreateTopicsRequestTopic) string { return t.Topic }) {
		answer := kmsg.NewCreateTopicsResponseTopic()
		answer.Topic, answer.Configs = want.Topic, []kmsg.CreateTopicsResponseTopicConfig{}
		failure := early
		if repeated {
			failure = errDuplicateTopic
		}
		if failure == nil {
			failure = createTopic(ctx, n, want, body.ValidateOnly, &answer)
		}
		if failure != nil {
			answer.ErrorCode, answer.ErrorMessage = failure.code, failure.text()
		}
		resp.Topics = append(resp.Topics, answer)
	}
	waiting, cancelWait := context.WithTimeout(ctx, leadersWait)
	defer cancelWait()
	for i := range resp.Topics {
		if t, ok := n.cluster.View().Topic(resp.Topics[i].TopicID); ok {
			n.awaitLeaders(waiting, t)
		}
	}
	return resp, nil
}

// createTopic creates one topic of the request, or only checks it, and describes it in answer.
func createTopic(ctx context.Context, n *node, want *kmsg.CreateTopicsRequestTopic, validate bool, answer *kmsg.CreateTopicsResponseTopic) *failure {
	view := n.cluster.View()
	spec, failure := n.specOf(view, want)
	if failure != nil {
		return failure
	}
	var t *metadata.Topic
	if validate {
		t, failure = n.validate(view, spec)
	} else {
		t, failure = n.create(ctx, spec)
	}
	if failure != nil {
		return failure
	}
	answer.TopicID, answer.NumPartitions, answer.ReplicationFactor = t.ID, int32(len(t.Partitions)), int16(replicasOf(t.Partitions))
	answer.Configs = n.current().DescribeNewTopic(t.Configs, internalTopic(want.Topic))
	return nil
}

// validate returns the topic that create would make.
func (n *node) validate(view *metadata.View, spec *topicSpec) (*metadata.Topic, *failure) {
	cmd, failure := n.plan(view, spec)
	if failure != nil {
		return nil, failure
	}
	if err := view.Try(cmd); err != nil {
		return nil, changeFailure(err)
	}
	release, failure := n.admit(cmd)
	if failure != nil {
		return nil, failure
	}
	release()
	return &metadata.Topic{ID: cmd.ID, Partitions: cmd.Partitions, Configs: cmd.Configs}, nil
}

// replicasOf is how many replicas each partition of a topic has.
func replicasOf(partitions []metadata.Partition) int {
	if len(partitions) == 0 {
		return 0
	}
	return len(partitions[0].Replicas)
}

// specOf reads a topic of the request. Of several faults it reports the one that Kafka does: above
// all, a topic that exists is reported as such whatever else is asked for it.
func (n *node) specOf(view *metadata.View, want *kmsg.CreateTopicsRequestTopic) (*topicSpec, *failure) {
	if f := cmp.Or(checkNewName(view, want.Topic), checkReserved(want.Topic)); f != nil {
		return nil, f
	}
	spec := &topicSpec{name: want.Topic, partitions: want.NumPartitions, factor: want.ReplicationFactor, configs: map[string]string{}}
	for _, c := range want.Configs {
		if c.Value == nil {
			return nil, fail(kerr.InvalidConfig, "Null value not supported for topic configs: "+c.Name)
		}
		spec.configs[c.Name] = configs.StoredTopicValue(c.Name, *c.Value) // of two the last one counts, as in Kafka
	}
	if len(want.ReplicaAssignment) == 0 {
		return spec, nil
	}
	if f := n.checkNewConfigs(view, spec.configs); f != nil {
		return nil, f
	}
	if want.NumPartitions != -1 || want.ReplicationFactor != -1 {
		return nil, fail(kerr.InvalidRequest, "with an assignment, partitions and replication factor must be -1")
	}
	var failure *failure
	spec.assignment, failure = assignmentOf(want.ReplicaAssignment)
	return spec, failure
}

// assignmentOf reads replicas that the client chose: every partition from 0 on
// once, all with the same number of replicas.
func assignmentOf(want []kmsg.CreateTopicsRequestTopicReplicaAssignment) ([][]metadata.NodeID, *failure) {
	if len(want) > maxPartitions {
		return nil, fail(kerr.InvalidPartitions, fmt.Sprintf("%d partitions; at most %d are possible", len(want), maxPartitions))
	}
	assignment := make([][]metadata.NodeID, len(want))
	for _, a := range want {
		switch {
		case a.Partition < 0 || int(a.Partition) >= len(want) || assignment[a.Partition] != nil:
			return nil, fail(kerr.InvalidReplicaAssignment, "an assignment names every partition from 0 on once")
		case len(a.Replicas) == 0 || len(a.Replicas) != len(want[0].Replicas):
			return nil, fail(kerr.InvalidReplicaAssignment, "all partitions need the same number of replicas, at least one")
		}
		for _, id := range a.Replicas {
			assignment[a.Partition] = append(assignment[a.Partition], metadata.NodeID(id))
		}
	}
	return assignment, nil
}
