package top

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
)

var start = time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)

func second(n int) time.Time { return start.Add(time.Duration(n) * time.Second) }

// reading is what a cluster tells of a topic with one partition.
type reading struct {
	second int
	id     byte
	leader int32
	end    int64
}

func (r reading) sample() sample {
	return sample{
		brokers: []Broker{{Node: 1, Up: true}, {Node: 2, Up: true}},
		topics: []Topic{{Name: "orders", id: [16]byte{r.id}, partitions: []partition{
			{leader: r.leader, end: r.end, at: second(r.second)},
		}}},
	}
}

func TestRates(t *testing.T) {
	for name, test := range map[string]struct {
		readings      []reading
		rate, history string
	}{
		"what was there is no traffic": {[]reading{{0, 1, 1, 9000}}, "-", "[-]"},
		"by the time that passed":      {[]reading{{0, 1, 1, 0}, {1, 1, 1, 10}, {3, 1, 1, 30}}, "10", "[- 10 10]"},
		"averaged over the window":     {[]reading{{0, 1, 1, 0}, {1, 1, 1, 100}, {2, 1, 1, 100}}, "50", "[- 100 0]"},
		"a burst leaves the window":    {[]reading{{0, 1, 1, 0}, {1, 1, 1, 100}, {4, 1, 1, 100}, {6, 1, 1, 100}}, "0", "[- 100 0 0]"},
		"created again, shorter":       {[]reading{{0, 1, 1, 500}, {1, 1, 1, 510}, {2, 2, 1, 3}, {3, 2, 1, 7}}, "4", "[- 4]"},
		"created again, longer":        {[]reading{{0, 1, 1, 5}, {1, 2, 1, 900}, {2, 2, 1, 904}}, "4", "[- 4]"},
		"an election":                  {[]reading{{0, 1, 1, 0}, {1, 1, -1, -1}, {2, 1, 2, 20}}, "10", "[- - 10]"},
		"a new leader that is behind":  {[]reading{{0, 1, 1, 1000}, {1, 1, 2, 400}, {2, 1, 2, 1020}}, "10", "[- - 10]"},
		"a log that lost records":      {[]reading{{0, 1, 1, 1000}, {1, 1, 2, 400}, {2, 1, 2, 410}, {3, 1, 2, 420}}, "10", "[- - - 10]"},
	} {
		var tr tracker
		for _, r := range test.readings {
			tr.addSample(second(r.second), r.sample())
		}
		if topic := tr.snapshot.Topics[0]; topic.Rate.String() != test.rate || fmt.Sprint(topic.history) != test.history {
			t.Errorf("%s: rate %s, history %s; want %s, %s", name, topic.Rate, topic.history, test.rate, test.history)
		}
	}
}

func TestFailedReadingsAreAGapAndNoSpike(t *testing.T) {
	var tr tracker
	tr.addSample(second(0), reading{0, 1, 1, 0}.sample())
	tr.addSample(second(1), reading{1, 1, 1, 10}.sample())
	before := tr.snapshot
	tr.missSample()
	tr.missSample()
	tr.addSample(second(61), reading{61, 1, 2, 610}.sample())
	s := tr.snapshot
	got := fmt.Sprint(s.Rate, s.history, s.Brokers[0].history, s.Brokers[1].history, before.Topics[0].history)
	if want := "10 [- 10 - - 10] [- 10 - - 0] [0 0 - - 10] [- 10]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheTrackerForgets(t *testing.T) {
	var tr tracker
	for i := range 2 * historyLength {
		tr.addSample(second(i), reading{i, byte(i / 50), 1, int64(i)}.sample())
		tr.addGroups(second(i), []Group{{Name: fmt.Sprint(i / 50)}}, true)
	}
	if len(tr.counters) != 1 || len(tr.lags) != 1 || len(tr.lags["9"]) != 21 || len(tr.snapshot.history) != historyLength {
		t.Errorf("%d counters, %d groups, %d lags, %d rates", len(tr.counters), len(tr.lags), len(tr.lags["9"]), len(tr.snapshot.history))
	}
}

