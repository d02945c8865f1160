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
// documentation, 4 flexible encoding. Topics and brokers are described; a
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
			if !body.IncludeDocumentation {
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
func describeResource(n *node, view *metadata.View, c *client, want *kmsg.DescribeConfigsRequestResource) (all []describedKey, _ *failure) {
	switch {
	case want.ResourceType == kmsg.ConfigResourceTypeTopic:
		t, failure := n.configuredTopic(view, want.ResourceName)
		if failure != nil {
			return nil, failure
		}
		broker := n.live.at(view)
		for i := range topicKeys {
			key := &topicKeys[i]
			all = append(all, describeKey(key, shown(key, t.Configs, replicasOf(t.Partitions), broker), whyReadOnly(t.Internal, key.name) != ""))
		}
		return all, nil
	case want.ResourceType != kmsg.ConfigResourceTypeBroker:
		return nil, withoutConfigs()
	case want.ResourceName != "":
		return describeBroker(n, view, c, want)
	}
	altered := view.BrokerConfigs(metadata.EveryBroker)
	for i := range brokerKeys {
		if value, ok := altered[brokerKeys[i].name]; ok {
			all = append(all, describeKey(&brokerKeys[i], settingOf(link{brokerKeys[i].name, value, kmsg.ConfigSourceDynamicDefaultBrokerConfig}), false))
		}
	}
	return all, nil
}

// describeBroker lists the keys of this broker, or those of another that are shared.
func describeBroker(n *node, view *metadata.View, c *client, want *kmsg.DescribeConfigsRequestResource) (all []describedKey, _ *failure) {
	private := func(name string) bool {
		key, ok := findKey(brokerKeys, name)
		return !ok || !key.shared
	}
	self := want.ResourceName == strconv.Itoa(int(n.cluster.Node()))
	if !self && (len(want.ConfigNames) == 0 || slices.ContainsFunc(want.ConfigNames, private)) {
		return nil, fail(kerr.InvalidRequest, fmt.Sprintf("this is broker %d: ask broker %.80s itself", n.cluster.Node(), want.ResourceName))
	}
	id, failure := registeredBroker(view, want.ResourceName)
	if failure != nil {
		return nil, failure
	}
	settings := n.settings.with(view.BrokerConfigs(id), view.BrokerConfigs(metadata.EveryBroker))
	for i := range brokerKeys {
		key := &brokerKeys[i]
		if !self && !key.shared {
			continue
		}
		s := settings.resolve(key)
		switch {
		case key.fixed:
			s = settingOf(link{key.name, n.fixed(key.name, c), kmsg.ConfigSourceStaticBrokerConfig})
		case key.name == drainedKey && view.Drained(id):
			s = settingOf(link{key.name, "true", kmsg.ConfigSourceDynamicBrokerConfig}, s.chain[0])
		}
		all = append(all, describeKey(key, s, !key.alterable()))
	}
	return all, nil
}

// settingOf is the setting that the first of these links gives.
func settingOf(chain ...link) setting { return setting{chain[0].value, chain[0].source, chain} }

func describeKey(key *configKey, s setting, readOnly bool) describedKey {
	c := kmsg.NewDescribeConfigsResponseResourceConfig()
	c.Name, c.Source, c.ReadOnly = key.name, s.source, readOnly
	if !key.null(s.value) {
		c.Value = &s.value
	}
	c.ConfigType, c.Documentation = key.kind, &key.doc
	for i := range s.chain {
		synonym := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
		synonym.Name, synonym.Value, synonym.Source = s.chain[i].name, &s.chain[i].value, s.chain[i].source
		c.ConfigSynonyms = append(c.ConfigSynonyms, synonym)
	}
	return c
}

// fixed is the value of a key that only describes how the broker runs.
func (n *node) fixed(name string, c *client) string {
	switch name {
	case "node.id", "broker.id":
		return strconv.Itoa(int(n.cluster.Node()))
	case "broker.rack":
		return n.rack
	case "log.dirs":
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
