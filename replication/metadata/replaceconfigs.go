package metadata

import (
	"maps"

	"github.com/millrace/millrace/segment"
)

// ReplaceConfigs is a compare-and-swap of all configurations of a topic or a broker. If they are no
// longer those that the sender saw, it is rejected with ConfigsChanged. The state machine knows no
// keys, so this is what lets a sender append to a list, or check one key against another, while
// other brokers make changes too.
//
//	16 topic id | i32 node | seen, configs: each as in codeTopic
type ReplaceConfigs struct {
	// Topic is the topic, or zero for the configurations of Node.
	Topic segment.TopicID
	// Node is a registered broker, or EveryBroker.
	Node NodeID
	// Seen are the configurations from which the new ones were made.
	Seen map[string]string
	// Configs are the new ones.
	Configs map[string]string
}

func (*ReplaceConfigs) number() number { return numberReplaceConfigs }

func (r *ReplaceConfigs) fields(c *coder) {
	c.fixed(r.Topic[:])
	code32(c, &r.Node)
	c.configs(&r.Seen)
	c.configs(&r.Configs)
}

func (r *ReplaceConfigs) apply(d *draft) Result {
	present := d.BrokerConfigs(r.Node)
	topic, isTopic := d.Topic(r.Topic)
	_, registered := d.Broker(r.Node)
	switch {
	case isTopic:
		present = topic.Configs
	case !r.Topic.IsZero():
		return reject(UnknownTopic, "no topic has the id %s", r.Topic)
	case !registered && r.Node != EveryBroker:
		return reject(UnknownBroker, "no broker %d is registered", r.Node)
	}
	switch {
	case len(r.Configs) > MaxConfigs:
		return reject(Malformed, "%d configurations, at most %d", len(r.Configs), MaxConfigs)
	case !maps.Equal(present, r.Seen):
		return reject(ConfigsChanged, "somebody else was faster")
	case isTopic:
		next := *topic
		next.Configs = r.Configs
		d.putTopic(&next)
	default:
		d.setConfigs(r.Node, r.Configs)
	}
	return Result{}
}
