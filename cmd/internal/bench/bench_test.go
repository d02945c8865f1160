package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// paced is a run, on virtual time, against a broker that takes so long for each record.
func paced(t *testing.T, config Config, takes func(i int64) time.Duration) (result *Result, err error) {
	synctest.Test(t, func(t *testing.T) {
		config.Clients, config.Patience = 1, 5*time.Second
		r := newRun(t.Context(), config)
		defer r.close()
		r.ofRecords, r.begin = []*latencies{&r.acknowledge}, time.Now()
		r.workers.Go(func() {
			r.pace(0, func(i int64, due time.Duration) {
				if pause(r.ctx, takes(i)); r.ctx.Err() == nil {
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

func TestEventsAreTheCommittedOnesAndDiffer(t *testing.T) {
	if committed, err := os.ReadFile("../../../testdata/events/github.ndjson.gz"); !bytes.Equal(committed, examples) {
		t.Errorf("copy testdata/events/github.ndjson.gz and its NOTICE here (%v)", err)
	}
	events, err := Events(0, 4<<20)
	if err != nil || len(events) < 330 {
		t.Fatal(len(events), err)
	}
	seen := map[string]bool{}
	for _, event := range events {
		if !json.Valid(event) {
			t.Fatalf("no JSON: %s", event)
		}
		seen[string(event)] = true
	}
	if len(seen) < len(events)*99/100 { // a few have no number to vary
		t.Errorf("only %d of %d events differ", len(seen), len(events))
	}
}
