package clients

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

const (
	// shortestTimeout is less than a round trip, and longestTimeout outlasts an election.
	shortestTimeout = 100 * time.Microsecond
	longestTimeout  = 20 * time.Second
	// mixedCallers is how many callers draw their partitions and deadlines. Every second one is asynchronous.
	mixedCallers = 4
	// burst is how many calls an asynchronous caller makes before it waits for their outcomes.
	burst = 3
	// roundInterval is the time between two rounds of calls. All callers begin at its multiples, so that
	// their records share batches and requests.
	roundInterval = 4 * time.Second

	// floodRecord is the size of a flood's records. They compress well, so they burden only the clients.
	floodRecord = 512 * story.KiB
	// floodRatio is by how much each size of a flood's smaller records is below the one before.
	floodRatio = 16
	// floodTimeout is that of the flood's caller that gives its records up.
	floodTimeout = 50 * time.Millisecond
	// mostWaitingFloods is how many floods a service remembers while it cannot open its client.
	mostWaitingFloods = 16
)

// A service is the callers that share one client of the SDK.
type service struct {
	*application
	client  *client.Client
	opened  time.Time
	callers sync.WaitGroup
	// started counts the callers. Only the goroutine that starts them uses it.
	started int
}

// A caller is one goroutine of a service.
type caller struct {
	*service
	name   string
	random *rand.Rand
	// padding is how many bytes follow the name in each value.
	padding int
	// unanswered counts its asynchronous calls without an outcome.
	unanswered sync.WaitGroup
}

// A flood is what a story asks a service to send at once.
type flood struct {
	partition int
	bytes     int64
}

func (a *application) askForFlood(partition int, bytes int64) {
	select {
	case a.floods <- flood{partition, bytes}:
	default:
	}
}

func (a *application) serveWithSDK(ctx context.Context) error {
	c, err := a.openSDK(ctx)
	if err != nil {
		return err
	}

	// The client is closed first, since only that ends an asynchronous call whose broker is silent.
	s := &service{application: a, client: c, opened: time.Now()}
	defer s.callers.Wait()
	defer c.Close()

	for partition := range a.Partitions {
		s.start(func(c *caller) { c.callPatiently(ctx, partition) })
	}
	for i := range mixedCallers {
		s.start(func(c *caller) { c.callAtRandom(ctx, i%2 == 1) })
	}

	for {
		select {
		case <-ctx.Done():
			return nil
		case f := <-a.floods:
			s.startFlood(ctx, f)
		}
	}
}

// startFlood starts a caller that gives its large records up, and one that never does.
func (s *service) startFlood(ctx context.Context, f flood) {
	records := int(max(1, f.bytes/floodRecord))
	hasty := stage.Call{Partition: f.partition, Timeout: floodTimeout}
	patient := stage.Call{Partition: f.partition, IsAsync: true}

	s.start(func(c *caller) { c.repeat(ctx, hasty, records, floodRecord) })
	s.start(func(c *caller) { c.repeat(ctx, patient, records, floodRecord) })

	// A buffer that is too full for a large record still has room for the small ones of other callers.
	// So callers with ever smaller records follow, and take that room too.
	var delay time.Duration
	for size := floodRecord / floodRatio; size > 0; size /= floodRatio {
		delay += time.Second
		wait := delay
		s.start(func(c *caller) {
			pause(ctx, wait)
			c.repeat(ctx, patient, floodRatio, size)
		})
	}
}

// start runs a new caller. Each has its own random numbers, so the scheduling does not change what it draws.
func (s *service) start(behave func(*caller)) {
	s.started++
	c := &caller{
		service: s,
		name:    fmt.Sprintf("%s/caller%d", s.Name, s.started),
		random:  rand.New(rand.NewPCG(uint64(s.Seed), uint64(s.started))),
	}
	s.callers.Go(func() { behave(c) })
}

// callPatiently writes to one partition without deadlines. So each partition has a caller that no other
// partition has a right to hold up.
func (c *caller) callPatiently(ctx context.Context, partition int) {
	for c.awaitRound(ctx) {
		c.call(ctx, stage.Call{Partition: partition})
	}
}

// callAtRandom draws a partition for each round, and a deadline for each call.
func (c *caller) callAtRandom(ctx context.Context, isAsync bool) {
	calls := 1
	if isAsync {
		calls = burst
	}

	for c.awaitRound(ctx) {
		partition := c.random.IntN(c.Partitions)
		for range calls {
			c.call(ctx, stage.Call{Partition: partition, Timeout: c.drawTimeout(isAsync), IsAsync: isAsync})
		}
		c.unanswered.Wait()
	}
}

// drawTimeout returns a time-out of which each order of magnitude is as likely as the next. A third of
// the asynchronous calls get none. The synchronous ones always get one, so that they go on in an outage.
func (c *caller) drawTimeout(isAsync bool) time.Duration {
	if isAsync && c.random.IntN(3) == 0 {
		return 0
	}

	const span = float64(longestTimeout / shortestTimeout)
	return time.Duration(float64(shortestTimeout) * math.Pow(span, c.random.Float64()))
}

// repeat makes one kind of call so many times, without pauses.
func (c *caller) repeat(ctx context.Context, call stage.Call, times, padding int) {
	c.padding = padding
	for ; times > 0 && ctx.Err() == nil; times-- {
		c.call(ctx, call)
	}
	c.unanswered.Wait()
}

// awaitRound waits for the next round, and reports false if ctx ends first.
func (c *caller) awaitRound(ctx context.Context) bool {
	pause(ctx, roundInterval-time.Since(c.opened)%roundInterval)
	return ctx.Err() == nil
}

// call sends a new record, and reports the call and its outcome.
func (c *caller) call(ctx context.Context, call stage.Call) {
	record := c.nextRecord()
	call.Caller = c.name
	call.Value = string(record.Value)

	record.Partition = int32(call.Partition)
	record.Key = []byte(c.name)
	record.Value = append(record.Value, ' ')
	record.Value = append(record.Value, make([]byte, c.padding)...)

	c.report.Called(call)
	ctx, cancel := withTimeoutIfAny(ctx, call.Timeout)
	finish := func(record *client.Record, err error) {
		c.report.Returned(call, outcomeOf(ctx, record, err))
		cancel()
	}

	if !call.IsAsync {
		finish(record, c.client.Produce(ctx, record))
		return
	}

	c.unanswered.Add(1)
	c.client.ProduceAsync(ctx, record, func(record *client.Record, err error) {
		finish(record, err)
		c.unanswered.Done()
	})
}

func withTimeoutIfAny(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, timeout)
}

// outcomeOf returns what the SDK's answer tells the caller whose context is ctx.
func outcomeOf(ctx context.Context, record *client.Record, err error) stage.Outcome {
	if err == nil {
		return stage.Outcome{Offset: record.Offset}
	}

	return stage.Outcome{
		Err: err,
		// An error that says both is held to the stronger claim.
		MayBeStored:   errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, client.ErrNotSent),
		BlamesContext: errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled),
		ContextEnded:  ctx.Err() != nil,
	}
}
