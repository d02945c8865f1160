package client

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/rules"
)

// Resource is something that has configurations: a topic, a group, a broker, or all brokers.
type Resource struct {
	kind kmsg.ConfigResourceType
	name string
}

// TopicResource is a topic.
func TopicResource(name string) Resource { return Resource{kmsg.ConfigResourceTypeTopic, name} }

// GroupResource is a consumer group, which need not exist yet. Its configurations, such as
// consumer.session.timeout.ms, apply to members with [ConsumerProtocol], and share.* to a queue.
func GroupResource(name string) Resource { return Resource{kmsg.ConfigResourceTypeGroupConfig, name} }

// BrokerResource is one broker, which has to be up.
func BrokerResource(node int32) Resource {
	return Resource{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(node))}
}

// ClusterResource is all brokers, also those that join later.
func ClusterResource() Resource { return Resource{kind: kmsg.ConfigResourceTypeBroker} }

// String is "topic NAME", "group NAME", "broker NODE" or "cluster".
func (r Resource) String() string {
	if r == ClusterResource() {
		return "cluster"
	}
	return strings.TrimSuffix(strings.ToLower(r.kind.String()), "_config") + " " + r.name
}

// answered is the error in a broker's answer about the resource, or nil.
func (r Resource) answered(code int16, message *string) error {
	topic := ""
	if r.kind == kmsg.ConfigResourceTypeTopic {
		topic = r.name
	}
	return responseError(code, message, topic)
}

func textOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// Source is where a value comes from; of two sources the lower is the stronger, except that
// [SourceGroup] is the strongest for a group.
type Source int8

// The sources, with the numbers of the protocol.
const (
	// SourceTopic is set on the topic.
	SourceTopic Source = iota + 1
	// SourceBroker was altered for one broker.
	SourceBroker
	// SourceCluster was altered for all brokers.
	SourceCluster
	// SourceStatic is what the broker was started with.
	SourceStatic
	// SourceDefault is built in.
	SourceDefault
	// SourceGroup is set on the group.
	SourceGroup Source = 8
)

// String is "topic", "broker", "cluster", "static", "default", "group" or "unknown".
func (s Source) String() string {
	if s == SourceGroup {
		return "group"
	}
	if s < SourceTopic || s > SourceDefault {
		return "unknown"
	}
	return [...]string{"topic", "broker", "cluster", "static", "default"}[s-SourceTopic]
}

// Setting is a value that one source gives a key.
type Setting struct {
	// Key is its name there.
	Key string
	// Value is in the unit of that key; empty if there is none.
	Value string
	// Source is where it is set.
	Source Source
}

// Config is a configuration as it is in force.
type Config struct {
	Setting
	// ReadOnly says that it cannot be altered.
	ReadOnly bool
	// Doc says what it does.
	Doc string
	// Synonyms are all settings that give it a value, the strongest first.
	Synonyms []Setting
}

// ConfigChange is an operation on one key, for [Admin.AlterConfigs].
type ConfigChange struct {
	op         kmsg.IncrementalAlterConfigOp
	key, value string
}

// plainSetting takes the unit out of a value. Its error is the one that a broker would give.
func plainSetting(key, value string) (string, error) {
	plain, err := rules.PlainSetting(key, value)
	if err != nil {
		return "", withMessage(kerr.InvalidConfig, err.Error(), "")
	}
	return plain, nil
}

// SetConfig gives a key a value. A time or a size may have a unit, such as 7d or 1GB.
func SetConfig(key, value string) ConfigChange {
	return ConfigChange{kmsg.IncrementalAlterConfigOpSet, key, value}
}

// DeleteConfig has a key take its value from the next weaker source.
func DeleteConfig(key string) ConfigChange {
	return ConfigChange{op: kmsg.IncrementalAlterConfigOpDelete, key: key}
}

// AppendConfig adds items to a list such as cleanup.policy, unless it has them.
func AppendConfig(key string, items ...string) ConfigChange {
	return ConfigChange{kmsg.IncrementalAlterConfigOpAppend, key, strings.Join(items, ",")}
}

// SubtractConfig takes items out of a list.
func SubtractConfig(key string, items ...string) ConfigChange {
	return ConfigChange{kmsg.IncrementalAlterConfigOpSubtract, key, strings.Join(items, ",")}
}

// DescribeConfigs gives the configurations of a resource, sorted by key; of [ClusterResource]
// only those that were altered for it. It asks again as Describe does.
func (a *Admin) DescribeConfigs(ctx context.Context, r Resource) ([]Config, error) {
	if a.client.isClosed() {
		return nil, fmt.Errorf("describe configurations: %w", ErrClosed)
	}
	configs, err := retry(ctx, func(ctx context.Context) ([]Config, error) { return a.describeConfigs(ctx, r) })
	if err != nil {
		return nil, fmt.Errorf("describe configurations: %w", err)
	}
	return configs, nil
}

