package server

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

const (
	// describeCatchUpWait is how long a description waits for the metadata to be current.
	describeCatchUpWait = 250 * time.Millisecond
	// maxDescriptions is how often a request may name one resource: a few bytes ask for kilobytes.
	maxDescriptions = 8
)

// DescribeConfigs (key 32). Version 1 brings sources and synonyms, 3 types and
// documentation, 4 flexible encoding. Topics, brokers and loggers are described; a
// broker's own configuration is known to itself only, but for the keys that the
// cluster keeps: asked for by name, those of any broker are told. As in Kafka, a broker
// without a name has what was altered for all brokers, and nothing else.
func handleDescribeConfigs(ctx context.Context, n *node, r *request) (kmsg.Response, error) {
	body := r.body.(*kmsg.DescribeConfigsRequest)
	resp := kmsg.NewPtrDescribeConfigsResponse()
	view, times := n.recentView(ctx), map[configResource]int{}
	for i := range body.Resources {
		want := &body.Resources[i]
		answer := kmsg.NewDescribeConfigsResponseResource()
		answer.ResourceType, answer.ResourceName = want.ResourceType, want.ResourceName
		var configs []describedKey
		failure := fail(kerr.InvalidRequest, "the request names the resource too often")
		if resource := (configResource{want.ResourceType, want.ResourceName}); times[resource] < maxDescriptions {
			times[resource]++
			configs, failure = describeResource(n, view, r.client, want)
		}
		if failure != nil {
			answer.ErrorCode, answer.ErrorMessage = failure.code, failure.text()
		}
		for _, c := range configs {
			if !body.IncludeSynonyms {
				c.ConfigSynonyms = nil
			}
			if !body.IncludeDocumentation && want.ResourceType != kmsg.ConfigResourceTypeBrokerLogger {
				c.Documentation = nil
			}
			if len(want.ConfigNames) == 0 || slices.Contains(want.ConfigNames, c.Name) {
				answer.Configs = append(answer.Configs, c)
			}
		}
		resp.Resources = append(resp.Resources, answer)
	}
	return resp, nil
}

// recentView is the metadata with every acknowledged change, so that a client reads what it has
// altered through another broker; or, if that cannot be had in a moment, what is known here.
func (n *node) recentView(ctx context.Context) *metadata.View {
	if _, known := n.cluster.Controller(); known {
		_ = n.catchUp(ctx, describeCatchUpWait)
	}
	return n.cluster.View()
}

// describedKey is the answer for one key.
type describedKey = kmsg.DescribeConfigsResponseResourceConfig

// describeResource lists all keys of a resource.
func describeResource(n *node, view *metadata.View, c *client, want *kmsg.DescribeConfigsRequestResource) ([]describedKey, *failure) {
	switch want.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		t, failure := n.configuredTopic(view, want.ResourceName)
		if failure != nil {
			return nil, failure
		}
		return describeTopicConfigs(t, n.live.at(view)), nil
	case kmsg.ConfigResourceTypeBroker:
		if want.ResourceName == "" {
			return describeBrokerDefaults(view), nil
		}
		return describeBroker(n, view, c, want)
	case kmsg.ConfigResourceTypeBrokerLogger:
		return n.describeLoggers(want.ResourceName)
	}
	return nil, checkKeyless(configResource{want.ResourceType, want.ResourceName})
}

// effectivePrefix begins the name of the synonym that tells a topic's value in force, where that
// is not the value that was set. Tools copy keys from topic to topic, but never synonyms.
const effectivePrefix = "millrace.effective."

// describeTopicConfigs lists the keys of a topic. Each reads as it was set; if another value is in
// force, the documentation and a last synonym say so.
func describeTopicConfigs(t *metadata.Topic, broker *brokerSettings) (all []describedKey) {
	for i := range topicKeys {
		key := &topicKeys[i]
		s := effective(key, t.Configs, broker)
		if key.hidden && s.source == kmsg.ConfigSourceDefaultConfig {
			continue
		}
		inForce, differs := key.capped(s.value)
		if key.name == minInSyncKey && len(t.Partitions) > 0 {
			set := int(inForce)
			if t.Internal { // the coordinators append without that check
				set = 1
			}
			inForce = int64(minInSyncOf(set, t.Partitions[0].Needed()))
			differs = inForce != key.uncapped(s.value)
		}
		doc := key.documentation()
		if t.Internal && !slices.Contains(internalKeys, key.name) && !key.ignored() {
			doc += " An internal topic does not follow this key."
		}
		if differs {
			s.chain = append(s.chain, link{effectivePrefix + key.name, strconv.FormatInt(inForce, 10), kmsg.ConfigSourceDefaultConfig})
			doc = fmt.Sprintf("In force for this topic: %d. %s", inForce, doc)
		}
		described := describeKey(key, s, whyReadOnly(t.Internal, key.name) != "")
		described.Documentation = &doc
		all = append(all, described)
	}
	return all
}

