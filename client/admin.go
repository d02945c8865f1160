package client

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/rules/configvalue"
)

// Admin manages topics and consumer groups, tells their lag, and configures brokers. It uses
// the connections of its client and needs no closing.
//
// A call returns when its context ends. If it may have made its change, or the change may still be
// made, the error matches [ErrOutcomeUnknown].
type Admin struct {
	client *Client
	kadm   *kadm.Client
}

// TopicSpec is a topic as it should be.
type TopicSpec struct {
	// Name has 1 to 249 letters, digits, '.', '_' or '-'.
	Name string
	// Partitions is how many the topic has; 0: the broker's num.partitions.
	Partitions int
	// Replicas is how many copies each has; 0: the broker's
	// default.replication.factor.
	Replicas int
	// Configs are topic configurations such as retention.ms. Times and sizes may have a unit, as on
	// the command line: 7d, 1h30m, 1GB, 512MiB.
	Configs map[string]string
	// Keyed makes a topic for [TypedTopic.Append], [TypedTopic.Get] and [TypedTopic.History]. It
	// keeps its records unless Configs sets a retention, and cannot get more partitions.
	Keyed bool
}

// allConfigs adds the key that Keyed stands for.
func (s TopicSpec) allConfigs() map[string]string {
	configs := map[string]string{}
	if maps.Copy(configs, s.Configs); s.Keyed {
		configs[protocol.KeyedKey] = "true"
	}
	return configs
}

// Topic is a topic as it is.
type Topic struct {
	// Name is its name.
	Name string
	// ID is its identity in Kafka's text form; a topic that is deleted and
	// created again has another one.
	ID string
	// Internal is true for the cluster's own topics.
	Internal bool
	// Partitions are sorted by number.
	Partitions []Partition
}

// Replicas is the number of copies of the partition that has the most; while one is moved to
// other nodes, those that it leaves count too.
func (t Topic) Replicas() int {
	most := 0
	for _, p := range t.Partitions {
		most = max(most, len(p.Replicas))
	}
	return most
}

// Partition is a partition as it is.
type Partition struct {
	// ID is its number, counted from 0.
	ID int32
	// Leader is the node that serves it, -1 if there is none now.
	Leader int32
	// LeaderEpoch counts the changes of the leader; it is the Raft term.
	LeaderEpoch int32
	// Replicas are the nodes that hold it; the first is the preferred leader. While it is moved
	// these are the nodes that it comes to and those that it leaves.
	Replicas []int32
	// ISR are the replicas that have everything acknowledged.
	ISR []int32
}

// Difference is something in which a topic is not as its TopicSpec says.
type Difference struct {
	// What is "partitions", "replicas" or the name of a configuration.
	What string
	// Want is the value in the TopicSpec.
	Want string
	// Have is the topic's value.
	Have string
}

// Kadm is franz-go's admin client, for what this package leaves out.
func (a *Admin) Kadm() *kadm.Client { return a.kadm }

// Create makes a topic. One that exists already is an error that matches
// [ErrTopicExists]. If a response was lost, so that this call may have made the
// topic, the error also matches [ErrOutcomeUnknown].
func (a *Admin) Create(ctx context.Context, spec TopicSpec) error {
	if a.client.isClosed() {
		return fmt.Errorf("create topic: %w", ErrClosed)
	}
	// A number that the request cannot hold must not wrap around to one that the broker accepts.
	topic := ops.TopicSpec{
		Name:       spec.Name,
		Partitions: int32(min(max(cmp.Or(spec.Partitions, ops.BrokersDefault), math.MinInt32), math.MaxInt32)),
		Replicas:   int16(min(max(cmp.Or(spec.Replicas, ops.BrokersDefault), math.MinInt16), math.MaxInt16)),
		Configs:    map[string]string{},
	}
	for key, value := range spec.allConfigs() {
		plain, err := plainSetting(key, value)
		if err != nil {
			return fmt.Errorf("create topic %q: %w", spec.Name, err)
		}
		topic.Configs[key] = plain
	}
	guard := a.guardRepeat(kmsg.CreateTopics, kerr.TopicAlreadyExists)
	created, err := change(ctx, a.client, kmsg.CreateTopics, func(ctx context.Context) (ops.Created, error) {
		return ops.Creation{}.Create(ctx, a.client.kgo, topic)
	})
	if errors.Is(err, ops.ErrUnnamed) {
		return fmt.Errorf("create topic %q: %w", spec.Name, ops.ErrUnnamed)
	}
	if err != nil {
		return fmt.Errorf("create topic: %w", convert(err, spec.Name, -1))
	}
	if created.Err() != nil {
		return fmt.Errorf("create topic: %w", guard(withMessage(created.Err(), created.Message(), spec.Name)))
	}
	return nil
}

