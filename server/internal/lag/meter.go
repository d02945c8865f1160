package lag

import (
	"context"
	"iter"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

// smallLag is the largest lag in a partition that [Meter.DateSmall] looks into. A consumer that has read
// everything stands before one marker for each of the last transactions that overlapped.
const smallLag = 16

// Leaders is the part of [replication.Host] that asks the leaders of partitions.
type Leaders interface {
	Backlogs(ctx context.Context, positions []replication.Position, dated bool) map[replication.Position]replication.Backlog
}

// Meter fills in the lags that [Of] has made, a slice for each group. A figure stays unknown
// if its leader does not respond. It is safe for concurrent use.
type Meter struct {
	Leaders Leaders
	// Timeout is how long a call waits for leaders.
	Timeout time.Duration
	// MinAge is the least age of a record, whose timestamp may lie in the future.
	MinAge     time.Duration
	Timestamps Timestamps
}

// Count sets Next, Records, Withheld and Missed, and Seconds where nothing is left. It needs no disk.
// It asks once for each partition, however many groups read it.
func (m *Meter) Count(ctx context.Context, groups ...[]Lag) {
	starts := map[replication.Position]bool{}
	for l := range each(groups) {
		starts[l.logStart()] = true
	}

	wholeLogs := m.ask(ctx, slices.Collect(maps.Keys(starts)), false)
	for l := range each(groups) {
		if whole, known := wholeLogs[l.logStart()]; known {
			l.countIn(whole)
		}
		if l.Records == 0 {
			l.Seconds = 0
		}
	}
}

// countIn takes the group's part of the backlog that begins at the start of the log.
func (l *Lag) countIn(whole replication.Backlog) {
	start := int64(whole.From)
	l.Next = max(l.Committed, start)
	l.end = max(l.Next, start+whole.Records)
	l.Missed = rules.Missed(l.group, l.Committed, l.Next)

	// What an open transaction withholds lies at the end of the log.
	unread := l.end - l.Next
	l.Withheld = min(whole.Withheld, unread)
	l.Records = unread - l.Withheld
}

// Date sets the other Seconds, after Count. It sets Records to 0 where only markers, aborted records or
// gaps are left. Leaders may read their disks for it, and begin with the first groups.
func (m *Meter) Date(ctx context.Context, groups ...[]Lag) {
	m.dateUpTo(ctx, math.MaxInt64, groups)
}

// DateSmall is Date for the lags that may be nothing but markers. It is cheap enough for all groups:
// leaders have the end of a busy log in memory, and Timestamps remembers that of an idle one.
func (m *Meter) DateSmall(ctx context.Context, groups ...[]Lag) {
	m.dateUpTo(ctx, smallLag, groups)
}

func (m *Meter) dateUpTo(ctx context.Context, maxRecords int64, groups [][]Lag) {
	total := 0
	for _, lags := range groups {
		total += len(lags)
	}

	behind := make([]*Lag, 0, total)
	for l := range each(groups) {
		if l.Records > 0 && l.Records <= maxRecords {
			behind = append(behind, l)
		}
	}

	backlogs := make([]replication.Backlog, len(behind))
	for i, l := range behind {
		backlogs[i] = replication.Backlog{Position: l.Position(), From: segment.Offset(l.Next), Records: l.Records}
	}
	dates := m.Timestamps.Lookup(backlogs, func(missing []replication.Position) map[replication.Position]replication.Backlog {
		return m.ask(ctx, missing, true)
	})

	now := time.Now().UnixMilli()
	for i, l := range behind {
		switch unread := dates[i]; {
		case unread.NoneIn > 0:
			l.Records = 0
			l.Seconds = 0
		case unread.Timestamp >= 0:
			l.Seconds = float64(max(now-unread.Timestamp, m.MinAge.Milliseconds())) / 1000
		}
	}
}

func (m *Meter) ask(ctx context.Context, positions []replication.Position, dated bool) map[replication.Position]replication.Backlog {
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	return m.Leaders.Backlogs(ctx, positions, dated)
}

func each(groups [][]Lag) iter.Seq[*Lag] {
	return func(yield func(*Lag) bool) {
		for _, lags := range groups {
			for i := range lags {
				if !yield(&lags[i]) {
					return
				}
			}
		}
	}
}
