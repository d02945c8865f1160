package configs

import (
	"math"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication/metadata"
)

// brokerKeys are the configuration keys of a broker: all of Kafka 4.3, and those of our own, which
// carry the prefix millrace.
var brokerKeys = sortedTable(effectiveBrokerKeys, archiveKeys, schemaBrokerKeys, keyedBrokerKeys, consumerGroupBrokerKeys, shareBrokerKeys, transactionKeys, saslKeys, unusedSASLKeys, switchKeys, aclKeys, httpKeys, auditKeys, startupKeys, tlsKeys, ignoredBrokerKeys, rejectedBrokerKeys)

// effectiveBrokerKeys have Kafka's names, units and defaults, except where
// docs/coming-from-kafka.md says otherwise.
var effectiveBrokerKeys = []configKey{
	{name: "auto.create.topics.enable", kind: typeBoolean, value: "true", doc: "Whether a topic is created when a client that allows it asks for its metadata."},
	{name: "auto.leader.rebalance.enable", kind: typeBoolean, value: "true", doc: "Whether leadership goes back to preferred replicas by itself, one partition after the other."},
	{name: "compression.gzip.level", kind: typeInt, value: "-1", low: -1, high: 9, notZero: true, doc: "Default of the topic key of this name."},
	{name: "compression.lz4.level", kind: typeInt, value: "9", low: 1, high: 17, doc: "Default of the topic key of this name."},
	{name: "compression.type", kind: typeString, value: "producer", oneOf: []string{"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"}, doc: "Default of the topic key."},
	{name: "compression.zstd.level", kind: typeInt, value: "3", low: -131072, high: 22, doc: "Default of the topic key of this name."},
	{name: "connections.max.idle.ms", kind: typeLong, value: "600000", low: anyNumber, doc: "How long a connection may be idle, in milliseconds; 0 or less: for ever."},
	{name: protocol.CordonedKey, kind: typeList, shared: true, doc: "Set to * or the data folder while the broker runs, it drains the broker and keeps all new replicas off it, as cluster decommission does."},
	{name: "default.replication.factor", kind: typeInt, value: "-1", low: anyNumber, least: capAt(-1), most: capAt(math.MaxInt16), doc: "Replicas of a topic that is created without a number; -1: three, or as many as there are brokers. Such a topic gains replicas when the cluster grows."},
	{name: "delete.topic.enable", kind: typeBoolean, value: "true", doc: "Whether topics can be deleted."},
	{name: "fetch.max.bytes", kind: typeInt, value: "57671680", low: 1024, doc: "The most bytes in the response to one fetch, whatever it asks for."},
	{name: protocol.FollowerRateKey, kind: typeLong, shared: true, least: capAt(rules.MinThrottle), doc: "How many bytes a second a broker receives as segment files for replicas that are new or far behind. Altered with IncrementalAlterConfigs, for one broker or all; without, millrace.seeding.rate."},
	{name: "group.initial.rebalance.delay.ms", kind: typeInt, value: "3000", low: anyNumber, least: capAt(0), doc: "How long a new group waits for more members before its first assignment, in milliseconds. A group of one partition does not."},
	{name: "group.max.session.timeout.ms", kind: typeInt, value: "1800000", low: anyNumber, least: capAt(1), doc: "The longest session time-out a group member may ask for, in milliseconds."},
	{name: "group.max.size", kind: typeInt, value: maxInt, low: 1, doc: "The most members of a group."},
	{name: "group.min.session.timeout.ms", kind: typeInt, value: "6000", low: anyNumber, least: capAt(1), doc: "The shortest session time-out a group member may ask for, in milliseconds."},
	{name: "leader.imbalance.check.interval.seconds", kind: typeLong, value: "15", low: 1, most: capAt(math.MaxInt32), doc: "How often this broker looks for leaderships to hand back to preferred replicas."},
	{name: "leader.imbalance.per.broker.percentage", kind: typeInt, value: "0", low: 0, high: 100, doc: "How much of what a broker should lead may be led by others before anything is handed back to it."},
	{name: protocol.LeaderRateKey, kind: typeLong, shared: true, least: capAt(rules.MinThrottle), doc: "How many bytes a second a broker sends to replicas that are new or far behind, beside what is written meanwhile; one that writers wait for is not slowed down. Altered with IncrementalAlterConfigs, for one broker or all. A lower cluster move --throttle holds while its move lasts. If topics list a broker in their throttled.replicas, as with Kafka's tool, its own value is removed when those partitions have moved. Without either, millrace.seeding.rate."},
	{name: OwnListener + creationRateKey, kind: typeInt, value: maxInt, least: capAt(1), dynamic: true, hidden: true, doc: "As max.connection.creation.rate, for the listener PLAINTEXT alone. Both limits hold."},
	{name: OwnListener + "max.connections", kind: typeInt, value: maxInt, dynamic: true, hidden: true, doc: "As max.connections, for the listener PLAINTEXT alone. Both limits hold."},
	{name: "log.cleaner.backoff.ms", kind: typeLong, value: "15000", dynamic: true, doc: "The pause between two checks for logs to compact, in milliseconds."},
	{name: "log.cleaner.dedupe.buffer.size", kind: typeLong, value: "134217728", low: 1 << 10, most: capAt(math.MaxInt32), dynamic: true, doc: "The most memory for keys while logs are compacted, in bytes: 34,952 keys a MiB. Internal topics get an eighth, and the log.cleaner.threads share the rest equally. More keys take more passes."},
	{name: "log.cleaner.delete.retention.ms", kind: typeLong, value: "86400000", doc: "Default of the topic key delete.retention.ms."},
	{name: "log.cleaner.enable", kind: typeBoolean, value: "true", doc: "Whether this broker compacts topics. Internal topics are always compacted."},
	{name: "log.cleaner.io.max.bytes.per.second", kind: typeDouble, value: "1.34217728E8", low: anyNumber, least: capAt(1 << 10), dynamic: true, doc: "How many bytes a second compaction reads and writes, together."},
	{name: "log.cleaner.max.compaction.lag.ms", kind: typeLong, value: maxLong, low: 1, doc: "Default of the topic key max.compaction.lag.ms."},
	{name: "log.cleaner.min.cleanable.ratio", kind: typeDouble, value: "0.5", high: 1, doc: "Default of the topic key min.cleanable.dirty.ratio."},
	{name: "log.cleaner.min.compaction.lag.ms", kind: typeLong, value: "0", doc: "Default of the topic key min.compaction.lag.ms."},
	{name: "log.cleaner.threads", kind: typeInt, value: "1", most: capAt(16), dynamic: true, doc: "How many logs a broker compacts at a time, beside one of an internal topic; 0 is as log.cleaner.enable=false."},
	{name: "log.cleanup.policy", kind: typeList, value: "delete", oneOf: []string{"delete", "compact"}, doc: "Default of the topic key cleanup.policy."},
	{name: "log.flush.interval.messages", kind: typeLong, value: maxLong, low: 1, doc: "Has no effect: every acknowledged record is synced."},
	{name: "log.flush.interval.ms", kind: typeLong, low: anyNumber, least: capAt(0), doc: "Default of the topic key flush.ms, which counts for topics of millrace.durability=replicated."},
	{name: "log.flush.scheduler.interval.ms", kind: typeLong, value: maxLong, low: anyNumber, least: capAt(0), doc: "Default of the topic key flush.ms, unless log.flush.interval.ms is set."},
	{name: "log.message.timestamp.after.max.ms", kind: typeLong, value: "3600000", doc: "Default of the topic key message.timestamp.after.max.ms."},
	{name: "log.message.timestamp.before.max.ms", kind: typeLong, value: maxLong, doc: "Default of the topic key message.timestamp.before.max.ms."},
	{name: "log.message.timestamp.type", kind: typeString, value: "CreateTime", oneOf: []string{"CreateTime", "LogAppendTime"}, doc: "Default of the topic key message.timestamp.type."},
	{name: "log.retention.bytes", kind: typeLong, value: "-1", low: anyNumber, doc: "Default of the topic key retention.bytes."},
	{name: "log.retention.check.interval.ms", kind: typeLong, value: "300000", low: 1, doc: "How often the broker looks for expired segments, in milliseconds. It also looks whenever a partition begins a new segment, and every second while a disk is full."},
	{name: "log.retention.hours", kind: typeInt, value: "168", low: anyNumber, least: capAt(-1), doc: "Default of the topic key retention.ms, in hours."},
	{name: "log.retention.minutes", kind: typeInt, value: "", low: anyNumber, least: capAt(-1), doc: "Default of the topic key retention.ms, in minutes."},
	{name: "log.retention.ms", kind: typeLong, value: "", low: anyNumber, least: capAt(-1), doc: "Default of the topic key retention.ms. Altered to less than -1, it reads back as -1."},
	{name: "log.roll.hours", kind: typeInt, value: "168", low: 1, doc: "Default of the topic key segment.ms, in hours."},
	{name: "log.roll.jitter.hours", kind: typeInt, value: "0", doc: "Default of the topic key segment.jitter.ms, in hours."},
	{name: "log.roll.jitter.ms", kind: typeLong, doc: "Default of the topic key segment.jitter.ms."},
	{name: "log.roll.ms", kind: typeLong, value: "", low: 1, doc: "Default of the topic key segment.ms."},
	{name: "log.segment.bytes", kind: typeInt, value: "1073741824", low: 1 << 20, doc: "Default of the topic key segment.bytes."},
	{name: creationRateKey, kind: typeInt, value: "1000", least: capAt(1), dynamic: true, perListener: true, doc: "The most new client connections in a second, on all listeners together; more wait. Kafka has no limit by default."},
	{name: "max.connections", kind: typeInt, value: maxInt, dynamic: true, perListener: true, doc: "The most client connections at a time, on all listeners together."},
	{name: "max.connections.per.ip", kind: typeInt, value: maxInt, dynamic: true, doc: "The most client connections at a time from one address."},
	{name: OverridesKey, kind: typeString, validate: checkOverrides, dynamic: true, doc: "Other limits than max.connections.per.ip for some IP addresses, such as 10.0.0.7:200,[::1]:0."},
	{name: "max.incremental.fetch.session.cache.slots", kind: typeInt, value: "1000", doc: "The most incremental fetch sessions kept."},
	{name: "max.request.partition.size.limit", kind: typeInt, value: "2000", low: 1, doc: "The most partitions in one response to DescribeTopicPartitions."},
	{name: "message.max.bytes", kind: typeInt, value: "1048588", most: capAt(MaxBatchBytes), doc: "Default of the topic key max.message.bytes."},
	{name: "millrace.batch.inflated.max.bytes", kind: typeLong, value: "104857600", low: 1 << 10, high: 1 << 31, doc: "Default of the topic key of this name."},
	{name: "millrace.cleaner.horizon.interval.ms", kind: typeLong, value: "60000", low: 1, doc: "The least time between two entries by which a leader lets compaction go ahead, in milliseconds; for half of it a log that was copied from is left alone. Lower it in tests."},
	{name: "millrace.compression", kind: typeString, value: "zstd", oneOf: []string{"none", "zstd", "lz4", "snappy", "gzip"}, doc: "Default of the topic key of this name."},
	{name: "millrace.disk.reserve", kind: typeLong, value: "-1", low: -1, doc: "How many bytes of the data volume are kept free, 1 MiB at least: produce requests are rejected before, while reads, deletions and consumer groups go on. -1: 5 GiB or 5% of the volume, whichever is smaller; 0: none."},
	{name: protocol.DrainedKey, kind: typeBoolean, value: "false", shared: true, doc: "Whether this broker is drained: it gets no new replica and no leadership that another broker can have. Kept in the cluster's metadata; altered with cluster drain and undrain, or IncrementalAlterConfigs."},
	{name: "millrace.fetch.inflate", kind: typeString, value: "auto", oneOf: []string{"auto", "always", "never"}, doc: "Default of the topic key of this name."},
	{name: "millrace.fetch.limits", kind: typeString, value: "uncompressed", oneOf: []string{"uncompressed", "stored"}, doc: "Default of the topic key of this name."},
	{name: "millrace.fetch.partition.max.bytes", kind: typeInt, value: "2097152", low: 1024, dynamic: true, doc: "The most stored bytes of one partition in a fetch response, beyond the consumer's fetch.min.bytes; it does not hold a larger batch back. Consumers decompress a whole response at once, and are slower with larger ones; raise it for those far away."},
	{name: "millrace.group.memory.bytes", kind: typeLong, value: "268435456", low: 1 << 20, dynamic: true, doc: "The memory that the members of all groups that a broker coordinates may hold together, with their subscriptions and assignments, in bytes. Members above 16 KiB are rejected when half of it is in use, new ones at three quarters; their clients try again."},
	{name: avoidImpairedKey, kind: typeBoolean, value: "true", dynamic: true, doc: "Whether the cluster works round impaired brokers and broken links. If false, it only reports them. Set it alike on all brokers."},
	{name: "millrace.group.state.max.bytes", kind: typeInt, value: "50331648", low: 1 << 10, high: 48 << 20, doc: "The largest stored state of one group, with the subscriptions and assignments of all its members, in bytes. Past it, SyncGroup fails with UNKNOWN_SERVER_ERROR, as in Kafka, and the log names the group. message.max.bytes does not apply."},
	{name: "millrace.max.committed.offsets", kind: typeInt, value: "10000000", low: 1, dynamic: true, doc: "The most committed offsets, one for each group and partition, that a broker keeps as coordinator. Past it, the first commit for a partition is rejected with POLICY_VIOLATION."},
	{name: "millrace.max.groups", kind: typeInt, value: "1000000", low: 1, dynamic: true, doc: "The most groups that a broker coordinates. Past it, new groups are rejected with POLICY_VIOLATION."},
	{name: "millrace.max.partitions", kind: typeInt, value: "100000", low: 1, dynamic: true, doc: "The most partitions of all topics in the cluster together. Past it, new topics and partitions are rejected."},
	{name: "millrace.max.topics", kind: typeInt, value: "50000", low: 1, dynamic: true, doc: "The most topics in the cluster. Past it, new topics are rejected."},
	{name: "millrace.produce.linger.max.ms", kind: typeInt, value: "0", high: 100, dynamic: true, doc: "How long small batches of a producer with several requests in flight may wait for its next ones, so that more records share a sync, in milliseconds. It trades latency for processor time."},
	{name: "millrace.rebalance.bytes", kind: typeLong, value: "1073741824", low: 1, doc: "How much data is copied at a time for what millrace.rebalance.enable does, in bytes; a larger partition is moved alone. The default holds for each broker that receives replicas, and a value that is set for the whole cluster."},
	{name: "millrace.rebalance.enable", kind: typeBoolean, value: "true", doc: "Whether replicas move by themselves: off a broker that is gone, into a rack that lacks one, off a volume above 80%, and to a broker that was added. Internal topics, and those that were created without a number of replicas, also get more replicas when there are more brokers. What holds is the setting of the broker that leads the cluster's metadata: set it on all."},
	{name: "millrace.rebalance.quiet.ms", kind: typeLong, value: "30000", low: 1, doc: "How long no broker must have come or gone, and no operator have moved a partition, before a replica moves by itself, in milliseconds. Internal topics grow and gone brokers are replaced without that wait."},
	{name: replaceAfterKey, kind: typeLong, value: "900000", low: -1, dynamic: true, doc: "How long a broker that is not drained must be down until its replicas are rebuilt on the others, in milliseconds; -1: never. In a cluster that was founded before this key existed, the default is -1."},
	{name: ProducerMemoryKey, kind: typeLong, value: "1073741824", low: 1, dynamic: true, doc: "The memory in which a broker's replicas remember idempotent and transactional producers, in bytes. Above it they forget those that have been idle for longest, but none within six minutes of its last batch. If those fill it, leaders reject new producers, which retry."},
	{name: "millrace.request.memory.bytes", kind: typeLong, value: "268435456", low: 1 << 20, doc: "The memory that requests and responses in flight may hold together, in bytes: half of it for Produce, 3/16 for other requests, 5/16 for responses. Connections wait when their part is used up; one thing at a time may be larger than its part. Never less than socket.request.max.bytes."},
	{name: "millrace.requests.in.flight", kind: typeInt, value: "64", low: 1, high: 10_000, doc: "Requests of one connection that may wait for their responses before the broker stops reading from it."},
	{name: "millrace.retention.wait.ms", kind: typeLong, value: "3600000", low: 1000, doc: "How long retention and DeleteRecords keep files for a replica that is away, in milliseconds, unless the volume is short of space. One that comes back later gets a copy of the segments instead of the entries that it missed."},
	{name: "millrace.metrics.max.names", kind: typeInt, value: "2000", low: 0, doc: "How many topics, and how many groups, have series of their own in /metrics; lag is told for five times as many pairs of them."},
	{name: "millrace.scrub.interval.ms", kind: typeLong, value: "604800000", low: 0, doc: "How often the broker reads all files of its replicas to find and repair corruption, in milliseconds; 0: never."},
	{name: "millrace.scrub.rate", kind: typeLong, value: "8388608", low: 1024, doc: "How fast a scrub reads at most, in bytes a second. The default is enough for 4 TB a week."},
	{name: seedRateKey, kind: typeLong, value: "67108864", low: rules.MinThrottle, doc: "How fast replicas that are new or far behind are brought up to date, in bytes a second: one limit for all that this broker sends, and one for all that it receives. If it is not set, the rate begins at the default, and rises while the latency of producers holds. While brokers run: leader.replication.throttled.rate and follower.replication.throttled.rate."},
	{name: protocol.MinInSyncKey, kind: typeInt, value: "1", low: 1, doc: "Default of the topic key of this name."},
	{name: "num.partitions", kind: typeInt, value: "1", low: 1, most: capAt(metadata.MaxPartitions), doc: "Partitions of a topic that is created without a number."},
	{name: "offset.metadata.max.bytes", kind: typeInt, value: "4096", low: anyNumber, least: capAt(0), most: capAt(math.MaxInt16), doc: "The longest text that may be stored with a committed offset."},
	{name: "offsets.retention.minutes", kind: typeInt, value: "-1", low: -1, most: capAt(100 * 365 * 24 * 60), dynamic: true, doc: "How long the committed offsets of a group without members are kept, in minutes; -1: as long as its topics exist."},
	{name: "offsets.topic.num.partitions", kind: typeInt, value: "16", low: 1, most: capAt(metadata.MaxPartitions), doc: "Partitions of __consumer_offsets."},
	{name: "offsets.topic.replication.factor", kind: typeShort, value: "-1", low: -1, doc: "Replicas of __consumer_offsets; -1: as default.replication.factor."},
	{name: "producer.id.expiration.check.interval.ms", kind: typeInt, value: "600000", low: 1, hidden: true, doc: "How often the broker looks for expired producers, in milliseconds."},
	{name: "producer.id.expiration.ms", kind: typeInt, value: "86400000", low: 1, dynamic: true, doc: "How long a partition remembers a producer that writes nothing and has no open transaction, in milliseconds. Keep it above the producers' delivery.timeout.ms: a retry that comes later is written twice."},
	{name: selectorKey, kind: typeString, nullable: true, doc: "With " + RackAwareSelector + ", a consumer with client.rack reads from an in-sync replica in that rack. Otherwise consumers read from the leader."},
	{name: "socket.request.max.bytes", kind: typeInt, value: "104857600", low: 1, least: capAt(1 << 10), most: capAt(1 << 30), doc: "The largest request accepted, in bytes; other than Produce, JoinGroup, SyncGroup and OffsetCommit, 8 MiB at most."},
}

const (
	// DefaultFactor is the default replication factor in a cluster with enough brokers.
	DefaultFactor = 3
)