// Ensure makes a topic if there is none of that name, and otherwise tells in
// what it differs from spec; it never changes a topic. Values that spec leaves
// out are not compared.
func (a *Admin) Ensure(ctx context.Context, spec TopicSpec) (created bool, differences []Difference, err error) {
	err = a.client.awaitBrokers(ctx, "Ensure", func() (err error) {
		created, differences, err = a.ensure(ctx, spec)
		return err
	})
	return created, differences, err
}

// ensure is one attempt of Ensure.
func (a *Admin) ensure(ctx context.Context, spec TopicSpec) (created bool, differences []Difference, err error) {
	err = a.Create(ctx, spec)
	if err == nil {
		return true, nil, nil
	}
	if !errors.Is(err, ErrTopicExists) {
		return false, nil, err
	}

	topic, err := a.Describe(ctx, spec.Name)
	if err != nil {
		return false, nil, err
	}
	if spec.Partitions != 0 && spec.Partitions != len(topic.Partitions) {
		differences = append(differences, Difference{"partitions", fmt.Sprint(spec.Partitions), fmt.Sprint(len(topic.Partitions))})
	}
	if spec.Replicas != 0 {
		if has := a.replicasToBe(ctx, topic); !has.Is(spec.Replicas) {
			differences = append(differences, Difference{"replicas", fmt.Sprint(spec.Replicas), fmt.Sprint(has)})
		}
	}

	if spec.Configs = spec.allConfigs(); len(spec.Configs) == 0 {
		return false, differences, nil
	}
	have, err := a.Configs(ctx, spec.Name)
	if err != nil {
		return false, nil, err
	}
	for key, want := range spec.Configs {
		plain, _ := plainSetting(key, want) // Create has checked it
		if !configvalue.Same(plain, have[key]) && !surpassed(key, want, have[key]) {
			differences = append(differences, Difference{key, want, have[key]})
		}
	}
	slices.SortFunc(differences, func(a, b Difference) int { return strings.Compare(a.What, b.What) })
	return false, differences, nil
}

// replicasToBe counts a topic's replicas without those that leave a partition which is being moved.
func (a *Admin) replicasToBe(ctx context.Context, topic Topic) rules.ReplicaRange {
	asked := kmsg.ListPartitionReassignmentsRequestTopic{Topic: topic.Name}
	for _, p := range topic.Partitions {
		asked.Partitions = append(asked.Partitions, p.ID)
	}
	request := kmsg.NewPtrListPartitionReassignmentsRequest()
	request.Topics = append(request.Topics, asked)

	// A client that may not ask takes all replicas for staying.
	request.UnknownTags.Set(tags.Optional, nil)
	response, _, _ := sharing(ctx, &a.client.shared, func(ctx context.Context) (*kmsg.ListPartitionReassignmentsResponse, error) {
		return request.RequestWith(ctx, a.client.kgo)
	})

	leaving := map[int32]int{}
	if response != nil && len(response.Topics) == 1 {
		for _, p := range response.Topics[0].Partitions {
			leaving[p.Partition] = len(p.RemovingReplicas)
		}
	}

	var staying rules.ReplicaRange
	for _, p := range topic.Partitions {
		staying = staying.With(len(p.Replicas) - leaving[p.ID])
	}
	return staying
}

// surpassed reports a min.insync.replicas that was asked for and is below the one in
// force: a majority of the replicas, which the broker never goes below. The topic is
// as was asked, and more.
func surpassed(key, want, inForce string) bool {
	if key != protocol.MinInSyncKey {
		return false
	}
	asked, err := strconv.Atoi(want)
	has, hasErr := strconv.Atoi(inForce)
	return err == nil && hasErr == nil && asked < has
}

