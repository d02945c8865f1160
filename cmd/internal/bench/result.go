package bench

import (
	"math"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Result is what a run has measured. Scripts read its JSON: fields may be added, never renamed.
type Result struct {
	// Records were acknowledged (Produce) or read (all others); Bytes is the size of their values.
	// A record counts once, however many consumers read it.
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
	// Transactions were read whole. Only that measurement has them.
	Transactions int64 `json:"transactions,omitempty"`
	// Seconds is how long that took.
	Seconds float64 `json:"seconds"`
	// RecordsPerSecond and BytesPerSecond are the averages over it.
	RecordsPerSecond float64 `json:"records_per_second"`
	BytesPerSecond   float64 `json:"bytes_per_second"`
	// CompressionRatio is the size of batches before their codec, divided by that on the wire.
	CompressionRatio float64 `json:"compression_ratio"`
	// Unsent records were due, and the time was over before their turn.
	Unsent int64 `json:"unsent"`
	// Unfinished records were under way when a run was cut short. They are in no percentile.
	Unfinished int64 `json:"unfinished"`
	// Latencies are those of LatencyNames that were measured.
	Latencies map[string]Percentiles `json:"latency_ms"`
	// Timeline is the run in at most 40 intervals. Config.Progress does not get it.
	Timeline []Interval `json:"timeline,omitempty"`
}

// MainLatency returns the first of LatencyNames that was measured, or no name.
func (r *Result) MainLatency() (name string, _ Percentiles) {
	for _, name := range LatencyNames {
		if p, measured := r.Latencies[name]; measured {
			return name, p
		}
	}
	return "", Percentiles{}
}

// Percentiles describe a latency, in milliseconds, to three digits.
type Percentiles struct {
	// Count is how often it was measured.
	Count int64 `json:"count"`
	// Mean is the average, Max the largest, and P999 the 99.9th percentile.
	Mean float64 `json:"mean"`
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

// LatencyNames are the keys of Result.Latencies, in the order in which they are shown.
var LatencyNames = [...]string{"end_to_end", "acknowledge", "send_delay", "poll", "commit_to_read", "commit", "transaction"}

// longest is the largest latency that is told apart.
const longest = time.Hour

// latencies is a histogram. The zero value is empty; it is safe for concurrent use.
type latencies struct {
	mu     sync.Mutex
	micros *hdrhistogram.Histogram
	recent *hdrhistogram.Histogram // since the last sample; coarser, since the timeline keeps many
}

func (l *latencies) add(d time.Duration, times int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.micros == nil {
		l.micros = hdrhistogram.New(1, longest.Microseconds(), 3)
	}
	if l.recent == nil {
		l.recent = hdrhistogram.New(1, longest.Microseconds(), 2)
	}
	micros := min(max(d, 0), longest).Microseconds()
	_, _ = l.micros.RecordValues(micros, times), l.recent.RecordValues(micros, times) // it is in range
}

func (l *latencies) percentiles() Percentiles {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.micros
	if h == nil {
		return Percentiles{}
	}
	at := func(p float64) float64 { return float64(h.ValueAtQuantile(p)) / 1e3 }
	return Percentiles{h.TotalCount(), math.Round(h.Mean()) / 1e3, at(50), at(90), at(99), at(99.9), at(100)}
}

// result is the run up to now.
func (r *run) result() Result {
	result := Result{Records: r.counted(), Bytes: r.bytes.Load() / r.copies(), Seconds: max(time.Since(r.begin), 1).Seconds(),
		Transactions: r.transactions.Load(), Unsent: r.unsent.Load(), Latencies: map[string]Percentiles{}}
	result.Unfinished = max(0, r.sent.Load()-result.Records)
	result.RecordsPerSecond, result.BytesPerSecond = float64(result.Records)/result.Seconds, float64(result.Bytes)/result.Seconds
	result.CompressionRatio = r.compression.ratio()
	for i, l := range [len(LatencyNames)]*latencies{&r.endToEnd, &r.acknowledge, &r.sendDelay, &r.poll,
		&r.commitToRead, &r.committing, &r.transaction} {
		if p := l.percentiles(); p.Count > 0 {
			result.Latencies[LatencyNames[i]] = p
		}
	}
	return result
}
