package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
)

const shareType = "share"

// IsQueue reports whether the group is a share group; see [Client.RunQueue].
func (g GroupInfo) IsQueue() bool { return g.Type == shareType }

// QueueFigures say where the records of a queue stand; see [Admin.Lag]. A figure that is not known
// is -1.
type QueueFigures struct {
	// Waiting records can be delivered now. Like a lag it counts offsets.
	Waiting int64 `json:"waiting"`
	// InFlight records are locked by a worker.
	InFlight int64 `json:"in_flight"`
	// Delayed records wait for the end of their backoff.
	Delayed int64 `json:"delayed"`
	// Archiving records wait to be written to the dead-letter topic.
	Archiving int64 `json:"archiving"`
	// Dead counts the records that were rejected or ran out of deliveries, since the last seek.
	// A redrive does not lower it.
	Dead int64 `json:"dead"`
	// GivenUp counts those of the dead records whose letter could not be written. Only a queue that a
	// Kafka client has created goes on without a letter. It is 0 if it is not known.
	GivenUp int64 `json:"given_up,omitempty"`
	// Missed counts the offsets that retention or a trim deleted before they were done, until a day
	// after the last. It is 0 if it is not known.
	Missed int64 `json:"missed,omitempty"`
	// Problem says what holds the queue up and what to do, or is empty.
	Problem string `json:"problem"`
	// HTTPWorkers says that a worker has asked for records over the HTTP API in the last minute, or holds
	// some. Such workers are not among the group's members.
	HTTPWorkers bool `json:"http_workers,omitempty"`
}

var unknownFigures = QueueFigures{Waiting: unknown, InFlight: unknown, Delayed: unknown, Archiving: unknown, Dead: unknown}

func (f QueueFigures) plus(g QueueFigures) QueueFigures {
	sum := func(x, y int64) int64 {
		if x < 0 || y < 0 {
			return unknown
		}
		return x + y
	}
	return QueueFigures{sum(f.Waiting, g.Waiting), sum(f.InFlight, g.InFlight), sum(f.Delayed, g.Delayed),
		sum(f.Archiving, g.Archiving), sum(f.Dead, g.Dead), f.GivenUp + g.GivenUp, f.Missed + g.Missed,
		cmp.Or(f.Problem, g.Problem), f.HTTPWorkers || g.HTTPWorkers}
}

// QueueSpec says what a queue does with records that fail. A zero field changes nothing; to take
// back a value, use [DeleteConfig] on the [GroupResource]. The defaults are those of a queue that
// this package creates; see [Client.RunQueue].
type QueueSpec struct {
	// Backoff is the delay after the first failed delivery, which doubles with each further one;
	// default 250 ms. Group configuration: millrace.share.redelivery.backoff.ms.
	Backoff time.Duration
	// MaxBackoff bounds the delay; default one minute, or one hour if Backoff is set. Group
	// configuration: millrace.share.redelivery.backoff.max.ms.
	MaxBackoff time.Duration
	// DeliveryLimit is how often a record is delivered before it is dead; default 25. Group
	// configuration: share.delivery.count.limit.
	DeliveryLimit int
	// DeadLetter is the topic for dead records; default dlq.GROUP. Group configuration:
	// errors.deadletterqueue.topic.name.
	DeadLetter string
	// IsolationLevel is "read_committed", the default, or "read_uncommitted", which also delivers
	// the records of open and aborted transactions. Group configuration: share.isolation.level.
	IsolationLevel string
}

// ConfigureQueue configures a queue, which need not exist yet, for its workers in every language.
// It creates the dead-letter topic, whose records do not expire, or enables dead letters on the one
// that exists. Calling it again is safe.
func (a *Admin) ConfigureQueue(ctx context.Context, group string, spec QueueSpec) error {
	err := a.client.awaitBrokers(ctx, "ConfigureQueue", func() error { return a.configureQueue(ctx, group, spec) })
	if err != nil {
		return fmt.Errorf("configure queue: %w", err)
	}
	return nil
}

