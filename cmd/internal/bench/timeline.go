package bench

import (
	"math"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	firstInterval = 25 * time.Millisecond
	maxIntervals  = 40 // an even number
)

// Interval is a part of a run. It begins where the one before it ends.
type Interval struct {
	// Seconds is when it ended, from the begin of the run.
	Seconds float64 `json:"seconds"`
	// RecordsPerSecond is the average over the interval.
	RecordsPerSecond float64 `json:"records_per_second"`
	// P50 and P99 are those of [Result.MainLatency], to two digits, of what finished in the
	// interval. They are absent if nothing did, as in a stall or the warm-up.
	P50 float64 `json:"p50_ms,omitempty"`
	P99 float64 `json:"p99_ms,omitempty"`
}

// timeline divides a run into intervals of one length. It doubles that length as the run goes on,
// so that a second and a day both get two or three dozen.
type timeline struct {
	length  time.Duration
	samples []sample
}

// sample is the state of a run at the end of an interval.
type sample struct {
	at      time.Duration
	records int64                   // since the begin of the run
	micros  *hdrhistogram.Histogram // the latencies of this interval alone; nil without any
}

// after returns the sample of s's interval and the one before it together.
func (s sample) after(earlier sample) sample {
	if s.micros == nil {
		s.micros = earlier.micros
	} else if earlier.micros != nil {
		s.micros.Merge(earlier.micros)
	}
	return s
}

// add ends an interval.
func (t *timeline) add(s sample) {
	if t.samples = append(t.samples, s); len(t.samples) < maxIntervals {
		return
	}
	for i := range maxIntervals / 2 {
		t.samples[i] = t.samples[2*i+1].after(t.samples[2*i])
	}
	t.samples, t.length = t.samples[:maxIntervals/2], 2*t.length
}

// finish ends the last interval, and returns all. One of less than half the length becomes part of
// the next, or at the end of the one before, since its rate would be mostly chance.
func (t *timeline) finish(last sample) (intervals []Interval) {
	all := append(t.samples, last)
	var before sample
	for i, s := range all {
		if i < len(all)-1 && min(s.at-before.at, last.at-s.at) < t.length/2 {
			all[i+1] = all[i+1].after(s)
			continue
		}
		rate := float64(s.records-before.records) / max(s.at-before.at, 1).Seconds()
		interval := Interval{Seconds: s.at.Round(time.Microsecond).Seconds(), RecordsPerSecond: math.Round(rate*10) / 10}
		if s.micros != nil {
			at := func(p float64) float64 { return float64(max(s.micros.ValueAtQuantile(p), 1)) / 1e3 }
			interval.P50, interval.P99 = at(50), at(99)
		}
		intervals, before = append(intervals, interval), s
	}
	return intervals
}

// sample takes the latencies that were measured since the sample before.
func (r *run) sample() sample {
	r.main.mu.Lock()
	defer r.main.mu.Unlock()
	s := sample{time.Since(r.begin), r.counted(), r.main.recent}
	r.main.recent = nil
	return s
}