func TestTrends(t *testing.T) {
	for name, test := range map[string]struct {
		lag  func(second int) int
		want trend
	}{
		"commits every five seconds": {func(s int) int { return 1000 * (s % 5) }, steady},
		"a few records":              {func(s int) int { return s / 30 }, steady},
		"stuck":                      {func(int) int { return 7000 }, steady},
		"nobody reads":               {func(s int) int { return 2 * s }, rising},
		"too slow":                   {func(s int) int { return 1000*(s%5) + 500*s }, rising},
		"catches up":                 {func(s int) int { return 1e6 + 1000*(s%5) - 900*s }, falling},
	} {
		var tr tracker
		for s := range 60 {
			tr.addGroups(second(s), []Group{{Name: "g", Lag: Number(test.lag(s))}}, true)
			if got := tr.snapshot.Groups[0].trend; s > 20 && got != test.want {
				t.Errorf("%s: trend %d in second %d, want %d", name, got, s, test.want)
			}
		}
	}
}

func TestAnIncompleteListDeletesNoGroup(t *testing.T) {
	var tr tracker
	tr.addGroups(second(0), []Group{{Name: "a", Lag: 1}, {Name: "b", Lag: 2}}, true)
	tr.addGroups(second(1), []Group{{Name: "a", Lag: 3}}, false)
	text, err := json.Marshal(tr.snapshot.Groups[1:])
	if want := `[{"group":"b","state":"Unknown","members":null,"lag":null,"lag_seconds":null}]`; err != nil || string(text) != want {
		t.Errorf("%v: %s", err, text)
	}
	tr.addGroups(second(2), nil, false)
	if a := tr.snapshot.Groups[0]; a.Lag != 3 || fmt.Sprint(a.history) != "[1 3 -]" || !tr.snapshot.groupsTime.Equal(second(1)) {
		t.Errorf("after a reading that failed: %+v of %s", a, tr.snapshot.groupsTime)
	}
	if tr.addGroups(second(3), []Group{{Name: "a", Lag: 3}}, true); len(tr.snapshot.Groups) != 1 {
		t.Errorf("a deleted group stays: %v", tr.snapshot.Groups)
	}
}

func TestFigures(t *testing.T) {
	got := strings.Join([]string{
		showRate(0), showRate(0.01), showRate(9.96), showRate(999.6), showRate(unknown), showCount(99_960), showCount(1_250_000_000),
		showSize(999), showSize(1500), showSeconds(0.2), showSeconds(61), showSeconds(7260), showSeconds(90_000),
		graph([]Number{0, 1, unknown, 50, 100}, 6, 1)[0],
	}, "|")
	if want := "0|0.1|10|1.0k|-|100k|1.2G|999 B|1.5 kB|<1s|1m01s|2h01m|1d01h|·▁▂·▄▆"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestPollKeepsItsPaceAndRestsAfterSlowReadings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		takes := []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, time.Hour, 0}
		var begins []time.Duration
		first := time.Now()
		Options{Interval: time.Second, Timeout: 10 * time.Second}.poll(ctx, 3, func(ctx context.Context) {
			begins = append(begins, time.Since(first))
			if timeutil.Sleep(ctx, takes[len(begins)-1]); len(begins) == len(takes) {
				cancel()
			}
		})
		if got := fmt.Sprint(begins); got != "[0s 1s 3s 15s]" {
			t.Errorf("readings began at %s", got)
		}
	})
}

// See the package comment.
func TestTheBinaryLinksNoLipGloss(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "../../millrace").Output()
	if err != nil || !strings.Contains(string(out), "bubbletea") || strings.Contains(string(out), "lipgloss") {
		t.Errorf("%v; the binary links:\n%s", err, out)
	}
}
