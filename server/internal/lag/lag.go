// Package lag measures how far consumer groups are behind, for the metrics and the console:
//
//	lags := lag.Committed(view, group, coordinator.UnconfirmedOffsets(group))
//	meter.Count(ctx, lags)
//	meter.Date(ctx, lags) // if the seconds are wanted too
//	sums := lag.ByTopic(lags)
//
// Lag in records ends at the high watermark, as in Kafka. That of the SDK ends at the last stable
// offset, and [rules.Bounds.Withheld] is the difference.
package lag

import (
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/groups"
)

// Lag is what a group has yet to read. Records and Seconds are -1 if they are not known.
// Brokers of different versions exchange it as gob, so its fields keep their names.
type Lag struct {
	Topic           string
	Partition       int32
	Committed, Next int64 // Next is above Committed if retention has passed that
	Records         int64
	Seconds         float64
	// Missed counts the offsets between Committed and Next, also in a sum.
	Missed int64
	// Stalled is for how long the group has had members and lag, and has committed no other offset.
	Stalled time.Duration
	// Queue is set for a share group, whose Records are those that it has not finished.
	Queue tags.QueueFigures

	group   string
	topicID segment.TopicID
}

// Committed returns an unknown lag for each of a group's offsets, in their order. It leaves out
// negative offsets and deleted topics.
func Committed(view *metadata.View, group string, offsets []groups.CommittedOffset) (lags []Lag) {
	for _, o := range offsets {
		if t, exists := view.TopicNamed(o.Topic); exists && o.Offset >= 0 {
			lags = append(lags, Lag{Topic: o.Topic, Partition: o.Partition, Committed: int64(o.Offset), Records: -1, Seconds: -1, group: group, topicID: t.ID})
		}
	}
	return lags
}

// Position returns the committed offset of a lag that Committed has made.
func (l *Lag) Position() replication.Position {
	return replication.Position{Topic: l.topicID, Partition: l.Partition, Offset: segment.Offset(l.Committed)}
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
