package metadata

import "maps"

// EveryBroker stands for all brokers in AlterBrokerConfigs, also for those that come later.
const EveryBroker NodeID = -1

// AlterBrokerConfigs sets and removes dynamic configurations of one broker or of all. Keys in
// neither list stay as they are. Those of a broker are removed when it is unregistered.
//
//	i32 node | set: configs as in codeTopic | u32 n, n x (u32 length, key)
type AlterBrokerConfigs struct {
	// Node is a registered broker, or EveryBroker.
	Node NodeID
	// Set are new values by key.
	Set map[string]string
	// Remove are keys that return to their default.
	Remove []string
}

func (*AlterBrokerConfigs) number() number { return numberBrokerConfigs }

func (b *AlterBrokerConfigs) fields(c *coder) {
	code32(c, &b.Node)
	c.configs(&b.Set)
	list(c, &b.Remove, 4, (*coder).text)
}

func (b *AlterBrokerConfigs) apply(d *draft) Result {
	if _, ok := (*View)(&d.View).Broker(b.Node); !ok && b.Node != EveryBroker {
		return reject(UnknownBroker, "no broker %d is registered", b.Node)
	}
	present, _ := tableGet(d.configs, nodeKey(b.Node))
	configs := maps.Clone(present)
	if configs == nil {
		configs = map[string]string{}
	}
	for _, key := range b.Remove {
		delete(configs, key)
	}
	maps.Copy(configs, b.Set)
	if len(configs) > MaxConfigs {
		return reject(Malformed, "%d configurations, at most %d", len(configs), MaxConfigs)
	}
	d.setConfigs(b.Node, configs)
	return Result{}
}

// setConfigs replaces the configurations of a broker. Without any it has no entry, so that
// equal states have equal bytes.
func (d *draft) setConfigs(node NodeID, configs map[string]string) {
	if len(configs) == 0 {
		d.configs = tableRemove(d.configs, nodeKey(node))
		return
	}
	d.configs = tablePut(d.configs, nodeKey(node), configs)
}

// BrokerConfig returns a dynamic configuration of a broker: its own, else that of all brokers
// (every is true then). ok is false if neither is set.
func (v *View) BrokerConfig(node NodeID, key string) (value string, every, ok bool) {
	own, _ := tableGet(v.configs, nodeKey(node))
	if value, ok = own[key]; ok {
		return value, node == EveryBroker, true
	}
	all, _ := tableGet(v.configs, nodeKey(EveryBroker))
	value, ok = all[key]
	return value, ok, ok
}

// BrokerConfigs returns the configurations that are set for just this broker, or for EveryBroker.
func (v *View) BrokerConfigs(node NodeID) map[string]string {
	configs, _ := tableGet(v.configs, nodeKey(node))
	return configs
}

// ConfigsVersion is comparable with ==. Views with equal versions have the same broker
// configurations.
type ConfigsVersion struct {
	configs, defaults table[map[string]string]
}

// BrokerConfigsVersion returns a value that changes whenever a broker configuration does, or
// the defaults of a broker.
func (v *View) BrokerConfigsVersion() ConfigsVersion {
	return ConfigsVersion{configs: v.configs, defaults: v.defaults}
}

// brokerConfigs are the configurations of a broker in snapshots.
type brokerConfigs struct {
	node    NodeID
	configs map[string]string
}

func codeBrokerConfigs(c *coder, b *brokerConfigs) {
	code32(c, &b.node)
	c.configs(&b.configs)
}
