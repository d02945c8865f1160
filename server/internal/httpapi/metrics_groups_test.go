package httpapi

import (
	"context"
	"strings"
	"testing"

	"github.com/millrace/millrace/replication"
)

func TestGroupLabels(t *testing.T) {
	long, seen := strings.Repeat("€", 10_000), map[string]bool{}
	for _, id := range []string{"", "billing", "\xff", "\xfe", "?", groupLabel("\xff"), long, long + "x"} {
		label := groupLabel(id)
		if seen[label] || len(label) > 255 || strings.ToValidUTF8(label, "") != label {
			t.Errorf("%.20q has the label %q", id, label)
		}
		seen[label] = true
	}
}

// markersOnly is a leader whose partitions have no record after any offset until timestamp is set.
type markersOnly struct {
	Storage
	timestamp int64
	asked     int
}

func (s *markersOnly) Backlogs(_ context.Context, positions []replication.Position, _ bool) map[replication.Position]replication.Backlog {
	all := map[replication.Position]replication.Backlog{}
	for _, at := range positions {
		s.asked++
		all[at] = replication.Backlog{Position: at, From: at.Offset, Records: min(s.timestamp, 1), Timestamp: s.timestamp}
	}
	return all
}

// A trailing marker has no age. The leader is asked again only when the log has grown.
func TestLagBehindAMarker(t *testing.T) {
	leader := &markersOnly{}
	lag := groupLag{ctx: t.Context(), broker: brokerMetrics{&Config{Storage: leader}}}
	for n, step := range []struct {
		offsets, timestamp int64
		want               unreadRecord
		asked              int
	}{{1, 0, unreadRecord{noneIn: 1}, 1}, {1, 0, unreadRecord{noneIn: 1}, 1}, {3, 7, unreadRecord{timestamp: 7}, 2}, {5, 7, unreadRecord{timestamp: 7}, 2}} {
		leader.timestamp = step.timestamp
		b := replication.Backlog{From: 10, Records: step.offsets}
		lag.fetchTimestamps(map[groupTopic][]replication.Backlog{{}: {b}})
		if got := lag.timestamps[firstUnread(b)]; got != step.want || leader.asked != step.asked {
			t.Errorf("scrape %d: %+v after %d requests", n, got, leader.asked)
		}
	}
}
