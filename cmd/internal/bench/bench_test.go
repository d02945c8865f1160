package bench

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/timeutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// paced is a run, on virtual time, against a broker that takes so long for each record.
func paced(t *testing.T, config Config, takes func(i int64) time.Duration) (result *Result, err error) {
	synctest.Test(t, func(t *testing.T) {
		config.Clients, config.Patience = 1, 5*time.Second
		r := newRun(t.Context(), config)
		defer r.close()
		r.ofRecords, r.main, r.begin = []*latencies{&r.acknowledge}, &r.acknowledge, time.Now()
		r.workers.Go(func() {
			r.pace(0, nil, func(i int64, due time.Duration) {
				if timeutil.Sleep(r.ctx, takes(i)); r.ctx.Err() == nil {
					r.measure(&r.acknowledge, due, 1)
					r.records.Add(1)
				}
			})
			r.end(errDone)
		})
		result, err = r.watch(func() bool { return r.records.Load() < r.sent.Load() })
	})
	return result, err
}

func stallAt(record int64, d time.Duration) func(int64) time.Duration {
	return func(i int64) time.Duration { return map[int64]time.Duration{record: d}[i] }
}

// One record holds the sender for two seconds of ten: a fifth of all have waited, not one.
func TestAStallCountsForAllThatWereDue(t *testing.T) {
	config := Config{Rate: 1000, Duration: 10 * time.Second}
	got, err := paced(t, config, stallAt(1000, 2*time.Second))
	p := got.Latencies["acknowledge"]
	if err != nil || got.Records != 10_000 || got.RecordsPerSecond != 1000 || p.P50 != 0 || math.Abs(p.P90-1000) > 5 || math.Abs(p.P99-1900) > 5 {
		t.Errorf("%+v, %v", got, err)
	}
	config.Warmup = 4 * time.Second
	if got, _ := paced(t, config, stallAt(1000, 2*time.Second)); got.Latencies["acknowledge"].Max != 0 {
		t.Errorf("behind the warm-up: %+v", got)
	}
}

func TestARateThatIsTooHighEndsInTimeAndShows(t *testing.T) {
	got, err := paced(t, Config{Rate: 1e9, Duration: 10 * time.Second}, func(int64) time.Duration { return 10 * time.Millisecond })
	p := got.Latencies["acknowledge"]
	if err != nil || got.Records != 1100 || got.Unsent != 1e10-1100 || p.Count != 1e10 || math.Abs(p.P50-6000) > 30 {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestSilenceEndsARun(t *testing.T) {
	got, err := paced(t, Config{Records: 10}, stallAt(3, time.Hour))
	if !errors.Is(err, context.DeadlineExceeded) || got.Records != 3 || got.Unfinished != 1 || got.Seconds != 6 {
		t.Errorf("%+v, %v", got, err)
	}
}

// The stall from the first second to the third shows where it was, however long the run goes on.
func TestTimelineShowsAStall(t *testing.T) {
	got, _ := paced(t, Config{Rate: 100, Duration: 10 * time.Second}, stallAt(100, 2*time.Second))
	var before Interval
	var records, worst float64
	for _, interval := range got.Timeline {
		length := interval.Seconds - before.Seconds
		stalled := before.Seconds > 1.1 && interval.Seconds < 2.9
		if math.Abs(length-0.4) > 0.001 || stalled && interval != (Interval{Seconds: interval.Seconds}) || before.Seconds > 3.1 && interval.P99 != 0.001 {
			t.Errorf("%+v follows %+v", interval, before)
		}
		records, worst, before = records+length*interval.RecordsPerSecond, max(worst, interval.P99), interval
	}
	if before.Seconds != 10 || math.Round(records) != 1000 || math.Abs(worst-2000) > 50 {
		t.Errorf("%v records in %v s, and a p99 of %v ms at most", records, before.Seconds, worst)
	}
	if got, _ := paced(t, Config{Records: 1}, stallAt(0, time.Millisecond)); len(got.Timeline) != 1 || got.Timeline[0].RecordsPerSecond != 1000 {
		t.Errorf("of one record: %+v", got.Timeline)
	}
}

// With one place in the window, a record is sent when the one before is acknowledged, and its
// latency counts from then.
func TestAWindowHoldsRecordsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRun(t.Context(), Config{Clients: 1, Records: 3})
		defer r.close()
		r.begin = time.Now()
		window := make(chan struct{}, 1)
		var sent []time.Duration
		r.pace(0, window, func(_ int64, due time.Duration) {
			sent = append(sent, due)
			r.workers.Go(func() {
				timeutil.Sleep(r.ctx, time.Second)
				<-window
			})
		})
		if !slices.Equal(sent, []time.Duration{0, time.Second, 2 * time.Second}) {
			t.Errorf("sent at %v", sent)
		}
	})
}
