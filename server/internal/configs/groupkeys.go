package configs

// The keys of a group that have an effect.
const (
	sessionTimeoutKey    = "consumer.session.timeout.ms"
	heartbeatIntervalKey = "consumer.heartbeat.interval.ms"
)

// groupKeys are the configuration keys of a group.
var groupKeys = sortedTable([]configKey{
	{name: heartbeatIntervalKey, kind: typeInt, value: "5000", low: 1, broker: []synonym{{key: "group.consumer.heartbeat.interval.ms"}}, doc: "The longest time between two heartbeats of a member, in milliseconds; from group.consumer.min.heartbeat.interval.ms to group.consumer.max.heartbeat.interval.ms."},
	{name: sessionTimeoutKey, kind: typeInt, value: "45000", low: 1, broker: []synonym{{key: "group.consumer.session.timeout.ms"}}, doc: "How long a member may send no heartbeat before it is removed, in milliseconds; from group.consumer.min.session.timeout.ms to group.consumer.max.session.timeout.ms."},
}, ignored("the coordinator decides when to run the assignor", []configKey{
	{name: "consumer.assignment.interval.ms", kind: typeInt, value: "1000", broker: []synonym{{key: "group.consumer.assignment.interval.ms"}}},
}))

// consumerGroupBrokerKeys are the broker keys for the consumer groups of KIP-848.
var consumerGroupBrokerKeys = []configKey{
	{name: "group.consumer.heartbeat.interval.ms", kind: typeInt, value: "5000", low: 1, doc: "Default of the group key consumer.heartbeat.interval.ms. It counts as a third of the session time-out if it is not below that."},
	{name: "group.consumer.max.heartbeat.interval.ms", kind: typeInt, value: "15000", low: 1, doc: "The highest consumer.heartbeat.interval.ms that can be set for a group."},
	{name: "group.consumer.max.session.timeout.ms", kind: typeInt, value: "60000", low: 1, doc: "The highest consumer.session.timeout.ms that can be set for a group."},
	{name: "group.consumer.min.heartbeat.interval.ms", kind: typeInt, value: "5000", low: 1, doc: "The lowest consumer.heartbeat.interval.ms that can be set for a group."},
	{name: "group.consumer.min.session.timeout.ms", kind: typeInt, value: "45000", low: 1, doc: "The lowest consumer.session.timeout.ms that can be set for a group."},
	{name: "group.consumer.session.timeout.ms", kind: typeInt, value: "45000", low: 1, doc: "Default of the group key consumer.session.timeout.ms."},
}
