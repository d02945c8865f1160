package main

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// createTopic creates the step's topic. The brokers place its leaders, unless those must be near.
func (t kafkaTarget) createTopic(ctx context.Context, cl *kgo.Client, config map[string]*string) error {
	if !t.NearLeaders {
		_, err := kadm.NewClient(cl).CreateTopic(ctx, int32(t.Partitions), brokers, config, t.Topic)
		return err
	}

	topic := kmsg.CreateTopicsRequestTopic{Topic: t.Topic, NumPartitions: -1, ReplicationFactor: -1}
	for name, value := range config {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: value})
	}

	// The first replica leads.
	orders := [][]int32{{1, 2, farBroker}, {2, 1, farBroker}}
	for p := range t.Partitions {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: orders[p%len(orders)]}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}

	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	if len(response.Topics) != 1 {
		return fmt.Errorf("the response has %d topics", len(response.Topics))
	}
	return kerr.ErrorForCode(response.Topics[0].ErrorCode)
}

// checkNearLeaders fails if the far broker leads a partition of the step's topic.
func (t kafkaTarget) checkNearLeaders(ctx context.Context) error {
	cl, err := kgo.NewClient(t.opts()...)
	if err != nil {
		return err
	}
	defer cl.Close()

	metadata, err := kadm.NewClient(cl).Metadata(ctx, t.Topic)
	if err != nil {
		return err
	}

	topic := metadata.Topics[t.Topic]
	if topic.Err != nil {
		return fmt.Errorf("the leaders of %s: %w", t.Topic, topic.Err)
	}
	if len(topic.Partitions) == 0 {
		return fmt.Errorf("the metadata has no partition of %s", t.Topic)
	}

	for _, p := range topic.Partitions {
		if p.Leader == farBroker {
			return fmt.Errorf("broker %d should only follow, but leads partition %d", farBroker, p.Partition)
		}
	}
	return nil
}
