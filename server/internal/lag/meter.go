package lag

import (
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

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

// Count sets Next, Records and Missed, and Seconds where nothing is left. It needs no disk.
func (m *Meter) Count(ctx context.Context, groups ...[]Lag) {
	distinct := map[replication.Position]bool{}
	for l := range each(groups) {
		distinct[l.Position()] = true
	}
	backlogs := m.ask(ctx, slices.Collect(maps.Keys(distinct)), false)
	for l := range each(groups) {
		if b, known := backlogs[l.Position()]; known {
			l.Next, l.Records, l.Missed = int64(b.From), b.Records, rules.Missed(l.group, l.Committed, int64(b.From))
		}
		if l.Records == 0 {
			l.Seconds = 0
		}
	}
}

// Date sets the other Seconds, after Count. Leaders may read their disks for it.
func (m *Meter) Date(ctx context.Context, groups ...[]Lag) {
	var behind []replication.Backlog
	for l := range each(groups) {
		if l.Records > 0 {
			behind = append(behind, replication.Backlog{Position: l.Position(), From: segment.Offset(l.Next), Records: l.Records})
		}
	}
	dates := m.Timestamps.Lookup(behind, func(missing []replication.Position) map[replication.Position]replication.Backlog {
		return m.ask(ctx, missing, true)
	})
	now := time.Now().UnixMilli()
	for l := range each(groups) {
		if unread, known := dates[l.Position()]; unread.NoneIn > 0 {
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
