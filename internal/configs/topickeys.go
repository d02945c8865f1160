package configs

import (
	"errors"
	"slices"
	"strings"
	"unicode"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

// topicKeys are the configuration keys of a topic: Kafka's names, units and
// defaults, and those of our own, which carry the prefix millrace.
var topicKeys = sortedTable(schemaTopicKeys(), keyedTopicKeys, []configKey{
	{name: protocol.CleanupPolicyKey, kind: typeList, value: "delete", oneOf: []string{"delete", "compact"},
		broker: []synonym{{key: "log.cleanup.policy"}},
		doc:    "What happens to old records: delete removes whole segments by time or size, compact keeps the last record of each key; both, or empty for neither. Records of a compacted topic must have keys."},
	{name: "compression.gzip.level", kind: typeInt, value: "-1", low: -1, high: 9, notZero: true, broker: []synonym{{key: "compression.gzip.level"}}, doc: "Level for compression.type=gzip: 1 to 9, or -1 for the usual one. A batch that arrives in gzip is kept."},
	{name: "compression.lz4.level", kind: typeInt, value: "9", low: 1, high: 17, broker: []synonym{{key: "compression.lz4.level"}}, doc: "Level for compression.type=lz4: as in Kafka, 9 is the fast compressor, all others are slower and smaller. A batch that arrives in lz4 is kept."},
	{name: "compression.type", kind: typeString, value: "producer", oneOf: []string{"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"},
		broker: []synonym{{key: "compression.type"}},
		doc:    "The codec in which every batch is stored. producer keeps the codec of the producer; what it sends uncompressed is subject to millrace.compression."},
	{name: "compression.zstd.level", kind: typeInt, value: "3", low: -131072, high: 22, broker: []synonym{{key: "compression.zstd.level"}}, doc: "Level for compression.type=zstd, in five steps: below 0, from 0, from 3, from 6, from 10. A batch that arrives in zstd is kept; millrace.compression has no level."},
	{name: protocol.DeleteRetentionKey, kind: typeLong, value: "86400000", broker: []synonym{{key: "log.cleaner.delete.retention.ms"}}, doc: "How long a tombstone of a compacted topic is kept, in milliseconds. If neither the topic nor the brokers set it, tombstones wait up to 30 days for groups that have not read them."},
	{name: protocol.TakesLettersKey, kind: typeBoolean, value: "false", doc: "Whether share groups may write their dead letters to the topic."},
	{name: "file.delete.delay.ms", kind: typeLong, value: "60000", broker: []synonym{{key: "log.segment.delete.delay.ms"}}, doc: "Has no effect: a removed segment file goes at once, and those who read it keep it until they are done."},
	{name: "flush.messages", kind: typeLong, value: maxLong, low: 1, broker: []synonym{{key: "log.flush.interval.messages"}}, doc: "Has no effect: with millrace.durability=fsync every acknowledged record is synced, otherwise flush.ms counts."},
	{name: "flush.ms", kind: typeLong, value: maxLong, broker: []synonym{{key: "log.flush.interval.ms"}, {key: "log.flush.scheduler.interval.ms"}}, doc: "With millrace.durability=replicated, how long after its acknowledgement a record is synced, in milliseconds; unless set, 1000. Has no effect with millrace.durability=fsync."},
	{name: protocol.FollowerListKey, kind: typeList, repeats: true, doc: "PARTITION:BROKER for each replica of a move that Kafka's tool throttles. From cluster level 11 on, a partition's entries are removed when its move ends, and with a broker's last entry its own throttled.rate keys. A rate holds for all replicas that are new or far behind, listed or not."},
	{name: "index.interval.bytes", kind: typeInt, value: "4096", broker: []synonym{{key: "log.index.interval.bytes"}}, doc: "Has no effect: an index entry covers at most 4 KiB of data."},
	{name: "internal.segment.bytes", kind: typeInt, low: anyNumber, hidden: true, doc: "Has no effect: segment.bytes counts."},
	{name: protocol.LeaderListKey, kind: typeList, repeats: true, doc: "PARTITION:BROKER for each replica of a move that Kafka's tool throttles. From cluster level 11 on, a partition's entries are removed when its move ends, and with a broker's last entry its own throttled.rate keys. A rate holds for all replicas that are new or far behind, listed or not."},
	{name: protocol.LocalRetentionBytesKey, kind: typeLong, value: "-2", low: -2, broker: []synonym{{key: "log.local.retention.bytes"}}, doc: "The size of a tiered partition above which archived segments leave the disks; -2: retention.bytes."},
	{name: protocol.LocalRetentionMsKey, kind: typeLong, value: "-2", low: -2, broker: []synonym{{key: "log.local.retention.ms"}}, doc: "The age in milliseconds above which archived segments of a tiered topic leave the disks; -2: retention.ms."},
	{name: "max.compaction.lag.ms", kind: typeLong, value: maxLong, low: 1, broker: []synonym{{key: "log.cleaner.max.compaction.lag.ms"}}, doc: "The age in milliseconds at which a record makes compaction due, also in the segment being written; at least min.compaction.lag.ms."},
	{name: protocol.MaxMessageBytesKey, kind: typeInt, value: "1048588", most: capAt(MaxBatchBytes), broker: []synonym{{key: "message.max.bytes"}},
		doc: "The largest record batch accepted, in bytes, as sent and as stored."},
	{name: protocol.TimestampAfterKey, kind: typeLong, value: "3600000", broker: []synonym{{key: "log.message.timestamp.after.max.ms"}}, doc: "How far a record's timestamp may lie in the future, in milliseconds."},
	{name: protocol.TimestampBeforeKey, kind: typeLong, value: maxLong, broker: []synonym{{key: "log.message.timestamp.before.max.ms"}}, doc: "How far a record's timestamp may lie in the past, in milliseconds."},
	{name: protocol.TimestampTypeKey, kind: typeString, value: "CreateTime", oneOf: []string{"CreateTime", "LogAppendTime"}, broker: []synonym{{key: "log.message.timestamp.type"}}, doc: "Whether a record carries the producer's time or the leader's."},
	{name: "millrace.batch.inflated.max.bytes", kind: typeLong, value: "104857600", low: 1 << 10, high: 1 << 31, broker: []synonym{{key: "millrace.batch.inflated.max.bytes"}}, doc: "The largest size of a batch once decompressed, in bytes; larger ones are rejected."},
	{name: "millrace.compression", kind: typeString, value: "zstd", oneOf: []string{"none", "zstd", "lz4", "snappy", "gzip"}, broker: []synonym{{key: "millrace.compression"}},
		doc: "The codec for batches that arrive uncompressed; applied where it makes them smaller. While it is not set, batches below 4 KiB get a quicker level of zstd, and so do all while compression does not keep up."},
	{name: protocol.DurabilityKey, kind: typeString, value: "fsync", oneOf: []string{"fsync", "replicated"}, doc: "What an acknowledged record survives. fsync: power loss of every node at once. replicated: crash of all processes, and power loss of a minority; synced every flush.ms. Chosen when the topic is created; internal topics are always fsync."},
	{name: "millrace.fetch.inflate", kind: typeString, value: "auto", oneOf: []string{"auto", "always", "never"}, broker: []synonym{{key: "millrace.fetch.inflate"}},
		doc: "Whether batches are sent uncompressed: auto does so for clients that are not known to read every codec."},
	{name: "millrace.fetch.limits", kind: typeString, value: "uncompressed", oneOf: []string{"uncompressed", "stored"}, broker: []synonym{{key: "millrace.fetch.limits"}},
		doc: "What the byte limits and the minimum of a fetch count of a zstd batch. With stored, consumers that are far away get more records in each round trip, and need as much more memory."},
	{name: protocol.ImportSourceKey, kind: typeString, hidden: true, validate: checkImportSource,
		doc: "Marks the topic as a read-only copy of CLUSTER-ID/TOPIC-ID. millrace mirror run sets it at creation, and millrace mirror promote deletes it. It cannot be set later."},
	{name: protocol.OriginKey, kind: typeString, hidden: true,
		doc: "The ID of the topic to which the records of a restored or promoted topic were first written. By it a projection knows a copy of its source from a new topic of that name."},
	{name: "min.cleanable.dirty.ratio", kind: typeDouble, value: "0.5", low: 0, high: 1, broker: []synonym{{key: "log.cleaner.min.cleanable.ratio"}}, doc: "The share of uncompacted data at which compaction starts."},
	{name: protocol.MinCompactionLagKey, kind: typeLong, value: "0", broker: []synonym{{key: "log.cleaner.min.compaction.lag.ms"}}, doc: "The shortest time a record stays uncompacted, in milliseconds."},
	{name: protocol.MinInSyncKey, kind: typeInt, value: "1", low: 1, broker: []synonym{{key: protocol.MinInSyncKey}},
		doc: "Replicas that must be in sync for a write with acks=all to be accepted; it is acknowledged once a majority has it. A value below the majority of the topic's replicas counts as the majority, one above their number as that number."},
	{name: "preallocate", kind: typeBoolean, value: "false", broker: []synonym{{key: "log.preallocate"}}, doc: "Has no effect: segments grow in preallocated steps with the traffic."},
	{name: "remote.log.copy.disable", kind: typeBoolean, value: "false", doc: "A tiered topic accepts only false."},
	{name: "remote.log.delete.on.disable", kind: typeBoolean, value: "false", doc: "Lets remote.storage.enable be switched off, which deletes the records that only the archive has."},
	{name: protocol.TieredKey, kind: typeBoolean, value: "false", doc: "Whether consumers read old records from the archive, so that the disks keep only local.retention.ms and local.retention.bytes. It needs --archive, and a topic that is not compacted."},
	{name: protocol.BackupKey, kind: typeBoolean, value: "true", broker: []synonym{{key: protocol.BackupKey}}, doc: "Whether the topic goes into the archive of --archive. A tiered topic always does."},
	{name: protocol.RetentionBytesKey, kind: typeLong, value: "-1", low: anyNumber, broker: []synonym{{key: "log.retention.bytes"}}, doc: "The size of a partition above which old segments are removed; negative: no limit. On each broker it takes up to 1.5 times as much, or 4 MiB more if the size is small."},
	{name: protocol.RetentionMsKey, kind: typeLong, value: "604800000", low: -1, broker: []synonym{{key: "log.retention.ms"}, {key: "log.retention.minutes", times: 60_000}, {key: "log.retention.hours", times: 3_600_000}}, doc: "The age in milliseconds above which segments are removed; -1: no limit. If neither the topic nor the brokers set it, records wait up to 30 days for groups that have not finished them."},
	{name: "segment.bytes", kind: typeInt, value: "1073741824", low: 1 << 20, broker: []synonym{{key: "log.segment.bytes"}}, doc: "The size at which a new segment file is begun at the latest. A small retention.bytes or a small volume makes segments smaller."},
	{name: "segment.index.bytes", kind: typeInt, value: "10485760", low: 4, broker: []synonym{{key: "log.index.size.max.bytes"}}, doc: "Has no effect: indexes grow with their segment."},
	{name: "segment.jitter.ms", kind: typeLong, value: "0", broker: []synonym{{key: "log.roll.jitter.ms"}, {key: "log.roll.jitter.hours", times: 3_600_000}}, doc: "The most milliseconds that are taken off segment.ms at random, so that partitions do not all roll at once."},
	{name: "segment.ms", kind: typeLong, value: "604800000", low: 1, broker: []synonym{{key: "log.roll.ms"}, {key: "log.roll.hours", times: 3_600_000}}, doc: "The age in milliseconds at which a new segment file is begun, also without a write. If retention.ms deletes and is less, that applies."},
	{name: "unclean.leader.election.enable", kind: typeBoolean, value: "false", broker: []synonym{{key: "unclean.leader.election.enable"}}, doc: "Has no effect: a replica that misses acknowledged records is never elected."},
})

// MaxBatchBytes caps max.message.bytes: a batch must fit a request and a frame
// of the replication protocol.
const MaxBatchBytes = 60 << 20

// checkTopicConfig checks one key of a topic's configuration.
func checkTopicConfig(name, value string) error {
	key, ok := findKey(topicKeys, name)
	if !ok {
		return unknownKey(topicKeys, "topic", name)
	}
	return key.check(value)
}

func checkImportSource(value string) error {
	if value != "" && (len(value) > 512 || !strings.Contains(value, "/") || strings.ContainsFunc(value, unicode.IsControl)) {
		return errors.New(protocol.ImportSourceKey + " must be CLUSTER-ID/TOPIC-ID, in at most 512 bytes")
	}
	return nil
}

// internalKeys are the keys that internal topics follow. The others can be altered too, as in
// Kafka, and have no effect there.
var internalKeys = []string{"segment.bytes", "segment.ms", "segment.jitter.ms", protocol.DeleteRetentionKey, "min.cleanable.dirty.ratio",
	protocol.MinCompactionLagKey, "max.compaction.lag.ms", "millrace.fetch.inflate"}

// followedBy reports whether a key has an effect on an internal topic.
func followedBy(t *metadata.Topic, name string) bool {
	if t.HoldsAudit() {
		return slices.Contains(auditAlterable, name) || name == protocol.CleanupPolicyKey
	}
	return slices.Contains(internalKeys, name)
}

// whyReadOnly returns why a topic key cannot be altered, or "" if it can.
func whyReadOnly(t *metadata.Topic, name string) string {
	switch {
	case t.HoldsAudit() && !slices.Contains(auditAlterable, name):
		return "of " + t.Name + " only " + strings.Join(auditAlterable, ", ") + " can be altered"
	case t.Internal && name == protocol.CleanupPolicyKey:
		return "internal topics are always compacted, and nothing expires from them"
	case fixesKind(t, name):
		return "for keyed topics and schedules it is chosen at creation; create another topic with it"
	case name == protocol.OriginKey:
		return "a restore or a promotion sets it"
	case name == protocol.DurabilityKey:
		// Each replica would switch when it applies the change. One that lags in the metadata would
		// keep acknowledging without a sync after fsync was promised.
		return "it is chosen when a topic is created; create another topic with it"
	}
	return ""
}
