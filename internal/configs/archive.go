package configs

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// HasArchiveKey is true on a broker with --archive, which sets it.
const HasArchiveKey = "remote.log.storage.system.enable"

const (
	intervalKey  = "millrace.archive.interval.ms"
	keepKey      = "millrace.archive.keep.ms"
	cacheKey     = "millrace.archive.cache.bytes"
	copyRateKey  = "remote.log.manager.copy.max.bytes.per.second"
	fetchRateKey = "remote.log.manager.fetch.max.bytes.per.second"
)

var archiveKeys = []configKey{
	{name: HasArchiveKey, kind: typeBoolean, value: "false", doc: "Whether topics can be tiered. It is true with --archive, and only then."},
	{name: protocol.BackupKey, kind: typeBoolean, value: "true", doc: "Default of the topic key of this name."},
	{name: intervalKey, kind: typeLong, value: "60000", low: 10, high: 86_400_000, dynamic: true,
		doc: "The time between two points of the archive, in milliseconds."},
	{name: keepKey, kind: typeLong, value: "604800000", low: 1000, most: capAt(forever),
		doc: "How far back a restore from the archive reaches, in milliseconds. Deleted records stay in it at least so long: compacted ones about twice as long, and trimmed ones until the rest of their chunk is deleted too. No client can alter it."},
	{name: cacheKey, kind: typeLong, value: "134217728", low: 1 << 20, doc: "The memory for records that are read from the archive. Uploads take up to as much again, and at most 128 MiB."},
	{name: copyRateKey, kind: typeLong, value: maxLong, low: 1, dynamic: true, doc: "How many bytes a second a broker uploads to the archive."},
	{name: fetchRateKey, kind: typeLong, value: maxLong, low: 1, dynamic: true, doc: "How many bytes a second a broker downloads from the archive."},
	{name: "log.local.retention.bytes", kind: typeLong, value: "-2", low: -2, dynamic: true, doc: "Default of the topic key local.retention.bytes."},
	{name: "log.local.retention.ms", kind: typeLong, value: "-2", low: -2, dynamic: true, doc: "Default of the topic key local.retention.ms."},
}

// Archive is a broker's settings for the archive.
type Archive struct {
	Interval, Keep                  time.Duration
	CacheBytes, CopyRate, FetchRate int64
	// Backup says whether topics are archived by default.
	Backup bool
}

// Archive parses the settings.
func (s *Broker) Archive() Archive {
	return Archive{s.duration(intervalKey), s.duration(keepKey), s.Number(cacheKey), s.Number(copyRateKey), s.Number(fetchRateKey),
		s.text(protocol.BackupKey) == "true"}
}

// Archived reports whether a topic goes into the archive, if there is one.
func (s *Broker) Archived(t *metadata.Topic) bool {
	return !t.Internal && (t.Tiered() || topicValue(protocol.BackupKey, t.Configs, s) == "true")
}

// VitalKeys decide which records a topic keeps.
var VitalKeys = []string{protocol.CleanupPolicyKey, protocol.RetentionMsKey, protocol.RetentionBytesKey,
	protocol.DeleteRetentionKey, protocol.MinCompactionLagKey}

// carriedKeys matter too much to be left to another cluster's defaults.
var carriedKeys = slices.Concat(VitalKeys, []string{"max.compaction.lag.ms", "min.cleanable.dirty.ratio", "segment.bytes", "segment.ms",
	protocol.MaxMessageBytesKey, protocol.TimestampTypeKey, protocol.TimestampBeforeKey, protocol.TimestampAfterKey})

// Carries reports whether a setting goes with its topic to another cluster. isOwn is true if it is set
// on the topic, and false if the topic inherits it from its brokers.
func Carries(key string, isOwn bool) bool { return isOwn || slices.Contains(carriedKeys, key) }

// TopicValues returns a topic's settings in force, with its own ones as they were set.
func (s *Broker) TopicValues(t *metadata.Topic) map[string]string {
	all := map[string]string{}
	for _, key := range topicKeys {
		all[key.name] = topicValue(key.name, t.Configs, s)
	}
	maps.Copy(all, t.ConfigsWithoutFence())
	return all
}

// IsPortable reports whether a broker key has an effect, and names no listener, file or secret.
func IsPortable(key string) bool {
	return !strings.Contains(key, "ssl.") && !strings.Contains(key, "sasl.") &&
		slices.ContainsFunc(Keys(), func(k Key) bool { return k.Name == key && !k.OfTopic })
}

// PortableSettings returns those of the whole cluster that a restore can set.
func PortableSettings(view *metadata.View) map[string]string {
	all := markValues(view)
	maps.Copy(all, view.BrokerConfigs(metadata.EveryBroker))
	maps.DeleteFunc(all, func(key, _ string) bool { return !IsPortable(key) })
	return all
}

// CheckTiering returns an error if a topic's configs cannot change so. before is nil for a new topic.
func (s *Broker) CheckTiering(before *metadata.Topic, after map[string]string) error {
	get := func(name string) string { return topicValue(name, after, s) }
	switch was, is := before != nil && before.Tiered(), get(protocol.TieredKey) == "true"; {
	case was && !is && get("remote.log.delete.on.disable") != "true":
		return errors.New("without " + protocol.TieredKey + "=true the topic loses the records that only the archive has; " +
			"to accept that, also set remote.log.delete.on.disable=true")
	case !is:
		return nil
	case !was && s.text(HasArchiveKey) != "true":
		return errors.New(protocol.TieredKey + "=true needs an archive: start the brokers with --archive URL")
	case before != nil && before.Internal, slices.Contains(SplitList(get(protocol.CleanupPolicyKey)), "compact"):
		return errors.New(protocol.TieredKey + "=true: a compacted or internal topic cannot be tiered")
	case get("remote.log.copy.disable") == "true":
		return errors.New("remote.log.copy.disable=true: a tiered topic is always copied to the archive; leave it out")
	}
	for _, key := range []string{protocol.RetentionMsKey, protocol.RetentionBytesKey} {
		total, _ := strconv.ParseInt(get(key), 10, 64)
		if local, err := strconv.ParseInt(after["local."+key], 10, 64); err == nil && total >= 0 && (local == -1 || local > total) {
			return fmt.Errorf("local.%s=%d: want at most %[1]s, which is %[3]d and includes the archive", key, local, total)
		}
	}
	return nil
}

// tier adds the local retention to the policy of a tiered topic. Only whole segments leave the
// disk, so they roll at its age too. For its size, see Policy.LargestSegment.
func tier(p *policies.Topic, t *metadata.Topic, millis, bytes int64) {
	p.Compaction = nil
	if !p.Delete {
		// The cluster's default has changed since CheckTiering, so the archive keeps everything.
		p.Delete = true
		p.Retention.Age = -1
		p.Retention.Bytes = -1
	}

	local := p.Retention
	age := time.Duration(min(millis, forever)) * time.Millisecond
	if millis >= 0 && (local.Age < 0 || age < local.Age) {
		local.Age = age
	}
	if bytes >= 0 && (local.Bytes < 0 || bytes < local.Bytes) {
		local.Bytes = bytes
	}

	roll := max(local.Age, time.Second)
	if local.Age >= 0 && (p.SegmentAge == 0 || roll < p.SegmentAge) {
		p.SegmentAge = roll
	}

	p.Local = &local
	p.Importing = t.Configs[protocol.ImportSourceKey] != ""
}
