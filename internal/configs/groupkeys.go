package configs

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/protocol"
)

// The keys of a consumer group that have an effect.
const (
	heartbeatIntervalKey = "consumer.heartbeat.interval.ms"
)

// groupKeys are the configuration keys of a group.
var groupKeys = sortedTable([]configKey{
	{name: heartbeatIntervalKey, kind: typeInt, value: "5000", low: 1, broker: []synonym{{key: "group.consumer.heartbeat.interval.ms"}}, doc: "The longest time between two heartbeats of a member, in milliseconds; from group.consumer.min.heartbeat.interval.ms to group.consumer.max.heartbeat.interval.ms."},
	{name: protocol.SessionTimeoutKey, kind: typeInt, value: "45000", low: 1, broker: []synonym{{key: "group.consumer.session.timeout.ms"}}, doc: "How long a member may send no heartbeat before it is removed, in milliseconds; from group.consumer.min.session.timeout.ms to group.consumer.max.session.timeout.ms."},
}, ignored("the coordinator decides when to run the assignor", []configKey{
	{name: "consumer.assignment.interval.ms", kind: typeInt, value: "1000", broker: []synonym{{key: "group.consumer.assignment.interval.ms"}}},
}), shareGroupKeys)

// consumerGroupBrokerKeys are the broker keys for the consumer groups of KIP-848.
var consumerGroupBrokerKeys = []configKey{
	{name: "group.consumer.heartbeat.interval.ms", kind: typeInt, value: "5000", low: 1, doc: "Default of the group key consumer.heartbeat.interval.ms. It counts as a third of the session time-out if it is not below that."},
	{name: "group.consumer.max.heartbeat.interval.ms", kind: typeInt, value: "60000", low: 1, doc: "The highest consumer.heartbeat.interval.ms that can be set for a group."},
	{name: "group.consumer.max.session.timeout.ms", kind: typeInt, value: "1800000", low: 1, doc: "The highest consumer.session.timeout.ms that can be set for a group."},
	{name: "group.consumer.max.size", kind: typeInt, value: maxInt, low: 1, doc: "The most members of a group that uses group.protocol=consumer."},
	{name: migrationPolicyKey, kind: typeString, value: "bidirectional", validate: checkMigrationPolicy, doc: "Whether a group with members may change from the classic protocol to the consumer protocol (upgrade), back (downgrade), both (bidirectional) or neither (disabled). A group without members always may."},
	{name: "group.consumer.min.heartbeat.interval.ms", kind: typeInt, value: "500", low: 1, doc: "The lowest consumer.heartbeat.interval.ms that can be set for a group."},
	{name: "group.consumer.min.session.timeout.ms", kind: typeInt, value: "6000", low: 1, doc: "The lowest consumer.session.timeout.ms that can be set for a group."},
	{name: "group.consumer.session.timeout.ms", kind: typeInt, value: "45000", low: 1, doc: "Default of the group key consumer.session.timeout.ms."},
	{name: "millrace.group.heartbeat.rate", kind: typeInt, value: "1000", doc: "How many heartbeats a second a broker spends on quick rebalances of groups that use group.protocol=consumer. Within it, the broker shortens their heartbeat interval, down to 500 ms. With 0 it keeps the configured interval."},
}

const migrationPolicyKey = "group.consumer.migration.policy"

// checkMigrationPolicy ignores case, as Kafka does for this key.
func checkMigrationPolicy(value string) error {
	if !slices.Contains([]string{"bidirectional", "upgrade", "downgrade", "disabled"}, strings.ToLower(value)) {
		return fmt.Errorf("%s=%.80q: want one of bidirectional, upgrade, downgrade, disabled", migrationPolicyKey, value)
	}
	return nil
}

// GroupMigration reports whether a group with members may become a consumer group, and a classic one.
func (s *Broker) GroupMigration() (upgrade, downgrade bool) {
	policy := strings.ToLower(s.text(migrationPolicyKey))
	return policy == "bidirectional" || policy == "upgrade", policy == "bidirectional" || policy == "downgrade"
}
