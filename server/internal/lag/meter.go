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
func (m *Meter) Count(ctx context.Context, groups ...[]Lag) {
	distinct := map[replication.Position]bool{}
	for l := range each(groups) {
		distinct[l.Position()] = true
	}
	backlogs := m.ask(ctx, slices.Collect(maps.Keys(distinct)), false)
	for l := range each(groups) {
		if b, known := backlogs[l.Position()]; known {
			l.Next = int64(b.From)
			l.end = l.Next + b.Records
			l.Withheld = max(b.Withheld, 0)
			l.Records = b.Records - l.Withheld
			l.Missed = rules.Missed(l.group, l.Committed, l.Next)
		}
		if l.Records == 0 {
			l.Seconds = 0
		}
	}
}

// Date sets the other Seconds, after Count. It sets Records to 0 where only markers, aborted records or
// gaps are left. Leaders may read their disks for it.
func (m *Meter) Date(ctx context.Context, groups ...[]Lag) {
	m.dateUpTo(ctx, math.MaxInt64, groups)
}

// DateSmall is Date for the lags that may be nothing but markers. It is cheap enough for all groups:
// leaders have the end of a busy log in memory, and Timestamps remembers that of an idle one.
func (m *Meter) DateSmall(ctx context.Context, groups ...[]Lag) {
	m.dateUpTo(ctx, smallLag, groups)
}

func (m *Meter) dateUpTo(ctx context.Context, maxRecords int64, groups [][]Lag) {
	var behind []replication.Backlog
	for l := range each(groups) {
		if l.Records > 0 && l.Records <= maxRecords {
			behind = append(behind, replication.Backlog{Position: l.Position(), From: segment.Offset(l.Next), Records: l.Records})
		}
	}
	dates := m.Timestamps.Lookup(behind, func(missing []replication.Position) map[replication.Position]replication.Backlog {
		return m.ask(ctx, missing, true)
	})
	now := time.Now().UnixMilli()
	for l := range each(groups) {
		if unread, known := dates[l.Position()]; unread.NoneIn > 0 {
			l.Records = 0
			l.Seconds = 0
		} else if known && unread.Timestamp >= 0 {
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
