package configs

import (
	"math"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// Topic is an immutable snapshot of the topic keys that Produce and Fetch apply.
type Topic struct {
	Limits        segment.Limits // the caller sets Now in a copy, for each batch
	AppendTime    bool           // message.timestamp.type is LogAppendTime
	KeepCodec     bool           // compression.type is producer
	Codec         segment.Codec  // compression.type, unless KeepCodec
	Level         int            // the compression level for Codec
	AtRest        segment.Codec  // millrace.compression
	Inflate       string         // millrace.fetch.inflate
	CountsStored  bool           // millrace.fetch.limits is stored
	MinInSync     int            // min.insync.replicas as set; see margin.WriteNeeds
	TakesLetters  bool           // errors.deadletterqueue.group.enable
	InflatedBytes int64          // millrace.batch.inflated.max.bytes
	Adaptive      bool           // no codec is named, so the broker chooses the level of zstd
	Validation    *Validation    // nil without any
	Keyed         bool           // millrace.keyed
	Schedule      bool           // millrace.schedule
	KeyRetention  time.Duration  // the age at which a key expires; negative for never
}

// Topic parses a topic's configs, with the defaults of s.
func (s *Broker) Topic(configs map[string]string, internal bool) *Topic {
	get := func(name string) string { return topicValue(name, configs, s) }
	number := func(name string) int64 {
		n, err := strconv.ParseInt(get(name), 10, 64)
		if err != nil {
			return 0
		}
		return n
	}
	compression := get("compression.type")
	t := &Topic{
		AppendTime:    get(protocol.TimestampTypeKey) == "LogAppendTime",
		KeepCodec:     compression == "producer",
		Codec:         codecNames[compression],
		Level:         int(number("compression." + compression + ".level")),
		AtRest:        codecNames[get("millrace.compression")],
		TakesLetters:  get(protocol.TakesLettersKey) == "true",
		Inflate:       get("millrace.fetch.inflate"),
		CountsStored:  get("millrace.fetch.limits") == "stored",
		MinInSync:     int(number(protocol.MinInSyncKey)),
		InflatedBytes: number("millrace.batch.inflated.max.bytes"),
		Validation:    s.validation(configs),
		KeyRetention:  s.keyRetention(configs),
	}
	atRest, _ := findKey(topicKeys, "millrace.compression")
	named := effective(atRest, configs, kmsg.ConfigSourceDynamicTopicConfig, s).source != kmsg.ConfigSourceDefaultConfig
	t.Adaptive = t.KeepCodec && !named && !internal
	if internal { // the coordinators' records are stored as written
		t.KeepCodec, t.AtRest = true, segment.CodecNone
	}
	t.Limits = segment.Limits{
		MaxBatchBytes:    int(min(max(number(protocol.MaxMessageBytesKey), 1), MaxBatchBytes)), // 0 would be no limit
		MaxInflatedBytes: t.InflatedBytes,
		Before:           milliseconds(number(protocol.TimestampBeforeKey)),
		After:            milliseconds(number(protocol.TimestampAfterKey)),
	}
	for _, policy := range SplitList(get(protocol.CleanupPolicyKey)) {
		t.Limits.RequireKeys = t.Limits.RequireKeys || policy == "compact"
	}
	t.parseKind(configs)
	if t.AppendTime { // the producer's timestamps are replaced, so they are not checked
		t.Limits.Before, t.Limits.After = 0, 0
	}
	return t
}

// codecNames maps the names of configurations to codecs.
var codecNames = map[string]segment.Codec{
	"none": segment.CodecNone, "uncompressed": segment.CodecNone, "gzip": segment.CodecGzip,
	"snappy": segment.CodecSnappy, "lz4": segment.CodecLZ4, "zstd": segment.CodecZstd,
}

// MinInSync returns the min.insync.replicas that writes to a topic obey. The coordinators append to
// their topics without that check.
func (s *Broker) MinInSync(topic *metadata.Topic) int {
	if topic.Internal {
		return 1
	}

	set, _ := strconv.Atoi(topicValue(protocol.MinInSyncKey, topic.Configs, s)) // it was checked when it was set
	return set
}

// Policy returns a topic's configuration as its logs need it. Nothing expires from a coordinator's
// topic: a record there is valid until a newer one replaces it.
func (s *Broker) Policy(topic *metadata.Topic) policies.Topic {
	number := func(name string) int64 {
		n, err := strconv.ParseInt(topicValue(name, topic.Configs, s), 10, 64)
		if err != nil {
			return -1
		}
		return n
	}
	policy := policies.Topic{
		SegmentBytes: number("segment.bytes"),
		SegmentAge:   milliseconds(number("segment.ms")),
		Retention:    log.Retention{Age: s.retentionAge(topic.Configs), Bytes: number(protocol.RetentionBytesKey)},
	}
	if n := number("segment.jitter.ms"); n > 0 {
		policy.SegmentJitter = milliseconds(n)
	}
	if topicValue(protocol.DurabilityKey, topic.Configs, s) == "replicated" && !topic.Internal {
		policy.FlushInterval = flushInterval(number("flush.ms"))
	}
	for _, name := range SplitList(topicValue(protocol.CleanupPolicyKey, topic.Configs, s)) {
		policy.Delete = policy.Delete || name == "delete" && !topic.HoldsState()
	}
	if policy.Delete && !topic.Keyed() && !s.isChosen(protocol.RetentionMsKey, topic.Configs) {
		policy.ReaderWait = rules.ReaderWait
	}
	policy.Tombstones = tombstoneWaitOf(topic, s)
	policy.Compaction = compactionOf(topic, s, policy)
	if topic.Tiered() {
		tier(&policy, topic, number(protocol.LocalRetentionMsKey), number(protocol.LocalRetentionBytesKey))
	}
	if retention := s.keyRetention(topic.Configs); retention >= 0 {
		adaptToKeyExpiry(&policy, retention)
	}
	return policy
}

// retentionAge returns a topic's retention.ms, which is negative for no limit.
func (s *Broker) retentionAge(configs map[string]string) time.Duration {
	n, err := strconv.ParseInt(topicValue(protocol.RetentionMsKey, configs, s), 10, 64)
	switch {
	case err != nil, n < 0, milliseconds(n) == 0:
		return -1
	case n == 0:
		return 0
	}
	return milliseconds(n)
}

// flushInterval converts flush.ms for a topic with millrace.durability=replicated. Kafka's default
// leaves syncing to the operating system; here it means one second.
func flushInterval(n int64) time.Duration {
	if n == 0 {
		return 0
	}
	if d := milliseconds(n); d > 0 && n > 0 {
		return d
	}
	return time.Second
}

// topicValue returns the effective value of a topic key. Values are validated when they are set;
// one that this version cannot parse counts as the default.
func topicValue(name string, configs map[string]string, broker *Broker) string {
	key, ok := findKey(topicKeys, name)
	if !ok {
		return ""
	}
	value := effective(key, configs, kmsg.ConfigSourceDynamicTopicConfig, broker).value
	if key.check(value) != nil {
		return key.value
	}
	return key.canonical(value)
}

// milliseconds converts a configured number to a duration. A value that overflows it (more than 292
// years) becomes 0, which means no limit.
func milliseconds(n int64) time.Duration {
	if n > math.MaxInt64/int64(time.Millisecond) {
		return 0
	}
	return max(time.Duration(n)*time.Millisecond, 1)
}
