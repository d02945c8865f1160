// Package configs defines the configuration keys of brokers and topics, and resolves their values.
//
// A [Broker] is an immutable snapshot of a broker's configuration. [NewBroker] checks the static
// values, and [Live] adds the dynamic ones from the cluster's metadata:
//
//	static, err := configs.NewBroker(map[string]string{"num.partitions": "6"})
//	live := configs.NewLive(id, static, host.Meta().View)
//	linger := live.Broker().Linger
//	limits := live.Topic(topic).Limits
//
// A value comes from the first source that has one: the topic, the broker's dynamic configuration,
// that of all brokers, the static configuration, the default. A caller must read a dynamic key at
// each use instead of keeping it, must not modify a snapshot, and calls [Live.Prune] after topics
// were deleted.
//
// The key tables drive validation, DescribeConfigs and docs/reference/configuration.md, so a new
// key needs one row and make docs. If it can be stored in the metadata, the row names its level.
package configs