func (a *Admin) configureQueue(ctx context.Context, group string, spec QueueSpec) error {
	var faults faultList
	faults.addIf(group == "", "the group's name is empty")
	faults.checkDuration("Backoff", spec.Backoff)
	faults.checkDuration("MaxBackoff", spec.MaxBackoff)
	faults.addIf(spec.MaxBackoff > 0 && spec.Backoff > spec.MaxBackoff, "the backoff (%s) is more than its maximum (%s)", spec.Backoff, spec.MaxBackoff)
	if err := errors.Join(faults...); err != nil {
		return err
	}
	if err := a.checkQueue(ctx, group); err != nil {
		return err
	}
	changes, err := a.newQueueDefaults(ctx, group)
	if err != nil {
		return err
	}
	if spec.IsolationLevel != "" {
		changes = append(changes, SetConfig(protocol.IsolationKey, spec.IsolationLevel))
	}
	set := func(key string, n int64) {
		if n != 0 {
			changes = append(changes, SetConfig(key, strconv.FormatInt(n, 10)))
		}
	}
	set(protocol.BackoffKey, spec.Backoff.Milliseconds())
	set(protocol.MaxBackoffKey, spec.MaxBackoff.Milliseconds())
	set(protocol.DeliveryLimitKey, int64(spec.DeliveryLimit))
	if spec.DeadLetter != "" {
		if starts, _ := a.queueStarts(ctx, group); starts[spec.DeadLetter] != nil { // else the brokers report it
			return fmt.Errorf("%w: the queue reads %q, so its dead letters need another topic", ErrInvalidTopic, spec.DeadLetter)
		}
		changes = append(changes, SetConfig(protocol.LetterTopicKey, spec.DeadLetter))
		// A mistake must leave no topic behind.
		if err := a.ValidateConfigs(ctx, GroupResource(group), changes...); err != nil {
			return err
		}
		if err := a.enableLetters(ctx, spec.DeadLetter); err != nil {
			return err
		}
	}
	return a.AlterConfigs(ctx, GroupResource(group), changes...)
}

// newQueueDefaults returns the change that gives the safe defaults to a group that does not exist,
// unless its defaults were chosen or the cluster lacks them.
func (a *Admin) newQueueDefaults(ctx context.Context, group string) ([]ConfigChange, error) {
	if _, err := a.Groups(ctx, group); !errors.Is(err, ErrUnknownGroup) {
		return nil, nil // if it is new all the same, its first worker of ours brings them
	}
	safe := SetConfig(protocol.QueueDefaultsKey, protocol.SafeDefaults)
	if err := a.ValidateConfigs(ctx, GroupResource(group), safe); errors.Is(err, kerr.InvalidConfig) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	configs, err := a.DescribeConfigs(ctx, GroupResource(group))

	// What the brokers have set is left from an earlier group of this name.
	isUnchosen := func(c Config) bool {
		return c.Key == safe.key && (c.Source != SourceGroup || protocol.IsAutoDefaults(c.Value))
	}
	if !slices.ContainsFunc(configs, isUnchosen) {
		return nil, err
	}
	return []ConfigChange{safe}, nil
}

// warnOfExpiry warns if a dead-letter topic has a retention that nobody has chosen for it.
func (a *Admin) warnOfExpiry(ctx context.Context, topic string) {
	configs, _ := a.describeConfigs(ops.Optional(ctx), TopicResource(topic), protocol.RetentionMsKey, protocol.RetentionBytesKey) // it may be denied
	if slices.ContainsFunc(configs, func(c Config) bool { return c.Source != SourceTopic && c.Value != "-1" }) {
		a.client.warner.warnRarely("dead letters expire by the brokers' default retention; set retention.ms and retention.bytes on their topic, to -1 to keep them", "topic", topic)
	}
}

func (a *Admin) enableLetters(ctx context.Context, topic string) error {
	if _, err := a.describe(ctx, topic); errors.Is(err, ErrUnknownTopic) {
		err := a.Create(ctx, TopicSpec{Name: topic, Configs: rules.LetterTopicConfigs()})
		if !errors.Is(err, ErrTopicExists) {
			return err
		}
	}
	a.warnOfExpiry(ctx, topic)
	switch configs, err := a.Configs(ctx, topic); {
	case err != nil:
		return err
	case strings.Contains(configs[protocol.CleanupPolicyKey], "compact"):
		return fmt.Errorf("%w: %q is compacted, and would drop dead letters; name another topic", ErrInvalidTopic, topic)
	case configs[protocol.TakesLettersKey] == "true":
		return nil
	}
	return a.AlterConfigs(ctx, TopicResource(topic), SetConfig(protocol.TakesLettersKey, "true"))
}

