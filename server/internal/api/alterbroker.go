package api

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// leastConnections is what an admin client needs. A lower dynamic limit, which overrides -c, could
// never be reverted.
const leastConnections = 2

// planBrokerConfigs validates an alteration of one broker or of all, and returns its commands.
func (h *configHandlers) planBrokerConfigs(view *metadata.View, c *client, a alteration) ([]metadata.Command, *apierror.Error) {
	id := metadata.EveryBroker
	if a.name != "" {
		var failure *apierror.Error
		if id, failure = registeredBroker(view, a.name); failure != nil {
			return nil, failure
		}
	}
	seen, values := view.BrokerConfigs(id), map[string]string{}
	if !a.whole {
		maps.Copy(values, configs.PerBroker(view, id))
	}
	var below map[string]string
	if id != metadata.EveryBroker {
		below = view.BrokerConfigs(metadata.EveryBroker)
	}
	before := h.configs.Started(view).Overlay(seen, below)
	if err := before.EditBroker(values, a.edits); err != nil {
		return nil, apierror.New(kerr.InvalidConfig, err.Error())
	}

	after := h.configs.Started(view).Overlay(values, below)
	if a.whole {
		if err := configs.CheckOmittedBrokerKeys(before, after, a.edits); err != nil {
			return nil, apierror.New(kerr.InvalidConfig, err.Error())
		}
	}
	for _, e := range a.edits {
		if e.Op == kmsg.IncrementalAlterConfigOpDelete && e.Name != configs.OverridesKey {
			continue
		}
		if failure := checkDynamic(c, e.Name, after); failure != nil {
			return nil, failure
		}
	}
	if err := configs.CheckBrokerLevel(view, seen, values); err != nil {
		return nil, apierror.FromLevel(err, kerr.InvalidConfig)
	}
	drain, failure := h.planDrain(view, id, a, values)
	if failure != nil {
		return nil, failure
	}

	// The reset comes first. Otherwise a timeout could leave the remembered value in place of the deleted one.
	commands, failure := h.planReset(view, id, a.edits)
	if failure != nil {
		return nil, failure
	}
	if !maps.Equal(values, seen) {
		if err := after.CheckTopicDefaults(); err != nil {
			return nil, apierror.New(kerr.InvalidConfig, err.Error())
		}
		commands = append(commands, &metadata.ReplaceConfigs{Node: id, Seen: seen, Configs: values})
	}
	// The drained mark is a separate command. The order ensures that a timeout between the two
	// leaves a cordon without its mark, which configs.PerBroker hides, and never a mark without its
	// cordon.
	switch {
	case drain == nil:
		return commands, nil
	case drain.Drained:
		return append(commands, drain), nil
	}
	return slices.Insert(commands, 0, metadata.Command(drain)), nil
}

// planReset returns the commands with which the brokers forget their remembered values of the keys that are
// deleted for all of them.
func (h *configHandlers) planReset(view *metadata.View, id metadata.NodeID, edits []configs.Edit) (commands []metadata.Command, _ *apierror.Error) {
	if id != metadata.EveryBroker {
		return nil, nil
	}

	for _, reset := range configs.ResetRemembered(view, edits) {
		// Below this level, the leader may take a broker's defaults only from that broker.
		err := view.Require(metadata.SafeDefaultsLevel, fmt.Sprintf("resetting a value that broker %d remembers", reset.Node))
		if err != nil && reset.Node != h.meta.Node() {
			return nil, apierror.FromLevel(err, kerr.InvalidConfig)
		}
		commands = append(commands, reset)
	}
	return commands, nil
}

// planDrain returns the command that drains or undrains a broker, if the edited values ask for one.
// It removes from values what is not stored as a key.
func (h *configHandlers) planDrain(view *metadata.View, id metadata.NodeID, a alteration, values map[string]string) (*metadata.DrainBroker, *apierror.Error) {
	edited := func(name string) bool {
		return slices.ContainsFunc(a.edits, func(e configs.Edit) bool { return e.Name == name })
	}
	cordons := configs.SplitList(values[protocol.CordonedKey])
	before := configs.PerBroker(view, id)
	switch {
	case id == metadata.EveryBroker && edited(protocol.DrainedKey):
		return nil, apierror.New(kerr.InvalidRequest, protocol.DrainedKey+" belongs to one broker, and no broker id is given")
	case id == metadata.EveryBroker && len(cordons) > 0:
		return nil, apierror.New(kerr.InvalidRequest, protocol.CordonedKey+" belongs to one broker, and no broker id is given")
	case edited(protocol.DrainedKey):
		drained := strings.EqualFold(values[protocol.DrainedKey], "true")
		delete(values, protocol.DrainedKey)
		if drained != view.Drained(id) && !maps.Equal(values, before) { // two commands, of which only one might be applied
			return nil, apierror.New(kerr.InvalidRequest, protocol.DrainedKey+" cannot be altered together with other keys")
		}
		if !drained {
			delete(values, protocol.CordonedKey)
		}
		return &metadata.DrainBroker{Node: id, Drained: drained}, nil
	case edited(protocol.CordonedKey):
		for _, dir := range cordons {
			if dir != "*" && (id != h.meta.Node() || filepath.Clean(dir) != h.startup.DataDir) {
				return nil, apierror.New(kerr.InvalidRequest, fmt.Sprintf("%s: %.200q is not known as the data folder of broker %d; use *", protocol.CordonedKey, dir, id))
			}
		}
	}
	if was, is := len(configs.SplitList(before[protocol.CordonedKey])) > 0, len(cordons) > 0; was != is {
		return &metadata.DrainBroker{Node: id, Drained: is}, nil
	}
	return nil, nil
}

// checkDynamic rejects a key that can only be set at startup, and a connection limit that would
// keep the client from reverting it. after is the configuration after the alteration.
func checkDynamic(c *client, name string, after *configs.Broker) *apierror.Error {
	if err := configs.CheckAlterable(name); err != nil {
		return apierror.New(kerr.InvalidRequest, err.Error())
	}
	if !configs.LimitsConnections(name) {
		return nil
	}
	key, limit := after.ConnectionLimit(c.Host(), leastConnections-1, leastConnections-1)
	if own, ownKey, _ := after.ListenerLimits(c.Listener); own < leastConnections {
		key, limit = ownKey, own
	}
	if key != "" {
		return apierror.New(kerr.InvalidConfig, fmt.Sprintf("%s would allow %d connections from %s: want at least %d, or you could not connect to take it back",
			key, limit, c.Host(), leastConnections))
	}
	return nil
}

func noBrokerID(name string) *apierror.Error {
	return apierror.New(kerr.InvalidRequest, fmt.Sprintf("%.80q is no broker id: want the number of one broker", name))
}

// registeredBroker parses the name of a broker resource, which is its id.
func registeredBroker(view *metadata.View, name string) (metadata.NodeID, *apierror.Error) {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil || id < 0 {
		return 0, noBrokerID(name)
	}
	if _, ok := view.Broker(metadata.NodeID(id)); !ok {
		return 0, apierror.New(kerr.BrokerIDNotRegistered, fmt.Sprintf("no broker %d is registered", id))
	}
	return metadata.NodeID(id), nil
}
