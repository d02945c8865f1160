package configs

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

// What one broker deletes is gone from all replicas. So each broker publishes its values of the keys
// that delete, and where the values differ, all brokers go by the one that keeps most.

// deletingKey is a broker key that decides what is deleted.
type deletingKey struct {
	// name is the strongest of the key's synonyms.
	name string
	// safer returns a value that keeps all that either of two valid values keeps. Values that mean the
	// same give the same result.
	safer func(a, b string) string
}

var deletingKeys = []deletingKey{
	{"log.cleaner.delete.retention.ms", higherLimit(0)},
	{"log.cleaner.min.compaction.lag.ms", higherLimit(0)},
	{"log.cleanup.policy", commonPolicies},
	{"log.retention.bytes", higherLimit(0)},
	{"log.retention.ms", higherLimit(0)},
	{keepKey, higherLimit(0)},
	{protocol.BackupKey, eitherTrue},
	{"offsets.retention.minutes", higherLimit(1)},
	{"producer.id.expiration.ms", higherLimit(0)},
	{"transactional.id.expiration.ms", higherLimit(0)},
}

// higherLimit returns deletingKey.safer for a limit. A value below least stands for no limit.
func higherLimit(least int64) func(a, b string) string {
	return func(a, b string) string {
		x, _ := strconv.ParseInt(a, 10, 64)
		y, _ := strconv.ParseInt(b, 10, 64)
		if min(x, y) < least {
			return "-1"
		}
		return strconv.FormatInt(max(x, y), 10)
	}
}

// commonPolicies returns the cleanup policies that both lists have. Deletion and compaction remove
// different records, so a choice between the two leaves neither.
func commonPolicies(a, b string) string {
	var common []string
	for _, policy := range []string{"compact", "delete"} {
		if slices.Contains(SplitList(a), policy) && slices.Contains(SplitList(b), policy) {
			common = append(common, policy)
		}
	}
	return strings.Join(common, ",")
}

func eitherTrue(a, b string) string { return strconv.FormatBool(a == "true" || b == "true") }

// DeletingDefaults returns the broker's values of the keys that delete.
func (s *Broker) DeletingDefaults() map[string]string {
	values := map[string]string{}
	for _, key := range deletingKeys {
		if topicKey, _ := defaultOf(key.name); topicKey != nil {
			// A synonym may give the value in another unit, as log.retention.hours does.
			values[key.name] = topicValue(topicKey.name, nil, s)
		} else {
			values[key.name] = s.text(key.name)
		}
	}
	return values
}

// Disagreement is a key that deletes, and of which brokers have different values.
type Disagreement struct {
	Key string
	// Values has each broker's value. Values that mean the same are spelled alike.
	Values map[metadata.NodeID]string
	// InForce is the value that keeps most.
	InForce string

	source kmsg.ConfigSource // of InForce
}

// differs reports whether a broker has another value than the one in force.
func (d Disagreement) differs() bool {
	isOther := func(value string) bool { return value != d.InForce }
	return slices.ContainsFunc(slices.Collect(maps.Values(d.Values)), isOther)
}

// Disagreements returns the keys that delete, and in which the brokers of a view differ.
func (d *Dynamic) Disagreements(view *metadata.View) (all []Disagreement) {
	for _, found := range compareBrokers(view, d.node, d.Published(view)) {
		if found.differs() {
			all = append(all, found)
		}
	}
	return all
}

// compareBrokers compares the brokers of a view in each key that deletes. own are the defaults of self.
func compareBrokers(view *metadata.View, self metadata.NodeID, own map[string]string) (all []Disagreement) {
	defaults := map[metadata.NodeID]map[string]string{}
	for b := range view.Brokers() {
		defaults[b.Node] = view.Defaults(b.Node)
	}
	defaults[self] = own // the view may still have those of the last start

	for _, key := range deletingKeys {
		all = append(all, key.compare(view, defaults))
	}
	return all
}

// compare collects the values that brokers with these defaults have for a key, and finds the safest.
func (k deletingKey) compare(view *metadata.View, defaults map[metadata.NodeID]map[string]string) Disagreement {
	definition, _ := findKey(brokerKeys, k.name)
	found := Disagreement{Key: k.name, Values: map[metadata.NodeID]string{}}
	sources := map[string][]kmsg.ConfigSource{} // by value
	for node, published := range defaults {
		value, known := published[k.name]
		if !known {
			// The broker is just joining, and leads nothing without its own value.
			continue
		}

		own := settingIn(view, node, sourced{k.name, value, publishedSource(published, k.name)})
		if definition.check(own.value) != nil {
			// Only a later version can have accepted it.
			continue
		}

		value = definition.canonical(own.value)
		value = k.safer(value, value)
		if len(found.Values) == 0 {
			found.InForce = value
		}
		found.Values[node] = value
		found.InForce = k.safer(found.InForce, value)
		sources[value] = append(sources[value], own.source)
	}

	// The policies that the brokers have in common may be the value of none of them.
	found.source = kmsg.ConfigSourceStaticBrokerConfig
	if ofInForce := sources[found.InForce]; len(ofInForce) > 0 {
		// Kafka numbers the stronger sources first.
		found.source = slices.Min(ofInForce)
	}
	return found
}

// settingIn returns the dynamic value that replaces a broker's static one, or else the static one.
func settingIn(view *metadata.View, node metadata.NodeID, static sourced) sourced {
	value, ofAll, isSet := view.BrokerConfig(node, static.name)
	switch {
	case !isSet:
		return static
	case ofAll:
		return sourced{static.name, value, kmsg.ConfigSourceDynamicDefaultBrokerConfig}
	}
	return sourced{static.name, value, kmsg.ConfigSourceDynamicBrokerConfig}
}

// settle returns the configuration of s with the values that are in force in place of its own.
func (s *Broker) settle(compared []Disagreement) *Broker {
	settled := map[string]sourced{}
	for _, d := range compared {
		// The built-in value counts as chosen on all brokers if one of them was given it.
		chosenElsewhere := d.source != kmsg.ConfigSourceDefaultConfig && s.sourceOf(d.Key) == kmsg.ConfigSourceDefaultConfig
		if d.differs() || chosenElsewhere {
			settled[d.Key] = sourced{d.Key, d.InForce, d.source}
		}
	}
	if len(settled) == 0 {
		return s
	}

	next := &Broker{static: s.static, remembered: s.remembered, memory: s.memory, perBroker: s.perBroker, clusterWide: s.clusterWide, settled: settled}
	next.parse()
	return next
}
