package configs

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules/margin"
	"github.com/millrace/millrace/replication/metadata"
)

// Description is one key in a DescribeConfigs response.
type Description = kmsg.DescribeConfigsResponseResourceConfig

// DescribeTopic lists the keys of a topic. Each reads back as it was set. If the effective value
// differs, the documentation and a last synonym say so.
func (s *Broker) DescribeTopic(t *metadata.Topic) []Description {
	all := make([]Description, 0, len(topicKeys))
	for i := range topicKeys {
		key := &topicKeys[i]
		described := s.describeTopicKey(t, key)
		_, isSet := t.Configs[key.name]
		if !key.hidden || isSet || described.Source != kmsg.ConfigSourceDefaultConfig {
			all = append(all, described)
		}
	}
	return all
}

// DescribeOwnKeys is DescribeTopic for only the keys that are set on the topic.
func (s *Broker) DescribeOwnKeys(t *metadata.Topic) (own []Description) {
	for _, name := range sortedKeys(t.Configs) {
		if key, known := findKey(topicKeys, name); known && name != protocol.OriginKey {
			own = append(own, s.describeTopicKey(t, key))
		}
	}
	return own
}

func (s *Broker) describeTopicKey(t *metadata.Topic, key *configKey) Description {
	own := kmsg.ConfigSourceDynamicTopicConfig
	if key.name == protocol.OriginKey {
		// Tools such as Terraform and MirrorMaker delete or copy the keys that a user has set, and leave defaults alone.
		own = kmsg.ConfigSourceDefaultConfig
	}

	resolved := effective(key, t.Configs, own, s)
	inForce, differs := key.capped(resolved.value)
	if key.name == protocol.MinInSyncKey && len(t.Partitions) > 0 {
		inForce = int64(margin.WriteNeeds(t.Partitions[0].Needed(), s.MinInSync(t)))
		differs = inForce != key.uncapped(resolved.value)
	}

	doc := key.documentation()
	if t.Internal && !followedBy(t, key.name) && !key.ignored() {
		doc += " An internal topic does not follow this key."
	}
	if differs {
		resolved.chain = append(resolved.chain, sourced{protocol.EffectivePrefix + key.name, strconv.FormatInt(inForce, 10), kmsg.ConfigSourceDefaultConfig})
		doc = fmt.Sprintf("In force for this topic: %d. %s", inForce, doc)
	}

	described := describeKey(key, resolved, whyReadOnly(t, key.name) != "")
	described.Documentation = &doc
	return described
}

// DescribeNewTopic lists the keys of a new topic for a CreateTopics response, which has the values
// as they were typed, including those inherited from broker keys.
func (s *Broker) DescribeNewTopic(configs map[string]string, internal bool) (all []kmsg.CreateTopicsResponseTopicConfig) {
	for _, d := range s.DescribeTopic(&metadata.Topic{Configs: configs, Internal: internal}) {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		c.Name, c.Value, c.Source, c.ReadOnly = d.Name, d.Value, int8(d.Source), d.ReadOnly
		if typed, ok := configs[d.Name]; ok {
			c.Value = &typed
		} else if inherited := d.ConfigSynonyms[0].Value; sameValue(d.Name, *inherited, *d.Value) {
			c.Value = inherited
		}
		all = append(all, c)
	}
	return all
}

// DescribeClusterWide lists the dynamic configs of all brokers, as they were typed, as Kafka does.
func DescribeClusterWide(view *metadata.View) (all []Description) {
	altered := markValues(view)
	maps.Copy(altered, view.BrokerConfigs(metadata.EveryBroker))
	for _, name := range sortedKeys(altered) {
		if key, ok := findKey(brokerKeys, name); ok {
			all = append(all, describeKey(key, settingOf(sourced{name, altered[name], kmsg.ConfigSourceDynamicDefaultBrokerConfig}), false))
		}
	}
	return all
}

// Describe lists the keys of the broker with that id, which has started with s. For a key
// that stands for a flag and is not set, startup gives the value.
func (s *Broker) Describe(view *metadata.View, id metadata.NodeID, startup Startup) (all []Description) {
	settings := s.Overlay(PerBroker(view, id), view.BrokerConfigs(metadata.EveryBroker))
	for i := range brokerKeys {
		key := &brokerKeys[i]
		resolved := settings.resolve(key)
		switch unset := resolved.source == kmsg.ConfigSourceDefaultConfig; {
		case key.hidden && unset:
			continue
		case unset && startup.value(key.name) != "":
			resolved = settingOf(sourced{key.name, startup.value(key.name), kmsg.ConfigSourceStaticBrokerConfig})
		case key.name == replaceAfterKey && settings.keepsOldReplacement(view):
			resolved = settingOf(sourced{key.name, "-1", kmsg.ConfigSourceDefaultConfig})
		case IsSecurityMark(key.name):
			resolved = s.resolveMark(key, view)
		case key.name == protocol.DrainedKey && view.Drained(id):
			resolved = settingOf(sourced{key.name, "true", kmsg.ConfigSourceDynamicBrokerConfig}, resolved.chain[0])
		}

		described := describeKey(key, resolved, !key.alterable() || IsSecurityMark(key.name)) // not for one broker
		if value, has := s.remembered[key.name]; has && value == resolved.value {
			*described.Documentation += rememberedDoc + key.name
		}
		all = append(all, described)
	}
	for _, name := range sortedKeys(s.static) { // those of single listeners
		if _, listed := findKey(brokerKeys, name); !listed {
			key, _ := staticKey(name)
			all = append(all, describeKey(key, settingOf(sourced{name, key.canonical(s.static[name]), kmsg.ConfigSourceStaticBrokerConfig}), true))
		}
	}
	slices.SortFunc(all, func(a, b Description) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// DescribeShared lists the shared keys of another broker, whose static configuration is not known
// here.
func DescribeShared(view *metadata.View, id metadata.NodeID) []Description {
	return slices.DeleteFunc(new(Broker).Describe(view, id, Startup{}), func(d Description) bool { return !Shared(d.Name) })
}

// Shared reports whether name is a broker key that any broker can describe for any other.
func Shared(name string) bool {
	key, ok := findKey(brokerKeys, name)
	return ok && key.shared
}

// settingOf returns the setting whose value is the first of the chain.
func settingOf(chain ...sourced) setting { return setting{chain[0].value, chain[0].source, chain} }

func describeKey(key *configKey, s setting, readOnly bool) Description {
	c := kmsg.NewDescribeConfigsResponseResourceConfig()
	c.Name, c.Source, c.ReadOnly, c.IsSensitive = key.name, s.source, readOnly, key.kind == typePassword
	if s.source != kmsg.ConfigSourceDefaultConfig || !key.noDefault() {
		c.Value = &s.value
	}
	c.ConfigType, c.Documentation = key.kind, new(key.documentation())
	for i := range s.chain {
		synonym := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
		synonym.Name, synonym.Value, synonym.Source = s.chain[i].name, &s.chain[i].value, s.chain[i].source
		c.ConfigSynonyms = append(c.ConfigSynonyms, synonym)
	}
	return c
}
