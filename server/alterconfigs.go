package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

// AlterConfigs and IncrementalAlterConfigs change each resource wholly or not at all. A broker
// catches up with the metadata, makes the new configurations from those that it sees, checks them
// together, and has them replace the old ones on condition that these are still there; if not, it
// begins again. Any broker does that for any other, also for one that is down.

const (
	// alterCatchUpWait bounds the wait for current metadata. These requests carry no time-out, and
	// what a client has given up must not be begun minutes later.
	alterCatchUpWait = 5 * time.Second
	// drainedKey says whether a broker is drained. It is a mark of the broker, and no
	// configuration that all could have.
	drainedKey = "millrace.drained"
	// leastConnections is what an admin client needs. A lower limit in the metadata, which is
	// stronger than -c, could never be taken back.
	leastConnections = 2
)

// configResource is something that has configurations; a broker without a name is all brokers.
type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}

// configEdit is one operation on one key.
type configEdit = kmsg.IncrementalAlterConfigsRequestResourceConfig

// alteration is what a request wants of one resource.
type alteration struct {
	configResource
	edits []configEdit
	// whole says that keys which are not named return to their defaults, if they can be altered.
	whole bool
}

// alterConfigs makes the alterations of a request, or only checks them, and tells how each ended.
func (n *node) alterConfigs(ctx context.Context, c *client, all []alteration, validate bool) []*failure {
	ctx, cancel := context.WithTimeout(ctx, maxChangeWait)
	defer cancel()
	defer context.AfterFunc(n.stopping, cancel)()
	times := map[configResource]int{}
	for _, a := range all {
		times[a.configResource]++
	}
	behind := n.catchUp(ctx, alterCatchUpWait)
	failures := make([]*failure, len(all))
	for i, a := range all {
		switch {
		case times[a.configResource] > 1:
			failures[i] = fail(kerr.InvalidRequest, "the request names the resource more than once")
		case behind != nil:
			failures[i] = behind
		case validate:
			_, failures[i] = n.planAlteration(c, a)
		default:
			failures[i] = n.alter(ctx, c, a)
		}
	}
	return failures
}

// catchUp waits until this broker knows every change of the metadata that was acknowledged.
func (n *node) catchUp(ctx context.Context, limit time.Duration) *failure {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if n.cluster.CaughtUp(ctx) != nil {
		return fail(kerr.RequestTimedOut, "the metadata group did not answer in time; nothing was changed")
	}
	return nil
}

// alter makes one alteration. Each time it begins again, another one has succeeded.
func (n *node) alter(ctx context.Context, c *client, a alteration) *failure {
	for {
		cmd, failure := n.planAlteration(c, a)
		if cmd == nil {
			return failure
		}
		_, err := n.cluster.Change(ctx, cmd)
		if err == nil {
			if r, ok := cmd.(*metadata.ReplaceConfigs); ok {
				logger := n.logger
				if a.kind == kmsg.ConfigResourceTypeTopic {
					logger = logger.With("topic", a.name)
				}
				logger.Info("altered configurations", "resource", strings.TrimSpace(strings.ToLower(a.kind.String())+" "+a.name),
					"before", r.Seen, "after", r.Configs, "client", c.remote)
			}
			return nil
		}
		if refused, ok := errors.AsType[*metadata.Refusal](err); !ok || refused.Code != metadata.ConfigsChanged {
			return changeFailure(err)
		}
		if failure := n.catchUp(ctx, alterCatchUpWait); failure != nil {
			return failure
		}
	}
}

// absentKeys are keys of Kafka's that do not exist here, and that its tools delete together with
// others: kafka-reassign-partitions when it takes its throttles back, MirrorMaker for all that a
// topic has by default. To delete one does nothing; to set one is refused as any unknown key is.
var absentKeys = map[kmsg.ConfigResourceType][]string{
	kmsg.ConfigResourceTypeBroker: {"replica.alter.log.dirs.io.max.bytes.per.second"},
	kmsg.ConfigResourceTypeTopic: {"local.retention.bytes", "local.retention.ms", "message.downconversion.enable", "message.format.version",
		"message.timestamp.difference.max.ms", "remote.copy.lag.bytes", "remote.copy.lag.ms", "remote.log.copy.disable",
		"remote.log.delete.on.disable", "remote.storage.enable"},
}

