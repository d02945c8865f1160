package lag

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication"
)

// oneLeader responds to every position with a count, or with a date. nil is no response.
type oneLeader struct{ count, date *replication.Backlog }

func (l oneLeader) Backlogs(_ context.Context, positions []replication.Position, dated bool) map[replication.Position]replication.Backlog {
	response, all := l.count, map[replication.Position]replication.Backlog{}
	if dated {
		response = l.date
	}
	for _, at := range positions {
		if response != nil {
			all[at] = *response
		}
	}
	return all
}

func TestMeter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now, six := time.Now().UnixMilli(), &replication.Backlog{From: 4, Records: 6}
		at := func(millis int64) *replication.Backlog { return &replication.Backlog{Records: 1, Timestamp: millis} }
		for name, c := range map[string]struct {
			leader          oneLeader
			records, missed int64 // of two such partitions
			seconds         float64
		}{
			"behind":                  {oneLeader{six, at(now - 1500)}, 12, 0, 1.5},
			"at the end":              {oneLeader{&replication.Backlog{From: 4}, nil}, 0, 0, 0},
			"inside the log":          {oneLeader{&replication.Backlog{From: 1, Records: 9, Withheld: 2}, at(now - 1000)}, 8, 0, 1},
			"beyond the end":          {oneLeader{&replication.Backlog{Records: 3}, nil}, 0, 0, 0},
			"in an open transaction":  {oneLeader{&replication.Backlog{Records: 10, Withheld: 8}, nil}, 0, 0, 0},
			"passed by retention":     {oneLeader{&replication.Backlog{From: 7, Records: 1}, at(now - 1000)}, 2, 6, 1},
			"only markers":            {oneLeader{six, &replication.Backlog{}}, 0, 0, 0},
			"at an open transaction":  {oneLeader{&replication.Backlog{From: 4, Records: 6, Withheld: 6}, nil}, 0, 0, 0},
			"timestamp in the future": {oneLeader{six, at(now + 1000)}, 12, 0, 0.001},
			"no timestamp":            {oneLeader{six, at(-1)}, 12, 0, -1},
			"hung disk":               {oneLeader{six, nil}, 12, 0, -1},
			"no leader":               {oneLeader{}, -1, 0, -1},
		} {
			meter := Meter{Leaders: c.leader, MinAge: time.Millisecond}
			lags := []Lag{{Committed: 4, Records: -1, Seconds: -1}, {Partition: 1, Committed: 4, Records: -1, Seconds: -1}}
			meter.Count(t.Context(), lags)
			meter.Date(t.Context(), lags)
			if got := ByTopic(lags)[0]; got.Records != c.records || got.Missed != c.missed || got.Seconds != c.seconds {
				t.Errorf("%s: got %+v", name, got)
			}
		}
	})
}
