package transfer

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// Listing is a cluster's ID and its selected topics.
type Listing struct {
	ID     string
	Topics map[string]*Listed
}

// Listed is a topic on one side.
type Listed struct {
	ID          [16]byte // zero if Kafka's inter.broker.protocol.version is below 2.8
	Partitions  int32
	Replicas    int               // of the first partition
	Values      map[string]string // the effective settings
	Own         map[string]bool   // the keys that are set on the topic
	FromBrokers map[string]bool   // the keys that it inherits from a setting of the brokers
	Fault       *Error            // why the settings are not known

	allowed int32 // a bit for each operation
	// inheritedRetentions are those that it would have without its own, by key. They are known only on the target.
	inheritedRetentions map[string]string
}

// IDText returns a topic's ID as Kafka prints it.
func IDText(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// Origin returns the IDs of what the topic is a copy of, which are empty if it is none.
func (l *Listed) Origin() (cluster, topic string) {
	cluster, topic, _ = protocol.SplitImportSource(l.Values[protocol.ImportSourceKey])
	return cluster, topic
}

// Is reports whether a boolean key is true. l may be nil.
func (l *Listed) Is(key string) bool { return l != nil && protocol.IsTrue(l.Values, key) }

// HasPolicy reports whether cleanup.policy names a policy.
func (l *Listed) HasPolicy(policy string) bool {
	return strings.Contains(l.Values[protocol.CleanupPolicyKey], policy)
}

// Lacks returns a denial if the cluster has said that the user lacks one of the operations.
func (l *Listed) Lacks(side Side, name string, operations ...kmsg.ACLOperation) *Error {
	var missing []string
	for _, o := range operations {
		if l.allowed > 0 && l.allowed&(1<<o|1<<kmsg.ACLOperationAll) == 0 {
			missing = append(missing, o.String())
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return side.Failed("topic "+name, Rejection(kerr.TopicAuthorizationFailed, "the user lacks "+Some(missing)))
}

// List returns the selected topics without their settings.
func (c *Cluster) List(ctx context.Context, selects func(string) bool) (l Listing, err error) {
	err = c.Do(ctx, "list the topics", func(ctx context.Context) error {
		response, err := ops.MetadataQuery{AllTopics: true, Operations: true}.Ask(ctx, c.Kgo())
		if err != nil {
			return err
		}

		leaving := sync.OnceValue(func() leavingReplicas { return c.findLeavingReplicas(ctx) })
		l = Listing{ID: *cmp.Or(response.ClusterID, new("")), Topics: map[string]*Listed{}}
		for _, t := range response.Topics {
			if t.Topic == nil || t.IsInternal || !selects(*t.Topic) {
				continue
			}
			if len(t.Partitions) == 0 { // it is being created
				return fmt.Errorf("topic %s: %w", *t.Topic, kerr.LeaderNotAvailable)
			}
			l.Topics[*t.Topic] = &Listed{
				ID:         t.TopicID,
				Partitions: int32(len(t.Partitions)),
				Replicas:   mostReplicas(t, leaving),
				allowed:    t.AuthorizedOperations,
			}
		}
		return nil
	})
	return l, err
}

// Describe is List with the named settings, or with all.
func (c *Cluster) Describe(ctx context.Context, selects func(string) bool, keys ...string) (Listing, error) {
	l, err := c.List(ctx, selects)
	if err != nil {
		return l, err
	}

	const topicsPerRequest = 200
	for names := range slices.Chunk(sortedKeys(l.Topics), topicsPerRequest) {
		err := c.Do(ctx, "read the topics' settings", func(ctx context.Context) error { return c.addSettings(ctx, l, names, keys) })
		if err != nil {
			return l, err
		}
	}
	return l, nil
}

// addSettings fills in the settings of some of a listing's topics.
func (c *Cluster) addSettings(ctx context.Context, l Listing, names, keys []string) error {
	query := ops.ConfigsQuery{Kind: kmsg.ConfigResourceTypeTopic, Names: names, Keys: keys, Synonyms: c.Side == Target}
	described, err := query.Ask(ctx, c.Kgo())
	if err != nil {
		return err
	}

	for _, r := range described {
		t := l.Topics[r.ResourceName]
		err := Rejection(kerr.ErrorForCode(r.ErrorCode), "")
		switch {
		case t == nil, errors.Is(err, kerr.UnknownTopicOrPartition):
			// The topic was deleted since the listing.
			delete(l.Topics, r.ResourceName)
			continue
		case errors.Is(err, client.ErrDenied):
			t.Fault = c.Side.Failed("read the settings of topic "+r.ResourceName, err)
		case err != nil:
			return err
		}

		t.Values = map[string]string{}
		t.Own = map[string]bool{}
		t.FromBrokers = map[string]bool{}
		t.inheritedRetentions = map[string]string{}
		for _, s := range r.Configs {
			if s.Value != nil {
				t.Values[s.Name] = *s.Value
				t.Own[s.Name] = s.Source == kmsg.ConfigSourceDynamicTopicConfig
				t.FromBrokers[s.Name] = !t.Own[s.Name] && s.Source != kmsg.ConfigSourceDefaultConfig
			}
			if WaitsForReaders(s.Name) {
				t.inheritedRetentions[s.Name] = inheritedValue(s)
			}
		}
	}

	for _, name := range names {
		if t := l.Topics[name]; t != nil && t.Values == nil {
			return fmt.Errorf("topic %s: %w", name, errOmitted)
		}
	}
	return nil
}

// CopySpec is a topic that is to take imports.
type CopySpec struct {
	Name string
	// CopyOf is its millrace.import.source.
	CopyOf     string
	Partitions int32
	// Replicas is 0 for the cluster's default.
	Replicas int
	Settings map[string]string
}

// CreateCopy creates a copy, or with validate only asks whether the cluster would. A topic that exists
// is no error: its import key tells whose it is.
func (c *Cluster) CreateCopy(ctx context.Context, spec CopySpec, validate bool) error {
	topic := ops.TopicSpec{Name: spec.Name, Partitions: spec.Partitions, Replicas: int16(cmp.Or(spec.Replicas, ops.BrokersDefault))}
	topic.Configs = map[string]string{protocol.ImportSourceKey: spec.CopyOf}
	maps.Copy(topic.Configs, spec.Settings)

	return c.Do(ctx, "create topic "+spec.Name, func(ctx context.Context) error {
		created, err := ops.Creation{ValidateOnly: validate}.Create(ctx, c.Kgo(), topic)
		if err != nil {
			return err
		}
		if err := created.Err(); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return Rejection(err, created.Message())
		}

		// The right to create a topic does not include seeing it, and a listing would just omit it.
		described, err := ops.ConfigsQuery{Kind: kmsg.ConfigResourceTypeTopic, Names: []string{spec.Name}}.Ask(ctx, c.Kgo())
		if len(described) == 1 && described[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return kerr.TopicAuthorizationFailed
		}
		return err
	})
}

// Alter sets the keys of a topic, and deletes those without a value.
func (c *Cluster) Alter(ctx context.Context, topic string, changes map[string]*string) error {
	return c.alter(ctx, topic, editsOf(changes))
}

// Promote makes a copy writable. With pause it pauses a schedule in the same step.
func (c *Cluster) Promote(ctx context.Context, topic string, pause bool) error {
	promotion := configEdit{Name: protocol.ImportSourceKey, Op: kmsg.IncrementalAlterConfigOpDelete}
	promotion.UnknownTags.Set(tags.Promote, nil)

	edits := []configEdit{promotion}
	if pause {
		edits = append(edits, configEdit{Name: protocol.SchedulePausedKey, Value: new("true")})
	}
	return c.alter(ctx, topic, edits)
}

type configEdit = kmsg.IncrementalAlterConfigsRequestResourceConfig

func editsOf(changes map[string]*string) (edits []configEdit) {
	for key, value := range changes {
		edit := configEdit{Op: kmsg.IncrementalAlterConfigOpSet, Name: key, Value: value}
		if value == nil {
			edit.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		edits = append(edits, edit)
	}
	return edits
}

func (c *Cluster) alter(ctx context.Context, topic string, edits []configEdit) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, Configs: edits}

	return c.Do(ctx, "alter topic "+topic, func(ctx context.Context) error {
		request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
		response, err := request.RequestWith(ctx, c.Kgo())
		if err != nil {
			return err
		}
		if len(response.Resources) != 1 {
			return errOmitted
		}

		result := response.Resources[0]
		return Rejection(kerr.ErrorForCode(result.ErrorCode), *cmp.Or(result.ErrorMessage, new("")))
	})
}
