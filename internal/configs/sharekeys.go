package configs

import (
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

const (
	maxLocksKey     = "share.partition.max.record.locks"
	offsetResetKey  = protocol.QueueStartKey
	renewKey        = "share.renew.acknowledge.enable"
	maxDelayedKey   = "millrace.share.partition.max.delayed.records"
	letterPrefixKey = "errors.deadletterqueue.topic.name.prefix"
)

// shareGroupKeys are the group keys for share groups.
var shareGroupKeys = append([]configKey{
	{name: "share.heartbeat.interval.ms", kind: typeInt, value: "5000", low: 1, broker: []synonym{{key: "group.share.heartbeat.interval.ms"}}, doc: "The time between two heartbeats of a worker, in milliseconds; from group.share.min.heartbeat.interval.ms to group.share.max.heartbeat.interval.ms."},
	{name: "share.session.timeout.ms", kind: typeInt, value: "45000", low: 1, broker: []synonym{{key: "group.share.session.timeout.ms"}}, doc: "How long a worker may send no heartbeat before it is removed, in milliseconds; from group.share.min.session.timeout.ms to group.share.max.session.timeout.ms."},
	{name: protocol.LockDurationKey, kind: typeInt, value: "30000", low: 1000, broker: []synonym{{key: "group.share.record.lock.duration.ms"}}, doc: "How long a worker may hold a record without renewing its lock, in milliseconds; from group.share.min.record.lock.duration.ms to group.share.max.record.lock.duration.ms."},
	{name: protocol.DeliveryLimitKey, kind: typeInt, value: "5", low: 1, broker: []synonym{{key: "group.share.delivery.count.limit"}}, doc: "How often a record is delivered before it is dead; from group.share.min.delivery.count.limit to group.share.max.delivery.count.limit."},
	{name: maxLocksKey, kind: typeInt, value: "2000", low: 100, broker: []synonym{{key: "group.share.partition.max.record.locks"}}, doc: "How many records of a partition may be in flight or wait for their dead letter; from group.share.min.partition.max.record.locks to group.share.max.partition.max.record.locks."},
	{name: offsetResetKey, kind: typeString, value: "latest", validate: checkOffsetReset, doc: "Where a share group begins in a topic that it has not read: earliest, latest, or some time back, such as by_duration:PT2H."},
	{name: protocol.IsolationKey, kind: typeString, value: string(tags.ReadUncommitted), oneOf: []string{string(tags.ReadCommitted), string(tags.ReadUncommitted)}, doc: "Whether a share group gets only the records of committed transactions, and those outside any."},
	{name: protocol.QueueDefaultsKey, kind: typeString, value: protocol.KafkaDefaults, oneOf: []string{protocol.KafkaDefaults, protocol.SafeDefaults, protocol.AutoDefaults, protocol.AutoKafkaDefaults}, doc: "Which defaults a share group has: with kafka those listed here; with safe a start at the oldest record, 25 deliveries, a backoff from 250 ms to 1 minute, read_committed, and the dead-letter topic dlq.GROUP. auto is safe until the group is deleted; the brokers set it for a queue that the SDK, the command line or the HTTP API creates. For that of a Kafka client they set auto-kafka, which is kafka with dead letters in dlq.GROUP for 30 days, as far as those can be written."},
	{name: renewKey, kind: typeBoolean, value: "true", doc: "Whether workers may renew their locks."},
	{name: protocol.BackoffKey, kind: typeInt, value: "0", doc: "How long a record waits after its first failed delivery, in milliseconds. The delay doubles with each further one."},
	{name: protocol.MaxBackoffKey, kind: typeInt, value: "3600000", doc: "The delay at which millrace.share.redelivery.backoff.ms stops doubling, in milliseconds."},
	{name: protocol.LetterTopicKey, kind: typeString, doc: "The topic for the records that a share group's workers reject, or that run out of deliveries. It needs errors.deadletterqueue.group.enable=true. If empty, they are only counted."},
	{name: protocol.CopyRecordsKey, kind: typeBoolean, value: "true", doc: "Whether a dead letter has the key, value and headers of its record, beside the headers that say where that is."},
}, ignored("each member is assigned all partitions at once", []configKey{
	{name: "share.assignment.interval.ms", kind: typeInt, value: "1000", broker: []synonym{{key: "group.share.assignment.interval.ms"}}},
})...)

// shareBrokerKeys are the broker keys for share groups.
var shareBrokerKeys = []configKey{
	{name: "group.share.delivery.count.limit", kind: typeInt, value: "5", low: 2, high: 10000, doc: "Default of the group key share.delivery.count.limit."},
	{name: "group.share.heartbeat.interval.ms", kind: typeInt, value: "5000", low: 1, doc: "Default of the group key share.heartbeat.interval.ms."},
	{name: "group.share.max.delivery.count.limit", kind: typeInt, value: "10000", low: 5, high: 10000, doc: "The highest share.delivery.count.limit that can be set for a group."},
	{name: "group.share.max.heartbeat.interval.ms", kind: typeInt, value: "60000", low: 1, doc: "The highest share.heartbeat.interval.ms that can be set for a group."},
	{name: "group.share.max.partition.max.record.locks", kind: typeInt, value: "10000", low: 2000, high: 10000, doc: "The highest share.partition.max.record.locks that can be set for a group."},
	{name: "group.share.max.record.lock.duration.ms", kind: typeInt, value: "3600000", low: 30000, high: 3600000, doc: "The highest share.record.lock.duration.ms that can be set for a group."},
	{name: "group.share.max.session.timeout.ms", kind: typeInt, value: "1800000", low: 1, doc: "The highest share.session.timeout.ms that can be set for a group."},
	{name: "group.share.max.share.sessions", kind: typeInt, value: "2000", low: 1, dynamic: true, doc: "The most share sessions of a broker. A worker has one at each leader of its partitions."},
	{name: "group.share.max.size", kind: typeInt, value: "200", low: 1, high: 1000, doc: "The most members of a share group."},
	{name: "group.share.min.delivery.count.limit", kind: typeInt, value: "1", low: 1, high: 5, doc: "The lowest share.delivery.count.limit that can be set for a group."},
	{name: "group.share.min.heartbeat.interval.ms", kind: typeInt, value: "500", low: 1, doc: "The lowest share.heartbeat.interval.ms that can be set for a group."},
	{name: "group.share.min.partition.max.record.locks", kind: typeInt, value: "100", low: 100, high: 2000, doc: "The lowest share.partition.max.record.locks that can be set for a group."},
	{name: "group.share.min.record.lock.duration.ms", kind: typeInt, value: "1000", low: 1000, high: 30000, doc: "The lowest share.record.lock.duration.ms that can be set for a group."},
	{name: "group.share.min.session.timeout.ms", kind: typeInt, value: "6000", low: 1, doc: "The lowest share.session.timeout.ms that can be set for a group."},
	{name: "group.share.partition.max.record.locks", kind: typeInt, value: "2000", low: 100, high: 10000, doc: "Default of the group key share.partition.max.record.locks."},
	{name: "group.share.record.lock.duration.ms", kind: typeInt, value: "30000", low: 1000, high: 3600000, doc: "Default of the group key share.record.lock.duration.ms."},
	{name: "group.share.session.timeout.ms", kind: typeInt, value: "45000", low: 1, doc: "Default of the group key share.session.timeout.ms."},
	{name: letterPrefixKey, kind: typeString, doc: "What the name of a share group's dead-letter topic must begin with. It also replaces \"dlq.\" in the name of a default one."},
	{name: maxDelayedKey, kind: typeInt, value: "250000", low: 1, high: 1_000_000, doc: "How many records of a partition may wait for redelivery to one share group. At the limit the group gets no new records from it."},
}
