// Package erasetest orders erasures for tests, by the broker's own calls. It does nothing else that a user's
// erasure does: it writes no tombstone, and cancels no scheduled record.
//
//	err := erasetest.Erase(ctx, client, "orders", "c-7")
package erasetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/timeutil"
)

const pollInterval = 20 * time.Millisecond

// Erase removes the records with some keys from a topic, and waits until all brokers are clean.
func Erase(ctx context.Context, client *kgo.Client, topic string, keys ...string) error {
	number, err := Order(ctx, client, topic, keys...)
	if err != nil {
		return err
	}

	cluster, err := kadm.NewClient(client).BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	return Await(ctx, client, number, cluster.Brokers.NodeIDs()...)
}

// Order begins to remove the records with some keys from a topic, and returns the erasure's number. Each partition
// that is not a copy gets an inert marker.
func Order(ctx context.Context, client *kgo.Client, topic string, keys ...string) (uint64, error) {
	part, err := rollAll(ctx, client, topic)
	if err != nil {
		return 0, err
	}

	order := &tags.ErasureOrder{ID: rand.Uint64() | 1, Salt: [16]byte{1}, Topics: []tags.ErasureTopic{part}}
	for _, key := range keys {
		hash := tags.ErasureKeyHash(order.Salt, []byte(key))
		order.Keys = append(order.Keys, hash[:]...)
	}

	// The broker that has just responded is one that is up.
	_, broker, err := ops.KgoTransport(client).Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		return 0, err
	}

	response, err := call(ctx, client, broker, tags.ErasureRequest{Order: order})
	return response.Erasure, err
}

// rollAll reads the ends of a topic's partitions, and rolls each at its leader.
func rollAll(ctx context.Context, client *kgo.Client, topic string) (tags.ErasureTopic, error) {
	admin := kadm.NewClient(client)
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return tags.ErasureTopic{}, err
	}

	// The client's own methods may answer from a cache, which has the leaders from before a failover.
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	cluster, err := request.RequestWith(ctx, client)
	if err != nil {
		return tags.ErasureTopic{}, err
	}

	described := cluster.Topics[0]
	part := tags.ErasureTopic{ID: described.TopicID, Partitions: make([]tags.ErasurePartition, len(described.Partitions))}
	for _, p := range described.Partitions {
		roll := tags.ErasureRoll{Topic: part.ID, Partition: p.Partition, Marker: true}
		response, err := call(ctx, client, p.Leader, tags.ErasureRequest{Roll: []tags.ErasureRoll{roll}})
		if err != nil {
			return part, err
		}

		rolled := response.Rolls[0]
		if rolled.Code != 0 {
			return part, fmt.Errorf("roll %s/%d: error %d: %s", topic, p.Partition, rolled.Code, rolled.Message)
		}
		part.Partitions[p.Partition] = tags.ErasurePartition{Partition: p.Partition, End: ends[topic][p.Partition].Offset, Term: rolled.Term}
	}
	return part, nil
}

// Await waits until some brokers say that they are clean, or ctx ends.
func Await(ctx context.Context, client *kgo.Client, number uint64, brokers ...int32) error {
	for _, broker := range brokers {
		for {
			err := CheckClean(ctx, client, number, broker)
			if err == nil {
				break
			}
			if !timeutil.Sleep(ctx, pollInterval) {
				return err
			}
		}
	}
	return nil
}

// CheckClean returns nil if a broker says that its replicas have none of an erasure's records.
func CheckClean(ctx context.Context, client *kgo.Client, number uint64, broker int32) error {
	response, err := call(ctx, client, broker, tags.ErasureRequest{Status: number})
	if err != nil {
		return fmt.Errorf("ask broker %d: %w", broker, err)
	}

	if response.Status.Orders == 0 {
		return fmt.Errorf("broker %d does not know erasure %d", broker, number)
	}
	for _, r := range response.Status.Replicas {
		if r.Pending != "" {
			return fmt.Errorf("%s/%d on broker %d is not clean: %s", r.Topic, r.Partition, broker, r.Pending)
		}
	}
	return nil
}

// Leftovers returns the paths that a broker names as out of an erasure's reach.
func Leftovers(ctx context.Context, client *kgo.Client, number uint64, broker int32) ([]string, error) {
	response, err := call(ctx, client, broker, tags.ErasureRequest{Status: number})
	if err != nil {
		return nil, err
	}
	return response.Status.Leftovers, nil
}

// call sends a call to one broker, and returns its failure as an error.
func call(ctx context.Context, client *kgo.Client, broker int32, content tags.ErasureRequest) (tags.ErasureResponse, error) {
	response, err := ops.CallErasure(ctx, ops.KgoTransport(client), broker, content)
	if err == nil && response.Code != 0 {
		err = fmt.Errorf("error %d: %s", response.Code, response.Message)
	}
	return response, err
}
