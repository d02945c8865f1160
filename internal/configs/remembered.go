package configs

import (
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

// A forgotten flag must delete nothing. So a broker that starts without a key that deletes goes on with
// the value that it last published, until it is given another or an operator resets the key.
//
// Only a value that the built-in one would undercut is remembered. Otherwise a short retention would
// go on deleting after its flag was removed.

// Beside a value that is not the built-in one, a broker publishes where that comes from. Below
// [metadata.SafeDefaultsLevel], a broker may store these entries without reading them, and publish none.
const (
	originSuffix     = "/origin"
	originGiven      = "given"
	originRemembered = "remembered"
)

// rememberedSource is the source of a remembered value. It is reset as a value for all brokers is, so
// with this source a client can tell what deleting the key would change, and ask first.
const rememberedSource = kmsg.ConfigSourceDynamicDefaultBrokerConfig

// rememberedDoc ends the documentation of a key whose value is remembered.
const rememberedDoc = " The broker remembers this value from an earlier start with -c. To reset it, run: millrace cluster config delete "

// builtInDefaults returns the values of the keys that delete for a broker without any setting.
var builtInDefaults = sync.OnceValue(new(Broker).DeletingDefaults)

// isChosen reports whether somebody has chosen a key of a topic with these configs, for the topic or for
// the brokers.
func (s *Broker) isChosen(name string, configs map[string]string) bool {
	key, _ := findKey(topicKeys, name)
	return effective(key, configs, kmsg.ConfigSourceDynamicTopicConfig, s).source != kmsg.ConfigSourceDefaultConfig
}

// sourceOf returns the strongest source that has a broker key, or one of its synonyms.
func (s *Broker) sourceOf(name string) kmsg.ConfigSource {
	key, _ := findKey(brokerKeys, name)
	return s.resolve(key).chain[0].source
}

// recall returns the static configuration s, completed from what the broker has last published.
func (s *Broker) recall(published map[string]string) *Broker {
	remembered := map[string]string{}
	for _, key := range deletingKeys {
		value, known := published[key.name]
		isAbsent := s.sourceOf(key.name) == kmsg.ConfigSourceDefaultConfig
		if known && isAbsent && key.keepsMoreThanBuiltIn(value) {
			remembered[key.name] = value
		}
	}
	if len(remembered) == 0 {
		return s
	}

	next := &Broker{static: s.static, memory: s.memory, remembered: remembered}
	next.parse()
	return next
}

// keepsMoreThanBuiltIn reports whether a value keeps anything that the built-in one would delete.
func (k deletingKey) keepsMoreThanBuiltIn(value string) bool {
	definition, _ := findKey(brokerKeys, k.name)
	if definition.check(value) != nil {
		// Only a later version can have accepted it.
		return false
	}

	builtIn := builtInDefaults()[k.name]
	return k.safer(definition.canonical(value), builtIn) != builtIn
}

// toPublish returns the values for metadata.SetDefaults. s must have no dynamic configs.
func (s *Broker) toPublish() map[string]string {
	values := s.DeletingDefaults()
	for _, key := range deletingKeys {
		switch s.sourceOf(key.name) {
		case kmsg.ConfigSourceStaticBrokerConfig:
			values[key.name+originSuffix] = originGiven
		case rememberedSource:
			values[key.name+originSuffix] = originRemembered
		}
	}
	return values
}

// publishedSource returns the source of a value that a broker has published.
func publishedSource(published map[string]string, name string) kmsg.ConfigSource {
	switch origin := published[name+originSuffix]; {
	case origin == originRemembered:
		return rememberedSource
	case origin == originGiven, published[name] != builtInDefaults()[name]:
		return kmsg.ConfigSourceStaticBrokerConfig
	}
	return kmsg.ConfigSourceDefaultConfig
}

// ResetRemembered returns a command for each broker that remembers a key which the edits delete. A
// value that a broker was given at its last start stays.
func ResetRemembered(view *metadata.View, edits []Edit) (commands []*metadata.SetDefaults) {
	for b := range view.Brokers() {
		before := view.Defaults(b.Node)
		after := maps.Clone(before)
		for _, key := range deletingKeys {
			if before[key.name+originSuffix] == originRemembered && slices.ContainsFunc(edits, key.isDeletedBy) {
				after[key.name] = builtInDefaults()[key.name]
				delete(after, key.name+originSuffix)
			}
		}

		if !maps.Equal(before, after) {
			commands = append(commands, &metadata.SetDefaults{Node: b.Node, Values: after})
		}
	}
	return commands
}

func (k deletingKey) isDeletedBy(e Edit) bool {
	return e.Name == k.name && e.Op == kmsg.IncrementalAlterConfigOpDelete
}

// HandOver returns the commands with which the other brokers remember the values of one that leaves,
// where only that one keeps so much. A broker that was given a value of its own stays with that.
func HandOver(view *metadata.View, leaving metadata.NodeID) (commands []*metadata.SetDefaults) {
	staying := map[metadata.NodeID]map[string]string{}
	for b := range view.Brokers() {
		if b.Node != leaving {
			staying[b.Node] = view.Defaults(b.Node)
		}
	}
	all := maps.Clone(staying)
	all[leaving] = view.Defaults(leaving)

	lowered := map[string]string{} // by key, the value that is in force
	for _, key := range deletingKeys {
		before, after := key.compare(view, all).InForce, key.compare(view, staying).InForce
		if before != after && key.keepsMoreThanBuiltIn(before) {
			lowered[key.name] = before
		}
	}

	for _, node := range slices.Sorted(maps.Keys(staying)) {
		values := maps.Clone(staying[node])
		for name, value := range lowered {
			_, hasPublished := values[name]
			if hasPublished && publishedSource(values, name) != kmsg.ConfigSourceStaticBrokerConfig {
				values[name] = value
				values[name+originSuffix] = originRemembered
			}
		}

		if !maps.Equal(values, staying[node]) {
			commands = append(commands, &metadata.SetDefaults{Node: node, Values: values})
		}
	}
	return commands
}
