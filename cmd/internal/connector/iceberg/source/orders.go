package source

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
)

// Order is what an erasure's order has for one topic.
type Order struct {
	ID         uint64
	Partitions map[int32]log.Erasure
}

// OrderReader follows the list of a topic's orders. It is not safe for concurrent use.
type OrderReader struct {
	Cluster *client.Client
	TopicID string

	// last is the id of the last order that Next has returned.
	last uint64
	// brokers are those that have not failed since they were listed. The first is asked.
	brokers []int32
}

// Next returns the orders that were given since the last call, oldest first. If the cluster has lost the last of the
// earlier ones, it returns all that the cluster has.
func (r *OrderReader) Next(ctx context.Context) (orders []Order, _ error) {
	id, err := parseTopicID(r.TopicID)
	if err != nil {
		return nil, err
	}

	whole, err := r.ask(ctx, tags.ErasureRead{Topics: [][16]byte{id}, After: r.last})
	if errors.Is(err, ops.ErrNoErasures) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the erasures of the topic with the id %s: %w", r.TopicID, err)
	}

	for _, order := range whole {
		orders = append(orders, newOrder(order))
		r.last = order.ID
	}
	return orders, nil
}

// ask tries one broker after another.
func (r *OrderReader) ask(ctx context.Context, asked tags.ErasureRead) (orders []tags.ErasureOrder, err error) {
	if len(r.brokers) == 0 {
		r.brokers, err = r.listBrokers(ctx)
		if err != nil {
			return nil, err
		}
	}

	err = kerr.BrokerNotAvailable
	for ; len(r.brokers) > 0; r.brokers = r.brokers[1:] {
		attempt, cancel := context.WithTimeout(ctx, ordersTimeout)
		orders, err = ops.ReadOrders(attempt, ops.KgoTransport(r.Cluster.Kgo()), r.brokers[0], asked)
		cancel()

		if err == nil || errors.Is(err, ops.ErrNoErasures) {
			break
		}
	}
	return orders, err
}

func (r *OrderReader) listBrokers(ctx context.Context) ([]int32, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	return ops.BrokerIDs(ctx, r.Cluster.Kgo())
}

// newOrder takes an order that has only the table's topic.
func newOrder(whole tags.ErasureOrder) Order {
	order := Order{ID: whole.ID, Partitions: map[int32]log.Erasure{}}
	hasKey := tags.ErasureKeyMatcher(whole.Salt, whole.Hashes())

	for _, p := range whole.Topics[0].Partitions {
		part := log.Erasure{ID: whole.ID, End: segment.Offset(p.End), Term: segment.Term(p.Term), HasKey: hasKey}
		part.HasTime = tags.ErasureStampMatcher(p.Stamps)
		for _, offset := range p.Offsets {
			part.Offsets = append(part.Offsets, segment.Offset(offset))
		}
		order.Partitions[p.Partition] = part
	}
	return order
}

// ByPartition returns the parts of some orders that may choose a record from the given offsets on.
func ByPartition(orders []Order, from map[int32]int64) table.Orders {
	parts := table.Orders{}
	for _, order := range orders {
		for partition, part := range order.Partitions {
			if int64(part.End) > from[partition] {
				parts[partition] = append(parts[partition], part)
			}
		}
	}
	return parts
}

// ForRows returns some orders as they apply to the rows up to a position. A row has no term, so each order ends where a
// later term than its own begins: after a forced recovery, other records have the same offsets. It fails unless the rows
// are of the topic's present history.
func ForRows(ctx context.Context, cluster *client.Client, orders []Order, read table.Position) (table.Orders, error) {
	parts := table.Orders{}
	ends := termEnds{}

	for _, order := range orders {
		if err := ends.learn(ctx, cluster, order, read); err != nil {
			return nil, err
		}

		for partition, part := range order.Partitions {
			if end, isKnown := ends[partitionTerm{partition, part.Term}]; isKnown {
				part.End = min(part.End, end)
			}
			parts[partition] = append(parts[partition], part)
		}
	}

	// The terms were asked for by the topic's name, so this comes last.
	topic, err := Describe(ctx, cluster, read.Topic)
	if err != nil {
		return nil, err
	}

	_, err = Resume(ctx, cluster, topic, read, "")
	return parts, err
}

type partitionTerm struct {
	partition int32
	term      segment.Term
}

// termEnds has the offsets at which some terms end.
type termEnds map[partitionTerm]segment.Offset

// learn asks for the ends of an order's terms, in the partitions that were read.
func (ends termEnds) learn(ctx context.Context, cluster *client.Client, order Order, read table.Position) error {
	var request kadm.OffsetForLeaderEpochRequest
	for partition, part := range order.Partitions {
		if _, isKnown := ends[partitionTerm{partition, part.Term}]; !isKnown && read.Offsets[partition] > 0 {
			request.Add(read.Topic, partition, int32(part.Term))
		}
	}
	if len(request) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	answers, err := cluster.Admin().Kadm().OffsetForLeaderEpoch(ctx, request)
	if err != nil {
		return fmt.Errorf("ask the partitions' leaders for their epochs: %w", err)
	}

	for partition, term := range request[read.Topic] {
		answer, isAnswered := answers[read.Topic][partition]
		if !isAnswered {
			answer.Err = ops.ErrOmitted
		}
		if answer.Err != nil {
			return fmt.Errorf("ask the leader of partition %d for its epochs: %w", partition, answer.Err)
		}

		ends[partitionTerm{partition, segment.Term(term)}] = endOfTerm(answer)
	}
	return nil
}

// endOfTerm returns the offset at which a later term begins, or one beyond all orders if none is known.
func endOfTerm(answer kadm.OffsetForLeaderEpoch) segment.Offset {
	if answer.EndOffset < 0 {
		// Retention has removed the whole term from the log.
		return math.MaxInt64
	}
	return segment.Offset(answer.EndOffset)
}
