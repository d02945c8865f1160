package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

const (
	// checkLimit bounds CheckWrites. A broker waits a second for a leader, and a second for a majority.
	checkLimit = 3 * time.Second
	// askOthersAfter is how long CheckWrites relies on one broker's metadata alone.
	askOthersAfter = 250 * time.Millisecond
)

// CheckWrites reports whether the cluster can take writes to these topics now, as for a service's
// health check. It writes nothing, needs only the right to produce, and is cheap enough to be called
// every second. It returns within 3 seconds, or at ctx's earlier deadline.
//
// It returns nil if the client may write to the topics, and each of their partitions has a leader
// that answers this client, is followed by a majority and by min.insync.replicas, and has room on
// the disks. Otherwise the error names a partition and the reason; see [Retryable] and [Hint].
// A check may fail during a change of leader, which a producer would wait out.
//
// Without topics it checks that a broker answers that reaches a majority of the cluster, and that
// full disks leave a majority. A single partition may then still be unable to take writes.
//
// Kafka, and Millrace brokers older than this method, tell less. A full disk goes unnoticed, and so
// does min.insync.replicas unless the client has DescribeConfigs. Without topics, any broker will
// do that names a controller. Kafka's leaders do not ask their followers before they answer.
func (c *Client) CheckWrites(ctx context.Context, topics ...string) error {
	if c.isClosed() {
		return fmt.Errorf("check writes: %w", ErrClosed)
	}

	ctx = orBackground(ctx)
	limited, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()

	check := writeCheck{client: c, topics: slices.Compact(slices.Sorted(slices.Values(topics)))}
	err := check.run(limited)
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.Canceled):
		err = ctx.Err()
	case c.isClosed():
		err = ErrClosed
	}
	return fmt.Errorf("check writes: %w", c.explain(err, access{operation: "Write"}))
}

// writeCheck is one call of CheckWrites.
type writeCheck struct {
	client *Client
	topics []string
}

// leaderRefusal is the word of a leader that a majority has confirmed, which no other broker can
// contradict.
type leaderRefusal struct{ error }

func (r leaderRefusal) Unwrap() error { return r.error }

// run makes the check by the metadata of any broker. That one may be frozen, or cut off and name
// former leaders, so all others are asked as well if it fails or takes long. One success is enough,
// since each leader answers for itself.
func (w writeCheck) run(ctx context.Context) error {
	others := w.client.kgo.DiscoveredBrokers()
	results := make(chan error, 1+len(others))
	running := 0
	start := func(source kmsg.Requestor) {
		running++
		go func() { results <- w.byMetadataOf(ctx, source) }()
	}
	start(w.client.prompt())

	slow := time.After(askOthersAfter)
	var best error
	for running > 0 {
		select {
		case <-slow:
		case err := <-results:
			running--
			if err == nil || errors.Is(err, ErrDenied) || errors.As(err, new(leaderRefusal)) {
				return err
			}
			if best == nil || detailOf(err) > detailOf(best) {
				best = err
			}
		}

		for _, broker := range others {
			start(broker)
		}
		others = nil
	}
	return best
}

// detailOf ranks the failures of a check by how much they tell.
func detailOf(err error) int {
	answered, ok := errors.AsType[*KafkaError](err)
	switch {
	case !ok:
		return 0
	case answered.Partition < 0:
		// A broker that is cut off may not have heard of a topic whose partitions another one names.
		return 1
	}
	return 2
}

// byMetadataOf makes the whole check with what one broker says of the topics.
func (w writeCheck) byMetadataOf(ctx context.Context, source kmsg.Requestor) error {
	query := ops.MetadataQuery{Topics: w.topics, Operations: true}
	if len(w.topics) == 0 {
		query.Tags = []uint32{tags.WriteCheck}
	}

	cluster, err := query.Ask(ctx, source)
	if err != nil {
		return w.unanswered(err)
	}
	if len(w.topics) == 0 {
		return clusterRefusal(cluster)
	}

	byLeader, err := partitionsByLeader(cluster)
	if err != nil {
		return err
	}

	leaders := slices.Sorted(maps.Keys(byLeader))
	failures := make([]error, len(leaders))
	var asking sync.WaitGroup
	for i, leader := range leaders {
		asking.Go(func() { failures[i] = w.askLeader(ctx, leader, byLeader[leader]) })
	}
	asking.Wait()
	return cmp.Or(failures...)
}

// unanswered is the error of a Metadata request that got no response.
func (w writeCheck) unanswered(err error) error {
	err = Typed(err)
	if errors.Is(err, ErrDenied) {
		return err
	}

	// After failed logins a broker takes longer over the next than a check lasts.
	if rejected := w.client.config.connections.standingRejection(); w.client.final(rejected) {
		return rejected
	}
	return &UnreachableError{Addresses: w.client.config.addresses, Err: err}
}

// clusterRefusal is the result of a check without topics.
func clusterRefusal(cluster *kmsg.MetadataResponse) error {
	if refusal, checked := tags.RefusalIn(&cluster.UnknownTags); checked {
		return responseError(refusal.Code, &refusal.Message, "")
	}
	if cluster.ControllerID < 0 {
		return withMessage(kerr.LeaderNotAvailable, "the cluster has no controller", "")
	}
	return nil
}

// ledPartitions are the partitions of one topic that one broker leads.
type ledPartitions struct {
	topic      string
	rights     rights
	partitions []kmsg.MetadataResponseTopicPartition
}

