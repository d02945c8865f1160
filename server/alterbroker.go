package server

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

const (
	// drainedKey says whether a broker is drained. It is a mark of the broker, and no
	// configuration that all could have.
	drainedKey = "millrace.drained"
	// cordonedKey is Kafka's way to keep new replicas off a broker. It sets the same mark.
	cordonedKey = "cordoned.log.dirs"
	// leastConnections is what an admin client needs. A lower limit in the metadata, which is
	// stronger than -c, could never be taken back.
	leastConnections = 2
)

// planBrokerConfigs checks an alteration of one broker, or of all, and makes its commands.
func (n *node) planBrokerConfigs(view *metadata.View, c *client, a alteration) ([]metadata.Command, *failure) {
	id := metadata.EveryBroker
	if a.name != "" {
		var failure *failure
		if id, failure = registeredBroker(view, a.name); failure != nil {
			return nil, failure
		}
	}
	seen, configs := view.BrokerConfigs(id), map[string]string{}
	if !a.whole {
		maps.Copy(configs, ownConfigs(view, id))
	}
	var below map[string]string
	if id != metadata.EveryBroker {
		below = view.BrokerConfigs(metadata.EveryBroker)
	}
	if failure := a.edit(configs, brokerKeys, n.settings.with(seen, below).text); failure != nil {
		return nil, failure
	}
	after := n.settings.with(configs, below)
	for _, e := range a.edits {
		if e.Op == kmsg.IncrementalAlterConfigOpDelete && e.Name != overridesKey {
			continue
		}
		if failure := checkDynamic(c, e.Name, after); failure != nil {
			return nil, failure
		}
	}
	drain, failure := n.planDrain(view, id, a, configs)
	if failure != nil {
		return nil, failure
	}
	var commands []metadata.Command
	if !maps.Equal(configs, seen) {
		if err := checkLags(nil, after); err != nil {
			return nil, fail(kerr.InvalidConfig, "the defaults in log.cleaner.*: "+err.Error())
		}
		commands = append(commands, &metadata.ReplaceConfigs{Node: id, Seen: seen, Configs: configs})
	}
	// The mark changes with one command, so that a time-out between the two leaves a cordon
	// without its mark, which ownConfigs hides, and never a mark without its cordon.
	switch {
	case drain == nil:
		return commands, nil
	case drain.Drained:
		return append(commands, drain), nil
	}
	return slices.Insert(commands, 0, metadata.Command(drain)), nil
}

// ownConfigs are the keys that were altered for one broker. A cordon counts only while the broker
// is drained.
func ownConfigs(view *metadata.View, id metadata.NodeID) map[string]string {
	configs := view.BrokerConfigs(id)
	if configs[cordonedKey] != "" && !view.Drained(id) {
		configs = maps.Clone(configs)
		delete(configs, cordonedKey)
	}
	return configs
}

// planDrain makes the command that drains a broker or takes that back, if the edited configs ask
// for one. It removes from them what is not stored as a key.
func (n *node) planDrain(view *metadata.View, id metadata.NodeID, a alteration, configs map[string]string) (*metadata.DrainBroker, *failure) {
	edited := func(name string) bool {
		return slices.ContainsFunc(a.edits, func(e configEdit) bool { return e.Name == name })
	}
	cordons, before := splitList(configs[cordonedKey]), ownConfigs(view, id)
	switch {
	case id == metadata.EveryBroker && edited(drainedKey):
		return nil, fail(kerr.InvalidRequest, drainedKey+" belongs to one broker, and no broker id is given")
	case id == metadata.EveryBroker && len(cordons) > 0:
		return nil, fail(kerr.InvalidRequest, cordonedKey+" belongs to one broker, and no broker id is given")
	case edited(drainedKey):
		drained := strings.EqualFold(configs[drainedKey], "true")
		delete(configs, drainedKey)
		if drained != view.Drained(id) && !maps.Equal(configs, before) { // two commands, of which only one might be made
			return nil, fail(kerr.InvalidRequest, drainedKey+" cannot be altered together with other keys")
		}
		if !drained {
			delete(configs, cordonedKey)
		}
		return &metadata.DrainBroker{Node: id, Drained: drained}, nil
	case edited(cordonedKey):
		for _, dir := range cordons {
			if dir != "*" && (id != n.cluster.Node() || filepath.Clean(dir) != n.dataDir) {
				return nil, fail(kerr.InvalidRequest, fmt.Sprintf("%s: %.200q is not known as the data folder of broker %d; use *", cordonedKey, dir, id))
			}
		}
	}
	if was, is := len(splitList(before[cordonedKey])) > 0, len(cordons) > 0; was != is {
		return &metadata.DrainBroker{Node: id, Drained: is}, nil
	}
	return nil, nil
}

// checkDynamic rejects a key that a broker may only be started with, and a limit that would keep
// the client from taking it back. The settings are those after the alteration.
func checkDynamic(c *client, name string, after *brokerSettings) *failure {
	if key, _ := findKey(brokerKeys, name); !key.alterable() {
		instead := "start it with another value"
		if topicKey, place := defaultOf(name); place > 0 {
			instead = "alter " + topicKey.broker[0].key + ", which is stronger"
		}
		return fail(kerr.InvalidRequest, name+" is read-only while a broker runs; "+instead)
	}
	if !strings.HasPrefix(strings.TrimPrefix(name, ownListener), "max.connections") {
		return nil
	}
	if key, limit := after.connectionLimit(c.host(), leastConnections-1, leastConnections-1); key != "" {
		return fail(kerr.InvalidConfig, fmt.Sprintf("%s would allow %d connections from %s: want at least %d, or you could not connect to take it back",
			key, limit, c.host(), leastConnections))
	}
	return nil
}

func noBrokerID(name string) *failure {
	return fail(kerr.InvalidRequest, fmt.Sprintf("%.80q is no broker id: want the number of one broker", name))
}

// registeredBroker reads the name of a broker resource, which is its id.
func registeredBroker(view *metadata.View, name string) (metadata.NodeID, *failure) {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil || id < 0 {
		return 0, noBrokerID(name)
	}
	if _, ok := view.Broker(metadata.NodeID(id)); !ok {
		return 0, fail(kerr.BrokerIDNotRegistered, fmt.Sprintf("no broker %d is registered", id))
	}
	return metadata.NodeID(id), nil
}
