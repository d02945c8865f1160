package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/benchdata"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/timeutil"
)

// Config says what to measure. A run ends at the first of Records and Duration; 0 is no limit.
type Config struct {
	// Connect gives a new client with these options besides its own. The run closes it.
	Connect func(context.Context, ...kgo.Opt) (*kgo.Client, error)
	// Topic must exist.
	Topic string
	// Clients is how many share the work, 1 at least.
	Clients int
	// Consumers is how many each read every record; 0 for all but EndToEnd, where it means 1.
	Consumers int
	// InFlight is how many records of a client may await their acknowledgement; 0: as many as its
	// buffer holds.
	InFlight int
	// RoundRobin sends each record of a client to the next partition, as keys would scatter them.
	RoundRobin bool
	// Records is how many are written or read.
	Records int64
	// Duration is for how long.
	Duration time.Duration
	// Rate is how many records are due a second; 0: as many as are taken.
	Rate int64
	// PerTransaction is how many records a transaction has; 0 for all but Transactions.
	PerTransaction int
	// Warmup is how much of the beginning is left out of the percentiles.
	Warmup time.Duration
	// Corpus are the values that are written.
	Corpus benchdata.Corpus
	// Patience is how long the brokers may bring nothing forward.
	Patience time.Duration
	// Progress is told the result so far, once a second, from one goroutine; may be nil.
	Progress func(Result)
}

// errDone ends a run that has reached its goal.
var errDone = errors.New("done")

// stalled is the error of a run that has lost its patience.
type stalled time.Duration

func (s stalled) Error() string {
	return fmt.Sprintf("no record was acknowledged or read for %s", time.Duration(s))
}

func (stalled) Unwrap() error { return context.DeadlineExceeded }

// run is one measurement.
type run struct {
	Config
	ctx        context.Context
	end        context.CancelCauseFunc
	begin      time.Time
	clients    []*kgo.Client
	partitions int // of the topic
	workers    sync.WaitGroup

	sent, unsent, records, bytes, transactions atomic.Int64
	compression                                compression

	endToEnd, acknowledge, sendDelay, poll latencies
	commitToRead, committing, transaction  latencies
	ofRecords                              []*latencies // those that this run measures of each record
	main                                   *latencies   // that of the timeline
}

func newRun(ctx context.Context, config Config) *run {
	r := &run{Config: config}
	r.ctx, r.end = context.WithCancelCause(ctx)
	return r
}

// copies is how often each record adds to r.records and r.bytes.
func (r *run) copies() int64 { return int64(max(r.Consumers, 1)) }

// counted is how many records were acknowledged or read; by several consumers, on average.
func (r *run) counted() int64 { return r.records.Load() / r.copies() }

func (r *run) connect(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	c, err := r.Connect(ctx, options...)
	if err == nil {
		r.clients = append(r.clients, c)
	}
	return c, err
}

// close gives up what is under way.
func (r *run) close() {
	r.end(errDone)
	for _, c := range r.clients {
		r.workers.Go(c.Close)
	}
	r.workers.Wait()
}

// bounds are the starts and ends of the topic's partitions, once all have a leader that answers.
func (r *run) bounds(ctx context.Context) (starts, ends map[int32]int64, err error) {
	c, err := r.connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	for {
		first := ops.OffsetsOfTopic(ctx, c, ops.LogStart, r.Topic)
		last := ops.OffsetsOfTopic(ctx, c, ops.HighWatermark, r.Topic)
		if err = client.Typed(cmp.Or(first.Err, last.Err)); err == nil {
			return first.Found, last.Found, nil
		}
		if ctx.Err() != nil || errors.Is(err, client.ErrDenied) {
			return nil, nil, fmt.Errorf("find the ends of topic %q: %w", r.Topic, err)
		}
		timeutil.Sleep(ctx, 50*time.Millisecond)
	}
}

// watch waits for the end of the run, and brings it about when no record is counted for too long,
// though one is awaited.
func (r *run) watch(awaited func() bool) (*Result, error) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	line := timeline{length: firstInterval}
	sampling := time.NewTimer(line.length)
	defer sampling.Stop()
	for seen, since := int64(0), r.begin; ; {
		select {
		case <-r.ctx.Done():
			result, err := r.result(), context.Cause(r.ctx)
			if errors.Is(err, errDone) {
				err = nil
			}
			result.Timeline = line.finish(r.sample())

			// The times are taken, so the wait for the last batches does not count.
			written := min(r.sent.Load(), result.Records) // 0 in a run that only reads
			result.CompressionRatio = r.compression.finalRatio(written)
			return &result, client.Typed(err)
		case <-sampling.C:
			line.add(r.sample())
			sampling.Reset(line.length)
		case now := <-tick.C:
			if records := r.records.Load(); records != seen || !awaited() {
				seen, since = records, now
			} else if now.Sub(since) >= r.Patience {
				r.end(stalled(r.Patience))
			}
			if r.Progress != nil {
				r.Progress(r.result())
			}
		}
	}
}

// measure notes the time since a moment of the run, unless that belongs to the warm-up.
func (r *run) measure(l *latencies, since time.Duration, times int64) {
	if since >= r.Warmup {
		l.add(time.Since(r.begin)-since, times)
	}
}
