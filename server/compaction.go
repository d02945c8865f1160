package server

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
)

const (
	// internalRollBytes is what a partition of an internal topic gathers before it is compacted,
	// whatever segment.bytes says: a coordinator reads all of it before it serves.
	internalRollBytes = 32 << 10
	// internalTombstones is the least time that tombstones of an internal topic stay. A coordinator
	// that loads, and has read a position, must still find the tombstone behind it.
	internalTombstones = time.Hour
	// mergeShare is the part of retention.ms by which merging segments may put off their end.
	mergeShare = 4
	// forEver is the longest time, in milliseconds, that compaction tells from a longer one.
	forEver = 200 * 365 * 24 * 3600 * 1000
)

// compactionOf is how a topic with the rest of this policy is compacted, nil if it is not.
// Internal topics always are.
func compactionOf(topic *metadata.Topic, broker *brokerSettings, policy replication.Policy) *log.Compaction {
	get := func(name string) string { return topicValue(name, topic.Configs, broker) } // checked: it can be parsed
	enabled := broker.text("log.cleaner.enable") == "true" && broker.number("log.cleaner.threads") > 0
	if !topic.Internal && (!enabled || !slices.Contains(splitList(get("cleanup.policy")), "compact")) {
		return nil
	}
	duration := func(name string) time.Duration {
		n, _ := strconv.ParseInt(get(name), 10, 64)
		return time.Duration(min(n, forEver)) * time.Millisecond
	}
	c := &log.Compaction{MinLag: duration("min.compaction.lag.ms"), DeleteRetention: duration("delete.retention.ms"), MergeBytes: policy.SegmentBytes}
	c.DirtyRatio, _ = strconv.ParseFloat(get("min.cleanable.dirty.ratio"), 64)
	if math.IsNaN(c.DirtyRatio) { // Kafka accepts it, and no share is ever above it
		c.DirtyRatio = 1
	}
	if lag := duration("max.compaction.lag.ms"); lag < forEver*time.Millisecond {
		c.MaxLag = max(lag, c.MinLag) // a default may have changed since checkLags: records stay
	}
	if policy.Delete && policy.Retention.Age >= 0 {
		c.MergeSpan = max(policy.Retention.Age/mergeShare, time.Millisecond)
	}
	if topic.Internal {
		c.RollBytes, c.DeleteRetention = internalRollBytes, max(c.DeleteRetention, internalTombstones)
	}
	return c
}

// checkLags refuses a topic's configuration whose two lags, set or by default, contradict each
// other, as Kafka does.
func checkLags(configs map[string]string, broker *brokerSettings) error {
	least, _ := strconv.ParseInt(topicValue("min.compaction.lag.ms", configs, broker), 10, 64)
	most, _ := strconv.ParseInt(topicValue("max.compaction.lag.ms", configs, broker), 10, 64)
	if most < least {
		return fmt.Errorf("max.compaction.lag.ms=%d: want at least min.compaction.lag.ms, which is %d", most, least)
	}
	return nil
}

// cleaner is how this broker compacts.
func (s *brokerSettings) cleaner() replication.Cleaner {
	return replication.Cleaner{
		Interval: max(s.duration("log.cleaner.backoff.ms"), time.Millisecond), // 0 would keep a processor busy
		Horizons: s.duration("millrace.cleaner.horizon.interval.ms"),
		Rate:     s.number("log.cleaner.io.max.bytes.per.second"),
		MapBytes: s.number("log.cleaner.dedupe.buffer.size"),
	}
}