// describeConfigs asks once, for these keys or for all if none are given.
func (a *Admin) describeConfigs(ctx context.Context, r Resource, keys ...string) ([]Config, error) {
	query := ops.ConfigsQuery{Kind: r.kind, Names: []string{r.name}, Keys: keys, Synonyms: true, Documentation: true}
	described, err := query.Ask(ctx, a.client.prompt())
	if err != nil {
		return nil, Typed(err)
	}
	var configs []Config
	for _, resource := range described {
		if err := r.answered(resource.ErrorCode, resource.ErrorMessage); err != nil {
			return nil, err
		}
		for _, c := range resource.Configs {
			config := Config{Setting: Setting{c.Name, textOf(c.Value), Source(c.Source)}, ReadOnly: c.ReadOnly, Doc: textOf(c.Documentation)}
			for _, s := range c.ConfigSynonyms {
				config.Synonyms = append(config.Synonyms, Setting{s.Name, textOf(s.Value), Source(s.Source)})
			}
			configs = append(configs, config)
		}
	}
	slices.SortFunc(configs, func(a, b Config) int { return strings.Compare(a.Key, b.Key) })
	return configs, nil
}

// AlterConfigs makes all changes or none; other keys stay as they are, whoever alters them
// meanwhile. After a time-out it is not known which; making the same changes again is safe.
func (a *Admin) AlterConfigs(ctx context.Context, r Resource, changes ...ConfigChange) error {
	return a.alterConfigs(ctx, r, changes, false)
}

// ValidateConfigs answers as AlterConfigs would, and changes nothing.
func (a *Admin) ValidateConfigs(ctx context.Context, r Resource, changes ...ConfigChange) error {
	return a.alterConfigs(ctx, r, changes, true)
}

func (a *Admin) alterConfigs(ctx context.Context, r Resource, changes []ConfigChange, validate bool) error {
	if a.client.isClosed() {
		return fmt.Errorf("alter configurations: %w", ErrClosed)
	}
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: r.kind, ResourceName: r.name}
	for _, c := range changes {
		plain, err := plainSetting(c.key, c.value)
		if err != nil {
			return fmt.Errorf("alter configurations: %w", err)
		}
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.key, Op: c.op, Value: &plain})
	}
	request := kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validate, Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	answer, err := request.RequestWith(ctx, changer{a.client})
	if r.kind == kmsg.ConfigResourceTypeTopic { // max.message.bytes may have changed
		a.client.sender.invalidate(r.name)
	} else {
		a.client.sender.invalidateAll()
	}
	switch {
	case err != nil:
	case len(answer.Resources) != 1:
		err = fmt.Errorf("the broker's answer does not name the %s", r)
	default:
		err = unknownIfTimedOut(r.answered(answer.Resources[0].ErrorCode, answer.Resources[0].ErrorMessage))
	}
	if validate {
		err = whyUnconfirmed(err) // nothing was to be changed
	}
	if err != nil {
		return fmt.Errorf("alter configurations: %w", Typed(err))
	}
	return nil
}

// Resources lists all brokers and topics, the cluster's own included.
func (a *Admin) Resources(ctx context.Context) ([]Resource, error) {
	if a.client.isClosed() {
		return nil, fmt.Errorf("list resources: %w", ErrClosed)
	}
	request := kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeBroker), int8(kmsg.ConfigResourceTypeTopic)}}
	answer, err := request.RequestWith(ctx, a.client.prompt())
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("list resources: %w", Typed(err))
	}
	var all []Resource
	for _, r := range answer.ConfigResources {
		all = append(all, Resource{kmsg.ConfigResourceType(r.Type), r.Name})
	}
	return all, nil
}

// Grow adds partitions to a topic until it has so many; a number that is not higher than the
// present one is an error that matches [ErrInvalidTopic]. Records stay where they are, so the
// next ones of a key may go to another partition than those before.
func (a *Admin) Grow(ctx context.Context, topic string, partitions int) error {
	return a.grow(ctx, topic, partitions, false)
}

// ValidateGrow answers as Grow would, and changes nothing.
func (a *Admin) ValidateGrow(ctx context.Context, topic string, partitions int) error {
	return a.grow(ctx, topic, partitions, true)
}

func (a *Admin) grow(ctx context.Context, topic string, partitions int, validate bool) error {
	if a.client.isClosed() {
		return fmt.Errorf("add partitions: %w", ErrClosed)
	}
	ask := a.kadm.UpdatePartitions
	if validate {
		ask = a.kadm.ValidateUpdatePartitions
	}
	guard := a.guardRepeat(kmsg.CreatePartitions, kerr.InvalidPartitions)
	answers, err := change(ctx, a.client, kmsg.CreatePartitions, func(ctx context.Context) (kadm.CreatePartitionsResponses, error) {
		return ask(ctx, min(max(partitions, 0), math.MaxInt32), topic)
	})
	switch answer, named := answers[topic]; {
	case err != nil:
		err = convert(err, topic, -1)
	case !named:
		return fmt.Errorf("add partitions to %q: the broker's answer does not name it", topic)
	case answer.Err != nil:
		err = guard(withMessage(answer.Err, answer.ErrMessage, topic))
	}
	if validate {
		err = whyUnconfirmed(err) // nothing was to be changed
	}
	if err != nil {
		return fmt.Errorf("add partitions: %w", err)
	}
	if !validate {
		a.client.kgo.ForceMetadataRefresh() // so that this client produces to the new partitions
	}
	return nil
}
