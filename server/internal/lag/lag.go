// Package lag measures how far consumer groups are behind, for the metrics and the console.
package lag

import (
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// Lag is what a group has yet to read. Records and Seconds are -1 if they are not known.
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
