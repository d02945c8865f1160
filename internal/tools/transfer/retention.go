package transfer

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// A retention of records or tombstones that nobody has chosen waits for readers, and one that is set on a
// topic does not. So a copy is not given such a retention, unless the target's default would keep less.

// builtInRetentions has the built-in values of those keys, here as in Kafka.
var builtInRetentions = map[string]string{
	protocol.RetentionMsKey:     "604800000",
	protocol.DeleteRetentionKey: "86400000",
}

// WaitsForReaders reports whether a key is a retention that waits for readers unless it is chosen.
func WaitsForReaders(key string) bool {
	_, waits := builtInRetentions[key]
	return waits
}

// unchosenRetentions returns the keys in which the topic has a built-in retention. The value counts too,
// since Kafka calls retention.ms a default when its brokers set log.retention.hours.
func (l *Listed) unchosenRetentions() (keys []string) {
	for key, builtIn := range builtInRetentions {
		if !l.Own[key] && !l.FromBrokers[key] && l.Values[key] == builtIn {
			keys = append(keys, key)
		}
	}
	return keys
}

// leaveRetentions takes out the unchosen retentions that the copy can inherit from a target with these
// defaults.
func (s *CopySettings) leaveRetentions(source *Listed, overrides, targetDefaults map[string]string) {
	for _, key := range source.unchosenRetentions() {
		_, overridden := overrides[key]
		inherited := targetDefaults[key]
		if !overridden && inherited != "" && !rules.RemovesRecords(key, source.Values[key], inherited) {
			delete(s.Settings, key)
		}
	}
}

// inheritedValue returns what a topic's key would be if the topic did not set it, or "" if the response
// does not tell.
func inheritedValue(described kmsg.DescribeConfigsResponseResourceConfig) string {
	for _, s := range described.ConfigSynonyms {
		if s.Source != kmsg.ConfigSourceDynamicTopicConfig && s.Value != nil {
			return rules.FromSynonym(described.Name, s.Name, *s.Value)
		}
	}
	return ""
}

// DefaultRetention finds out which retentions the target gives a topic that sets none.
type DefaultRetention struct {
	Target *Cluster
	// ofNewTopics is the target's answer, once it has given one.
	ofNewTopics map[string]string
}

// For returns the defaults for the copy of a source by their keys, or none if they do not matter or are not
// known. there is the target's topic of that name, or nil.
func (d *DefaultRetention) For(ctx context.Context, name string, source, there *Listed) map[string]string {
	switch {
	case source == nil || len(source.unchosenRetentions()) == 0:
		return nil
	case there != nil:
		return there.inheritedRetentions
	case len(d.ofNewTopics) > 0:
		return d.ofNewTopics
	}

	// If this trial fails, so will the creation of the copy, which then tells why.
	d.ofNewTopics = map[string]string{}
	_ = d.Target.Do(ctx, "ask for the default retention", func(ctx context.Context) error {
		created, err := ops.Creation{ValidateOnly: true}.Create(ctx, d.Target.Kgo(), ops.TopicSpec{Name: name, Partitions: 1, Replicas: 1})
		for key := range builtInRetentions {
			if value, isTold := created.Config(key); isTold {
				d.ofNewTopics[key] = value
			}
		}
		return cmp.Or(err, created.Err())
	})
	return d.ofNewTopics
}
