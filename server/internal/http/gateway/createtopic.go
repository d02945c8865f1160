package gateway

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateTopicLike creates a topic with as many partitions and replicas as another has.
func (c Client) CreateTopicLike(ctx context.Context, name string, like *Topic, configs map[string]string) error {
	replicas := len(like.meta.Partitions[0].Replicas)
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: like.Partitions(), ReplicationFactor: int16(replicas)}
	for key, value := range configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}

	request := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: int32(leaderTimeout.Milliseconds())}
	response, _, err := c.Request(ctx, request)
	if err != nil {
		return err
	}

	created := response.(*kmsg.CreateTopicsResponse).Topics[0]
	return Check(created.ErrorCode, created.ErrorMessage)
}