// planAlteration checks an alteration and makes its command; none if nothing would change.
func (n *node) planAlteration(c *client, a alteration) (metadata.Command, *failure) {
	a.edits = slices.DeleteFunc(slices.Clone(a.edits), func(e configEdit) bool {
		return e.Op == kmsg.IncrementalAlterConfigOpDelete && slices.Contains(absentKeys[a.kind], e.Name)
	})
	switch a.kind {
	case kmsg.ConfigResourceTypeTopic:
		return n.planTopicConfigs(n.cluster.View(), a)
	case kmsg.ConfigResourceTypeBroker:
		return n.planBrokerConfigs(n.cluster.View(), c, a)
	}
	return nil, withoutConfigs()
}

func withoutConfigs() *failure {
	return fail(kerr.InvalidRequest, "only topics and brokers have configurations in this version")
}

// configuredTopic finds the topic that a resource names.
func (n *node) configuredTopic(view *metadata.View, name string) (*metadata.Topic, *failure) {
	if err := metadata.CheckTopicName(name); err != nil {
		return nil, fail(kerr.InvalidTopicException, err.Error())
	}
	return n.topic(view, topicRef{name: name})
}

func (n *node) planTopicConfigs(view *metadata.View, a alteration) (metadata.Command, *failure) {
	t, failure := n.configuredTopic(view, a.name)
	if failure != nil {
		return nil, failure
	}
	broker, configs := n.live.at(view), map[string]string{}
	for name, value := range t.Configs {
		if !a.whole || whyReadOnly(t.Internal, name) != "" {
			configs[name] = value
		}
	}
	inForce := func(name string) string { return topicValue(name, t.Configs, broker) }
	if failure := a.edit(configs, topicKeys, inForce); failure != nil {
		return nil, failure
	}
	for _, e := range a.edits { // tools send back what they have read: that is no change
		_, had := t.Configs[e.Name]
		value, has := configs[e.Name]
		if why := whyReadOnly(t.Internal, e.Name); why != "" && (has && value != inForce(e.Name) || had && !has) {
			return nil, fail(kerr.InvalidConfig, e.Name+" is read-only: "+why)
		}
	}
	if maps.Equal(configs, t.Configs) {
		return nil, nil
	}
	if err := checkLags(configs, broker); err != nil {
		return nil, fail(kerr.InvalidConfig, err.Error())
	}
	return &metadata.ReplaceConfigs{Topic: t.ID, Seen: t.Configs, Configs: configs}, nil
}

// internalKeys can be altered on internal topics; Kafka's tool for moves sets the last two.
var internalKeys = []string{"segment.bytes", "segment.ms", "segment.jitter.ms", "delete.retention.ms", "min.cleanable.dirty.ratio",
	"min.compaction.lag.ms", "max.compaction.lag.ms", "leader.replication.throttled.replicas", "follower.replication.throttled.replicas"}

// whyReadOnly says why a key of a topic cannot be altered; nothing if it can.
func whyReadOnly(internal bool, name string) string {
	switch {
	case internal && !slices.Contains(internalKeys, name):
		return "of the system's own topics only the size and age of segments and the pace of compaction can be altered"
	case name == "millrace.durability":
		// Each replica would follow when it hears of it. One that lags in the metadata would go on
		// acknowledging without a sync, after fsync was promised.
		return "it is chosen when a topic is created; create another topic with it"
	}
	return ""
}

func (n *node) planBrokerConfigs(view *metadata.View, c *client, a alteration) (metadata.Command, *failure) {
	id, drains := metadata.EveryBroker, slices.ContainsFunc(a.edits, func(e configEdit) bool { return e.Name == drainedKey })
	if a.name == "" && drains {
		return nil, fail(kerr.InvalidRequest, drainedKey+" belongs to one broker, and no broker id is given")
	}
	if a.name != "" {
		var failure *failure
		if id, failure = registeredBroker(view, a.name); failure != nil {
			return nil, failure
		}
	}
	seen, configs := view.BrokerConfigs(id), map[string]string{}
	if !a.whole {
		maps.Copy(configs, seen)
	}
	var below map[string]string
	if id != metadata.EveryBroker {
		below = view.BrokerConfigs(metadata.EveryBroker)
	}
	if failure := a.edit(configs, brokerKeys, n.settings.with(seen, below).text); failure != nil {
		return nil, failure
	}
	for _, e := range a.edits {
		if failure := checkDynamic(c, e.Name, configs[e.Name]); failure != nil {
			return nil, failure
		}
	}
	drained := configs[drainedKey] == "true"
	delete(configs, drainedKey)
	switch same := maps.Equal(configs, seen); {
	case same && drains:
		return &metadata.DrainBroker{Node: id, Drained: drained}, nil
	case same:
		return nil, nil
	case drains && drained != view.Drained(id): // two commands, of which only one might be made
		return nil, fail(kerr.InvalidRequest, drainedKey+" cannot be altered together with other keys")
	}
	if err := checkLags(nil, n.settings.with(configs, below)); err != nil {
		return nil, fail(kerr.InvalidConfig, "the defaults in log.cleaner.*: "+err.Error())
	}
	return &metadata.ReplaceConfigs{Node: id, Seen: seen, Configs: configs}, nil
}

