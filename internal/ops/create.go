package ops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// BrokersDefault leaves the number of partitions or of replicas to the brokers.
const BrokersDefault = -1

// defaultCreationWait is the Wait of a Creation that sets none.
const defaultCreationWait = 15 * time.Second

// ErrUnnamed means that the response to the creation of a topic has no result for it.
var ErrUnnamed = errors.New("the broker's answer does not name it")

// TopicSpec is a topic to create.
type TopicSpec struct {
	Name       string
	Partitions int32
	Replicas   int16
	Configs    map[string]string
}

// Creation says how a CreateTopics request is made.
type Creation struct {
	// ValidateOnly asks what the controller would do, and creates nothing.
	ValidateOnly bool
	// Wait is how long the controller may wait for the leaders.
	Wait time.Duration
}

// Created is the controller's response about one topic.
type Created kmsg.CreateTopicsResponseTopic

// Err returns why the topic was rejected, or nil.
func (c Created) Err() error { return kerr.ErrorForCode(c.ErrorCode) }

// Message returns the controller's own words for Err, or "".
func (c Created) Message() string { return *cmp.Or(c.ErrorMessage, new("")) }

// Config returns the value that a key has in the topic, if the controller tells it.
func (c Created) Config(key string) (value string, isTold bool) {
	for _, config := range c.Configs {
		if config.Name == key && config.Value != nil {
			return *config.Value, true
		}
	}
	return "", false
}

// CreateAll sends the request once. The caller checks each result.
func (c Creation) CreateAll(ctx context.Context, controller kmsg.Requestor, topics []TopicSpec) ([]Created, error) {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.ValidateOnly = c.ValidateOnly
	request.TimeoutMillis = int32(min(cmp.Or(c.Wait, defaultCreationWait).Milliseconds(), math.MaxInt32))
	for _, t := range topics {
		topic := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: t.Replicas}
		for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(t.Configs[key])})
		}
		request.Topics = append(request.Topics, topic)
	}

	response, err := request.RequestWith(ctx, controller)
	if err != nil {
		return nil, err
	}

	var results []Created
	for _, t := range response.Topics {
		results = append(results, Created(t))
	}
	return results, nil
}

// Create is CreateAll for one topic. Its error is the transport's or [ErrUnnamed], so the caller checks
// [Created.Err] too.
func (c Creation) Create(ctx context.Context, controller kmsg.Requestor, topic TopicSpec) (Created, error) {
	results, err := c.CreateAll(ctx, controller, []TopicSpec{topic})
	if err != nil {
		return Created{}, err
	}
	if len(results) != 1 || results[0].Topic != topic.Name {
		return Created{}, ErrUnnamed
	}
	return results[0], nil
}