// createdConfigs lists the keys of a new topic for the response to CreateTopics, which has the
// values as they were typed, also those of the broker's keys.
func createdConfigs(name string, configs map[string]string, broker *brokerSettings) (all []kmsg.CreateTopicsResponseTopicConfig) {
	for _, d := range describeTopicConfigs(&metadata.Topic{Configs: configs, Internal: internalTopic(name)}, broker) {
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

// describeBrokerDefaults lists what was altered for all brokers; as in Kafka, as it was typed.
func describeBrokerDefaults(view *metadata.View) (all []describedKey) {
	altered := view.BrokerConfigs(metadata.EveryBroker)
	for _, name := range sortedKeys(altered) {
		if key, ok := findKey(brokerKeys, name); ok {
			all = append(all, describeKey(key, settingOf(link{name, altered[name], kmsg.ConfigSourceDynamicDefaultBrokerConfig}), false))
		}
	}
	return all
}

// describeBroker lists the keys of this broker, or those of another that are shared.
func describeBroker(n *node, view *metadata.View, c *client, want *kmsg.DescribeConfigsRequestResource) (all []describedKey, _ *failure) {
	private := func(name string) bool {
		key, ok := findKey(brokerKeys, name)
		return !ok || !key.shared
	}
	self := n.isSelf(want.ResourceName)
	if !self && (len(want.ConfigNames) == 0 || slices.ContainsFunc(want.ConfigNames, private)) {
		return nil, n.askItself(want.ResourceName)
	}
	id, failure := registeredBroker(view, want.ResourceName)
	if failure != nil {
		return nil, failure
	}
	started := n.settings
	if !self {
		started = &brokerSettings{} // how another broker was started is not known here
	}
	settings := started.with(ownConfigs(view, id), view.BrokerConfigs(metadata.EveryBroker))
	for i := range brokerKeys {
		key := &brokerKeys[i]
		if !self && !key.shared {
			continue
		}
		s := settings.resolve(key)
		switch unset := s.source == kmsg.ConfigSourceDefaultConfig; {
		case key.hidden && unset:
			continue
		case key.fixed && unset && n.fixed(key.name, c) != "":
			s = settingOf(link{key.name, n.fixed(key.name, c), kmsg.ConfigSourceStaticBrokerConfig})
		case key.name == drainedKey && view.Drained(id):
			s = settingOf(link{key.name, "true", kmsg.ConfigSourceDynamicBrokerConfig}, s.chain[0])
		}
		all = append(all, describeKey(key, s, !key.alterable()))
	}
	return all, nil
}

// isSelf reports whether the name of a resource is this broker's id.
func (n *node) isSelf(name string) bool {
	id, err := strconv.ParseInt(name, 10, 32)
	return err == nil && metadata.NodeID(id) == n.cluster.Node()
}

// askItself rejects a request for what only another broker knows.
func (n *node) askItself(name string) *failure {
	if _, err := strconv.ParseUint(name, 10, 31); err != nil {
		return noBrokerID(name)
	}
	return fail(kerr.InvalidRequest, fmt.Sprintf("this is broker %d: ask broker %.80s itself", n.cluster.Node(), name))
}

// settingOf is the setting that the first of these links gives.
func settingOf(chain ...link) setting { return setting{chain[0].value, chain[0].source, chain} }

func describeKey(key *configKey, s setting, readOnly bool) describedKey {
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

// fixed is the value of a key that stands for a field of Config.
func (n *node) fixed(name string, c *client) string {
	switch name {
	case "node.id", "broker.id":
		return strconv.Itoa(int(n.cluster.Node()))
	case "broker.rack":
		return n.rack
	case "log.dirs", "log.dir":
		return n.dataDir
	case "listeners":
		return "PLAINTEXT://" + n.listen
	case "advertised.listeners":
		if n.advertised != "" {
			return "PLAINTEXT://" + n.advertised
		}
		return "PLAINTEXT://" + c.local
	default:
		return ""
	}
}
