package server

import (
	"maps"
	"sync/atomic"

	"github.com/millrace/millrace/replication/metadata"
)

// liveSettings are a broker's settings as a function of the metadata. Nothing is pushed to those
// who use them, so nobody can miss a change, or get the defaults of one view with the topics of
// another. It may be used concurrently.
type liveSettings struct {
	node    metadata.NodeID
	started *brokerSettings
	last    atomic.Pointer[versionedSettings]
}

type versionedSettings struct {
	version  metadata.ConfigsVersion
	settings *brokerSettings
}

// at gives the settings in force in a view; that costs one atomic load unless they have changed.
func (l *liveSettings) at(view *metadata.View) *brokerSettings {
	version := view.BrokerConfigsVersion()
	if last := l.last.Load(); last != nil && last.version == version {
		return last.settings
	}
	settings := l.started.with(view.BrokerConfigs(l.node), view.BrokerConfigs(metadata.EveryBroker))
	l.last.Store(&versionedSettings{version, settings})
	return settings
}

// current are the settings in force now.
func (n *node) current() *brokerSettings { return n.live.at(n.cluster.View()) }

// with lays what the cluster keeps, for one broker and for all, over the settings of the start.
func (s *brokerSettings) with(own, all map[string]string) *brokerSettings {
	if len(own)+len(all) == 0 {
		return s
	}
	next := &brokerSettings{set: s.set, own: understood(own), all: understood(all)}
	next.parse()
	return next
}

// understood leaves out what only a later version can have let in.
func understood(configs map[string]string) map[string]string {
	configs = maps.Clone(configs)
	maps.DeleteFunc(configs, func(name, value string) bool {
		key, ok := findKey(brokerKeys, name)
		return !ok || !key.alterable() || key.check(value) != nil
	})
	return configs
}