// checkQueue fails if the group cannot be a queue. If it cannot be described, the next request fails.
func (a *Admin) checkQueue(ctx context.Context, group string) error {
	if a.client.isClosed() {
		return ErrClosed
	}
	if err := a.client.require(ctx, kmsg.ShareFetch, "queues (share groups)"); err != nil {
		return err
	}
	if groups, err := a.Groups(ctx, group); err == nil && !groups[0].IsQueue() {
		return fmt.Errorf("%w: %q is a consumer group, not a queue", ErrGroupType, group)
	}
	return nil
}

func (a *Admin) isQueue(ctx context.Context, group string) bool {
	return a.describeQueues(ctx, []string{group})[group].IsQueue()
}

// describeQueues returns those of the groups that are queues. A broker that does not know the
// request has none.
func (a *Admin) describeQueues(ctx context.Context, names []string) map[string]GroupInfo {
	shards, _ := abandoning(ctx, func() ([]kgo.ResponseShard, error) {
		return a.client.kgo.RequestSharded(ctx, &kmsg.ShareGroupDescribeRequest{GroupIDs: names}), nil
	})
	queues := map[string]GroupInfo{}
	for _, shard := range shards {
		response, ok := shard.Resp.(*kmsg.ShareGroupDescribeResponse)
		if !ok {
			continue
		}
		for _, d := range response.Groups {
			g := GroupInfo{Name: d.GroupID, State: d.GroupState, Protocol: shareType, Type: shareType, Assignor: d.Assignor,
				Coordinator: shard.Meta.NodeID, Epoch: d.GroupEpoch, AssignmentEpoch: d.AssignmentEpoch}
			for _, m := range d.Members {
				assigned := kadm.TopicsSet{}
				for _, t := range m.Assignment.TopicPartitions {
					assigned.Add(t.Topic, t.Partitions...)
				}
				g.add(GroupMember{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost, Epoch: m.MemberEpoch,
					Topics: slices.Sorted(slices.Values(m.SubscribedTopicNames))}, nil, assigned)
			}
			switch d.ErrorCode {
			case 0:
				queues[g.Name] = g
			case kerr.TopicAuthorizationFailed.Code:
				queues[g.Name] = GroupInfo{Name: g.Name, Err: fmt.Errorf("describe group %q: %w", g.Name, responseError(d.ErrorCode, d.ErrorMessage, ""))}
			}
		}
	}
	return queues
}

// addQueuePartitions fills in the partitions of the queues. It asks the coordinators itself, since
// franz-go drops tagged fields when it splits a request.
func (a *Admin) addQueuePartitions(ctx context.Context, lags []GroupLag) {
	byCoordinator := map[int32][]*GroupLag{}
	for i, g := range lags {
		if g.IsQueue() && g.Err == nil {
			byCoordinator[g.Coordinator] = append(byCoordinator[g.Coordinator], &lags[i])
		}
	}
	ctx, cancel := patient(ctx, brokerPatience)
	defer cancel()
	var asking sync.WaitGroup
	for node, queues := range byCoordinator {
		asking.Go(func() {
			request := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
			request.UnknownTags.Set(tags.Queue, nil)
			for _, g := range queues {
				request.Groups = append(request.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.Name})
			}
			response, err := askBroker[*kmsg.DescribeShareGroupOffsetsResponse](ctx, a, node, request)
			for _, g := range queues {
				g.Partitions, g.Err = queuePartitions(g.Name, response, err)
			}
		})
	}
	asking.Wait()
}