// partitionsByLeader fails if the metadata alone shows that a write would be refused.
func partitionsByLeader(cluster *kmsg.MetadataResponse) (map[int32][]ledPartitions, error) {
	byLeader := map[int32][]ledPartitions{}
	for _, t := range cluster.Topics {
		topic := textOf(t.Topic)
		if t.ErrorCode != 0 {
			return nil, convert(kerr.ErrorForCode(t.ErrorCode), topic, -1)
		}
		if !rights(t).allow(kmsg.ACLOperationWrite) {
			return nil, convert(kerr.TopicAuthorizationFailed, topic, -1)
		}

		led := map[int32][]kmsg.MetadataResponseTopicPartition{}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				return nil, partitionError(kerr.LeaderNotAvailable.Code, topic, p.Partition, "it has no leader")
			}
			led[p.Leader] = append(led[p.Leader], p)
		}
		for leader, partitions := range led {
			byLeader[leader] = append(byLeader[leader], ledPartitions{topic, rights(t), partitions})
		}
	}
	return byLeader, nil
}

// partitionError is a [*KafkaError] of a code other than 0, with this message.
func partitionError(code int16, topic string, partition int32, message string) error {
	return withMessage(convert(kerr.ErrorForCode(code), topic, partition), message, topic)
}

// askLeader asks a broker for the ends of its partitions, which Millrace tells only once a majority
// has confirmed the leader, and whether it would take a write.
func (w writeCheck) askLeader(ctx context.Context, leader int32, led []ledPartitions) error {
	response, err := askBroker[*kmsg.ListOffsetsResponse](ctx, w.client.Admin(), leader, writeCheckRequest(led))
	if errors.Is(err, ErrDenied) {
		return err
	}
	if err != nil {
		silent := fmt.Sprintf("its leader, broker %d, does not answer: %v", leader, err)
		return partitionError(kerr.LeaderNotAvailable.Code, led[0].topic, led[0].partitions[0].Partition, silent)
	}

	answers := map[topicPartition]*kmsg.ListOffsetsResponseTopicPartition{}
	for _, t := range response.Topics {
		for i, p := range t.Partitions {
			answers[topicPartition{t.Topic, p.Partition}] = &t.Partitions[i]
		}
	}

	for _, l := range led {
		allChecked := true
		for _, p := range l.partitions {
			tp := topicPartition{l.topic, p.Partition}
			checked, err := leaderVerdict(tp, leader, answers[tp])
			if err != nil {
				return err
			}
			allChecked = allChecked && checked
		}

		if allChecked {
			continue
		}
		if err := w.checkInSync(ctx, leader, l); err != nil {
			return err
		}
	}
	return nil
}

func writeCheckRequest(led []ledPartitions) *kmsg.ListOffsetsRequest {
	query := ops.OffsetsQuery{Lookup: ops.HighWatermark}
	for _, l := range led {
		for _, p := range l.partitions {
			query.Partitions = append(query.Partitions, ops.Partition{Topic: l.topic, Index: p.Partition})
		}
	}
	query.Adjust = func(_ ops.Partition, entry *kmsg.ListOffsetsRequestTopicPartition) {
		entry.UnknownTags.Set(tags.WriteCheck, nil)
	}
	return query.Request()
}

// leaderVerdict reads a leader's answer for one partition, which may be nil. It also reports whether
// the broker knows tags.WriteCheck.
func leaderVerdict(tp topicPartition, leader int32, answer *kmsg.ListOffsetsResponseTopicPartition) (checked bool, _ error) {
	if answer == nil {
		return false, fmt.Errorf("topic %q partition %d: %w", tp.topic, tp.partition, errLeftOut)
	}

	switch answer.ErrorCode {
	case 0:
	case kerr.NotLeaderForPartition.Code, kerr.OffsetNotAvailable.Code:
		unconfirmed := fmt.Sprintf("no majority of its replicas confirms broker %d as its leader", leader)
		return false, partitionError(kerr.LeaderNotAvailable.Code, tp.topic, tp.partition, unconfirmed)
	default:
		return false, convert(kerr.ErrorForCode(answer.ErrorCode), tp.topic, tp.partition)
	}

	refusal, checked := tags.RefusalIn(&answer.UnknownTags)
	if refusal.Code != 0 {
		return true, leaderRefusal{partitionError(refusal.Code, tp.topic, tp.partition, refusal.Message)}
	}
	return checked, nil
}

// checkInSync compares the metadata with min.insync.replicas, for a leader that has not done so. It
// does not ask without the right to, since the broker would log the denial.
func (w writeCheck) checkInSync(ctx context.Context, leader int32, l ledPartitions) error {
	if !l.rights.allow(kmsg.ACLOperationDescribeConfigs) {
		return nil
	}

	query := ops.ConfigsQuery{Kind: kmsg.ConfigResourceTypeTopic, Names: []string{l.topic}, Keys: []string{protocol.MinInSyncKey}}
	response, err := askBroker[*kmsg.DescribeConfigsResponse](ctx, w.client.Admin(), leader, query.Request(ctx))
	if err != nil {
		return fmt.Errorf("topic %q: ask broker %d for min.insync.replicas: %w", l.topic, leader, err)
	}
	if len(response.Resources) != 1 || len(response.Resources[0].Configs) != 1 {
		return nil // the broker does not tell
	}

	configured, _ := strconv.Atoi(textOf(response.Resources[0].Configs[0].Value))
	for _, p := range l.partitions {
		// Kafka asks for no more replicas than a partition has.
		if need := min(configured, len(p.Replicas)); len(p.ISR) < need {
			tooFew := fmt.Sprintf("min.insync.replicas is %d; the partition has %d replicas, %d in sync", need, len(p.Replicas), len(p.ISR))
			return partitionError(kerr.NotEnoughReplicas.Code, l.topic, p.Partition, tooFew)
		}
	}
	return nil
}
