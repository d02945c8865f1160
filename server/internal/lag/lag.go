// Package lag measures how far consumer groups are behind, for the metrics and the console:
//
//	lags := lag.Of(view, group, coordinator.UnconfirmedOffsets(group), coordinator.UnconfirmedAssignment(group))
//	meter.Count(ctx, lags)
//	meter.Date(ctx, lags) // if the seconds are wanted too
//	sums := lag.ByTopic(lags)
//
// As in the SDK, lag in records ends at the last stable offset, and is 0 once [Meter.Date] has found no
// record in it. Kafka's figure, which the metric has, is Records plus Withheld after [Meter.Count].
package lag

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/groups"
)

// Lag is what a group has yet to read. Records and Seconds are -1 if they are not known.
// Brokers of different versions exchange it as gob, so its fields keep their names.
type Lag struct {
	Topic           string
	Partition       int32
	Committed, Next int64 // Next is above Committed if retention has passed that, or if that is -1 for none
	Records         int64
	Seconds         float64
	// Withheld counts the unread offsets behind an open transaction, which are not in Records.
	Withheld int64
	// Missed counts the offsets between Committed and Next, also in a sum.
	Missed int64
	// Stalled is for how long the group has had members and lag, and has committed no other offset.
	Stalled time.Duration
	// Uncertain takes the place of Stalled while the group may have begun at the end. See [Arrivals].
	Uncertain time.Duration
	// Queue is set for a share group, whose Records are those that it has not finished.
	Queue tags.QueueFigures

	group   string
	topicID segment.TopicID
	end     int64 // of the log, once it is counted
}

// Of returns an unknown lag for each partition that counts by [rules.CountsAsLag], sorted by topic and
// partition. It leaves out deleted topics.
func Of(view *metadata.View, group string, offsets []groups.CommittedOffset, assigned kmsg.Assignment) []Lag {
	commits := commitsOf(offsets, assigned)
	lags := slices.Grow([]Lag(nil), len(commits))

	var topic *metadata.Topic
	var counts bool
	for i, c := range commits {
		if i == 0 || c.topic != commits[i-1].topic {
			var exists bool
			topic, exists = view.TopicNamed(c.topic)
			counts = exists && rules.CountsAsLag(group, c.topic)
		}
		if counts {
			lags = append(lags, Lag{Topic: c.topic, Partition: c.partition, Committed: c.offset, Records: -1, Seconds: -1, group: group, topicID: topic.ID})
		}
	}
	return lags
}

// commit is a group's offset in a partition, or -1 for none. It is much quicker to sort than a Lag.
type commit struct {
	topic     string
	partition int32
	offset    int64
}

// commitsOf returns each partition that has a commit or a member once, sorted.
func commitsOf(offsets []groups.CommittedOffset, assigned kmsg.Assignment) []commit {
	commits := make([]commit, 0, len(offsets))
	for _, o := range offsets {
		commits = append(commits, commit{o.Topic, o.Partition, int64(o.Offset)})
	}
	for _, t := range assigned.TopicPartitions {
		for _, partition := range t.Partitions {
			commits = append(commits, commit{t.Topic, partition, -1})
		}
	}

	// A partition with a commit and a member was added twice, and the stable sort keeps the commit first.
	slices.SortStableFunc(commits, comparePartitions)
	return slices.CompactFunc(commits, func(a, b commit) bool { return comparePartitions(a, b) == 0 })
}

func comparePartitions(a, b commit) int {
	if a.topic == b.topic {
		return cmp.Compare(a.partition, b.partition)
	}
	return cmp.Compare(a.topic, b.topic)
}

// Position returns the committed offset of a lag that [Of] has made.
func (l *Lag) Position() replication.Position {
	return replication.Position{Topic: l.topicID, Partition: l.Partition, Offset: segment.Offset(l.Committed)}
}

// logStart returns a position before every record of the lag's partition.
func (l *Lag) logStart() replication.Position {
	return replication.Position{Topic: l.topicID, Partition: l.Partition, Offset: -1}
}

// Add makes l the lag of both. The sum is unknown if a part is: it would look like a group that catches up.
func (l *Lag) Add(other Lag) {
	records, seconds := l.Records+other.Records, max(l.Seconds, other.Seconds)
	if l.Records < 0 || other.Records < 0 {
		records = -1
	}
	if l.Seconds < 0 || other.Seconds < 0 {
		seconds = -1
	}
	l.Records, l.Seconds, l.Stalled = records, seconds, max(l.Stalled, other.Stalled)
	l.Uncertain = max(l.Uncertain, other.Uncertain)
	l.Withheld += other.Withheld
	l.Missed += other.Missed
	l.Queue.Add(other.Queue)
}

// ByTopic adds up the neighbors that have the same topic.
func ByTopic(lags []Lag) (sums []Lag) {
	for _, l := range lags {
		if n := len(sums); n == 0 || sums[n-1].Topic != l.Topic {
			sums = append(sums, Lag{Topic: l.Topic})
		}
		sums[len(sums)-1].Add(l)
	}
	return sums
}