// List gives all topics, sorted by name; the cluster's own only if asked for.
func (a *Admin) List(ctx context.Context, internal bool) ([]Topic, error) {
	if a.client.isClosed() {
		return nil, fmt.Errorf("list topics: %w", ErrClosed)
	}
	list := a.kadm.ListTopics
	if internal {
		list = a.kadm.ListTopicsWithInternal
	}
	details, err := abandoning(ctx, func() (kadm.TopicDetails, error) { return list(fresh(ctx)) })
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", convert(err, "", -1))
	}
	topics := make([]Topic, 0, len(details))
	for _, d := range details.Sorted() {
		if d.Err == nil {
			topics = append(topics, toTopic(d))
		}
	}
	return topics, nil
}

// Describe gives one topic; if there is none the error matches [ErrUnknownTopic]. It
// asks again while the answer may pass: a broker may hear a moment later of a topic
// that another one has just made.
func (a *Admin) Describe(ctx context.Context, name string) (Topic, error) {
	if a.client.isClosed() {
		return Topic{}, fmt.Errorf("describe topic: %w", ErrClosed)
	}
	return retry(ctx, func(ctx context.Context) (Topic, error) { return a.describe(ctx, name) })
}

// describe asks once.
func (a *Admin) describe(ctx context.Context, name string) (Topic, error) {
	details, err := abandoning(ctx, func() (kadm.TopicDetails, error) { return a.kadm.ListTopicsWithInternal(fresh(ctx), name) })
	if err != nil {
		return Topic{}, fmt.Errorf("describe topic: %w", convert(err, name, -1))
	}
	d, ok := details[name]
	if !ok {
		return Topic{}, fmt.Errorf("describe topic %q: the broker's answer does not name it", name)
	}
	if d.Err != nil {
		return Topic{}, fmt.Errorf("describe topic: %w", convert(d.Err, name, -1))
	}
	return toTopic(d), nil
}

// Configs gives the configurations in force for a topic. Secret ones have no
// value. It asks again as Describe does.
func (a *Admin) Configs(ctx context.Context, name string) (map[string]string, error) {
	described, err := a.DescribeConfigs(ctx, TopicResource(name))
	if err != nil {
		return nil, err
	}
	configs := map[string]string{}
	for _, c := range described {
		configs[c.Key] = c.Value
	}
	return configs, nil
}

// Delete removes topics with all their records. The error, if any, joins those
// of all topics that were not deleted.
func (a *Admin) Delete(ctx context.Context, names ...string) error {
	if a.client.isClosed() {
		return fmt.Errorf("delete topic: %w", ErrClosed)
	}
	guard := a.guardRepeat(kmsg.DeleteTopics, kerr.UnknownTopicOrPartition)
	answer, err := change(ctx, a.client, kmsg.DeleteTopics, func(ctx context.Context) (kadm.DeleteTopicResponses, error) {
		return a.kadm.DeleteTopics(ctx, names...)
	})
	if err != nil {
		return fmt.Errorf("delete topic: %w", convert(err, "", -1))
	}
	var faults []error
	for _, deleted := range answer.Sorted() {
		if deleted.Err != nil {
			faults = append(faults, fmt.Errorf("delete topic: %w", guard(withMessage(deleted.Err, deleted.ErrMessage, deleted.Topic))))
		} else {
			a.client.sender.forget(deleted.Topic)
		}
	}
	return errors.Join(faults...)
}

// fresh makes kadm ask for metadata: without authorized operations it may answer
// from what the client has known for up to five seconds, and show a topic that
// was just deleted, or a leader that is dead.
func fresh(ctx context.Context) context.Context { return kadm.WithAuthorizedOps(ctx) }

func toTopic(d kadm.TopicDetail) Topic {
	t := Topic{Name: d.Topic, ID: base64.RawURLEncoding.EncodeToString(d.ID[:]), Internal: d.IsInternal}
	for _, p := range d.Partitions.Sorted() {
		t.Partitions = append(t.Partitions, Partition{
			ID: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR,
		})
	}
	return t
}
