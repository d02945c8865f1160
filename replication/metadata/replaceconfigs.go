package metadata

import (
	"maps"

	"github.com/millrace/millrace/segment"
)

// ReplaceConfigs replaces all configurations of a topic or a broker, if they are still those that
// the sender has seen; else it is refused with ConfigsChanged. The state machine knows no keys:
// so this is what lets a sender append to a list, or check one key against another, while
// others make changes through other brokers.
//
//	16 topic id | i32 node | seen, configs: each as in codeTopic
type ReplaceConfigs struct {
	// Topic is the topic; zero if it is about Node.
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
		return refuse(UnknownTopic, "no topic has the id %s", r.Topic)
	case !registered && r.Node != EveryBroker:
		return refuse(UnknownBroker, "no broker %d is registered", r.Node)
	}
	switch {
	case len(r.Configs) > MaxConfigs:
		return refuse(Malformed, "%d configurations, at most %d", len(r.Configs), MaxConfigs)
	case !maps.Equal(present, r.Seen):
		return refuse(ConfigsChanged, "somebody else was faster")
	case isTopic:
		next := *topic
		next.Configs = r.Configs
		d.putTopic(&next)
	default:
		d.setConfigs(r.Node, r.Configs)
	}
	return Result{}
}