// checkDynamic refuses what a broker may only be started with.
func checkDynamic(c *client, name, value string) *failure {
	if key, _ := findKey(brokerKeys, name); !key.alterable() {
		instead := "start it with another value"
		if topicKey, place := defaultOf(name); place > 0 {
			instead = "alter " + topicKey.broker[0].key + ", which is stronger"
		}
		return fail(kerr.InvalidRequest, name+" is read-only while a broker runs; "+instead)
	}
	if limit, err := strconv.Atoi(value); err == nil && limit < leastConnections && (name == "max.connections" || name == "max.connections.per.ip") {
		return fail(kerr.InvalidConfig, fmt.Sprintf("%s=%d: want at least %d, or nobody could connect to take it back", name, limit, leastConnections))
	}
	if name == overridesKey {
		limits, _ := parseOverrides(value)
		if limit, named := limits[c.host()]; named && limit < leastConnections {
			return fail(kerr.InvalidConfig, fmt.Sprintf("%s: want at least %d for %s, or you could not connect to take it back", name, leastConnections, c.host()))
		}
	}
	return nil
}

// registeredBroker reads the name of a broker resource, which is its id.
func registeredBroker(view *metadata.View, name string) (metadata.NodeID, *failure) {
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil || id < 0 {
		return 0, fail(kerr.InvalidRequest, fmt.Sprintf("%.80q is no broker id: want the number of one broker", name))
	}
	if _, ok := view.Broker(metadata.NodeID(id)); !ok {
		return 0, fail(kerr.BrokerIDNotRegistered, fmt.Sprintf("no broker %d is registered", id))
	}
	return metadata.NodeID(id), nil
}

// edit applies the edits to configs. A list is edited from the value in force, where Kafka takes
// the built-in default: appending must not bring back a "delete" that the cluster has switched off.
func (a alteration) edit(configs map[string]string, keys []configKey, inForce func(name string) string) *failure {
	for i, e := range a.edits {
		key, known := findKey(keys, e.Name)
		switch {
		case !known:
			return fail(kerr.InvalidConfig, unknownKey(keys, strings.ToLower(a.kind.String()), e.Name).Error())
		case slices.ContainsFunc(a.edits[:i], func(o configEdit) bool { return o.Name == e.Name }):
			return fail(kerr.InvalidRequest, e.Name+" is named more than once")
		case e.Op < kmsg.IncrementalAlterConfigOpSet || e.Op > kmsg.IncrementalAlterConfigOpSubtract:
			return fail(kerr.InvalidRequest, fmt.Sprintf("%s: operation %d is none of set, delete, append and subtract", e.Name, e.Op))
		case e.Op == kmsg.IncrementalAlterConfigOpDelete:
			delete(configs, e.Name)
			continue
		case e.Value == nil:
			return fail(kerr.InvalidRequest, e.Name+" has no value")
		case e.Op != kmsg.IncrementalAlterConfigOpSet && key.kind != kmsg.ConfigTypeList:
			return fail(kerr.InvalidConfig, e.Name+" is no list: it can be set and deleted")
		}
		value := key.normal(*e.Value)
		err := key.check(value)
		if err == nil && e.Op != kmsg.IncrementalAlterConfigOpSet {
			value = editList(inForce(e.Name), value, e.Op == kmsg.IncrementalAlterConfigOpAppend)
			err = key.check(value)
		}
		if err != nil {
			return fail(kerr.InvalidConfig, err.Error())
		}
		configs[e.Name] = value
	}
	return nil
}

// editList adds items to a list or takes them away; none is in the result twice.
func editList(list, items string, add bool) string {
	skip := map[string]bool{}
	for _, item := range splitList(items) {
		skip[item] = !add
	}
	var result []string
	for _, item := range splitList(list + "," + items) {
		if !skip[item] {
			result, skip[item] = append(result, item), true
		}
	}
	return strings.Join(result, ",")
}
