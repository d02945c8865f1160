package configs

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

const (
	// internalRollBytes is the segment size at which an internal topic rolls for compaction,
	// whatever segment.bytes says: a coordinator replays the whole partition before it serves.
	internalRollBytes = 32 << 10
	// internalTombstones is the minimum retention of tombstones in an internal topic. A loading
	// coordinator that has read a committed offset must still find the tombstone after it.
	internalTombstones = time.Hour
	// mergeShare is the fraction of retention.ms by which merging segments may delay their
	// deletion.
	mergeShare = 4
	// forever is the longest finite time for compaction, in milliseconds.
	forever = 200 * 365 * 24 * 3600 * 1000
)

// compactionOf returns the compaction settings for a topic with that policy, or nil if the topic is
// not compacted. The coordinators' topics always are.
func compactionOf(topic *metadata.Topic, broker *Broker, policy policies.Topic) *log.Compaction {
	get := func(name string) string { return topicValue(name, topic.Configs, broker) } // checked: it can be parsed
	enabled := broker.text("log.cleaner.enable") == "true" && broker.Number("log.cleaner.threads") > 0
	if !topic.HoldsState() && (!enabled || !slices.Contains(SplitList(get(protocol.CleanupPolicyKey)), "compact")) {
		return nil
	}
	duration := func(name string) time.Duration {
		n, _ := strconv.ParseInt(get(name), 10, 64)
		return time.Duration(min(n, forever)) * time.Millisecond
	}
	c := &log.Compaction{MinLag: duration(protocol.MinCompactionLagKey), DeleteRetention: policy.Tombstones.Age, MergeBytes: policy.LargestSegment()}
	c.DirtyRatio, _ = strconv.ParseFloat(get("min.cleanable.dirty.ratio"), 64)
	if math.IsNaN(c.DirtyRatio) { // Kafka accepts it, and no share is ever above it
		c.DirtyRatio = 1
	}
	if lag := duration("max.compaction.lag.ms"); lag < forever*time.Millisecond {
		c.MaxLag = max(lag, c.MinLag) // a default may have changed since checkLags: records stay
	}
	if policy.Delete && policy.Retention.Age >= 0 {
		c.MergeSpan = max(policy.Retention.Age/mergeShare, time.Millisecond)
	}
	if topic.HoldsState() {
		c.RollBytes, c.DeleteRetention = internalRollBytes, max(c.DeleteRetention, internalTombstones)
	} else {
		c.ReaderWait = policy.Tombstones.ReaderWait
	}
	return c
}

// tombstoneWaitOf returns the time that a topic's consumers get to read a tombstone.
func tombstoneWaitOf(topic *metadata.Topic, broker *Broker) policies.TombstoneWait {
	millis, _ := strconv.ParseInt(topicValue(protocol.DeleteRetentionKey, topic.Configs, broker), 10, 64) // It was checked.

	wait := policies.TombstoneWait{Age: time.Duration(min(millis, forever)) * time.Millisecond}
	if !broker.isChosen(protocol.DeleteRetentionKey, topic.Configs) {
		wait.ReaderWait = rules.ReaderWait
	}
	return wait
}

// Policy is [Broker.Policy] in a view, with the rules that depend on the cluster's level.
func (d *Dynamic) Policy(view *metadata.View, topic *metadata.Topic) policies.Topic {
	policy := d.At(view).Policy(topic)
	if policy.Compaction != nil {
		// Each replica compacts by itself, so all must drop these records while one may lack this level.
		policy.Compaction.DropsKeyless = view.Level() < metadata.SafeDefaultsLevel
	}
	return policy
}

// checkLags rejects a topic configuration whose effective minimum and maximum compaction lags
// contradict each other, as Kafka does.
func checkLags(configs map[string]string, broker *Broker) error {
	least, _ := strconv.ParseInt(topicValue(protocol.MinCompactionLagKey, configs, broker), 10, 64)
	most, _ := strconv.ParseInt(topicValue("max.compaction.lag.ms", configs, broker), 10, 64)
	if most < least {
		return fmt.Errorf("max.compaction.lag.ms=%d: want at least min.compaction.lag.ms, which is %d", most, least)
	}
	return nil
}

// Cleaner returns the broker's compaction settings.
func (s *Broker) Cleaner() policies.Cleaner {
	return policies.Cleaner{
		Interval: max(s.duration("log.cleaner.backoff.ms"), time.Millisecond), // 0 would keep a processor busy
		Horizons: s.duration("millrace.cleaner.horizon.interval.ms"),
		Rate:     s.Number("log.cleaner.io.max.bytes.per.second"),
		MapBytes: s.Number("log.cleaner.dedupe.buffer.size"),
		Threads:  int(s.Number("log.cleaner.threads")),
	}
}