// queuePartitions reads one group's part of the outcome of a request.
func queuePartitions(group string, response *kmsg.DescribeShareGroupOffsetsResponse, err error) (partitions []PartitionLag, _ error) {
	var topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	if err == nil {
		err = errLeftOut
		for _, g := range response.Groups {
			if g.GroupID == group {
				topics, err = g.Topics, responseError(g.ErrorCode, g.ErrorMessage, "")
			}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("fetch the offsets of group %q: %w", group, Typed(err))
	}
	for _, t := range topics {
		for _, d := range t.Partitions {
			p := PartitionLag{Topic: t.Topic, Partition: d.Partition, Committed: d.StartOffset, Records: d.Lag,
				Queue: unknownFigures, Err: responseError(d.ErrorCode, d.ErrorMessage, t.Topic)}
			if d.StartOffset < 0 && p.Err == nil { // Kafka stores it with the first acknowledgment
				p.Err = fmt.Errorf("the queue has no start offset yet in topic %q partition %d", t.Topic, d.Partition)
			}
			if p.Queue.Waiting = d.Lag; d.Lag < 0 { // Kafka tells only the lag
				p.Err = cmp.Or(p.Err, convert(kerr.LeaderNotAvailable, t.Topic, d.Partition))
			}
			d.UnknownTags.Each(func(tag uint32, value []byte) {
				if tag == tags.Queue {
					p.Err = cmp.Or(p.Err, json.Unmarshal(value, &p.Queue))
				}
			})
			partitions = append(partitions, p)
		}
	}
	slices.SortFunc(partitions, comparePartitions)
	return partitions, nil
}

// queueStarts returns the first offset that is not done in each partition; -1 if it cannot be read.
func (a *Admin) queueStarts(ctx context.Context, group string) (GroupOffsets, error) {
	request := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	response, err := request.RequestWith(ctx, a.client.prompt())
	if err != nil { // or a retry would ask a dead coordinator again
		a.client.kgo.ForceMetadataRefresh()
	}
	partitions, err := queuePartitions(group, response, err)
	starts := GroupOffsets{}
	for _, p := range partitions {
		starts.set(p.Topic, p.Partition, p.Committed)
	}
	return starts, err
}

func unreadableStarts(starts GroupOffsets) (unreadable []kadm.OffsetResponse) {
	for topic, partitions := range starts {
		for number, start := range partitions {
			if start < 0 {
				unreadable = append(unreadable, kadm.OffsetResponse{Offset: kadm.Offset{Topic: topic, Partition: number}, Err: kerr.KafkaStorageError})
			}
		}
	}
	return unreadable
}

func (a *Admin) seekQueue(ctx context.Context, plan SeekPlan) error {
	if err := a.checkQueue(ctx, plan.Group); err != nil {
		return err
	}
	request := kmsg.AlterShareGroupOffsetsRequest{GroupID: plan.Group}
	request.UnknownTags.Set(tags.OwnQueue, []byte{1})
	for i, m := range plan.Moves {
		if i == 0 || m.Topic != plan.Moves[i-1].Topic {
			request.Topics = append(request.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: m.Topic})
		}
		t := &request.Topics[len(request.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: m.Partition, StartOffset: m.To})
	}
	response, err := request.RequestWith(ctx, changer{a.client})
	if err != nil {
		return plan.failed(0, Typed(err))
	}
	moved, err := 0, responseError(response.ErrorCode, response.ErrorMessage, "")
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if err = cmp.Or(err, responseError(p.ErrorCode, p.ErrorMessage, t.Topic)); p.ErrorCode == 0 {
				moved++
			}
		}
	}
	if err != nil {
		return plan.failed(moved, err)
	}
	return nil
}

func (a *Admin) deleteQueueOffsets(ctx context.Context, group string, doomed GroupOffsets) error {
	all, err := a.queueStarts(ctx, group)
	if err != nil {
		return err
	}
	request := kmsg.DeleteShareGroupOffsetsRequest{GroupID: group}
	for topic, partitions := range doomed {
		if len(partitions) < len(all[topic]) {
			return fmt.Errorf("a queue forgets only whole topics; name %q without partitions", topic)
		}
		request.Topics = append(request.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	response, err := request.RequestWith(ctx, changer{a.client})
	if err != nil {
		return Typed(err)
	}
	faults := []error{responseError(response.ErrorCode, response.ErrorMessage, "")}
	for _, t := range response.Topics {
		faults = append(faults, responseError(t.ErrorCode, t.ErrorMessage, t.Topic))
	}
	return errors.Join(faults...)
}
