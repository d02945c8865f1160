package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/ops"
)

const (
	// signalGrace bounds how long what was read before a signal may take to be
	// acknowledged.
	signalGrace = 2 * time.Second
	// stallGrace is the time after giving up in which the client tells by itself
	// which records were not sent or were refused until then, and why.
	stallGrace = time.Second
	// retryPause is the pause between two tries of a batch: longer ones would make
	// the client see too late that time is up.
	retryPause = 250 * time.Millisecond
	// fileLinger lets a file's records fill the batches of many partitions. Nobody waits for it, since the
	// end of the input sends all.
	fileLinger = 200 * time.Millisecond
)

// errStalled is the cause when no acknowledgement came in time.
var errStalled = errors.New("no acknowledgement came in time")

// production sends records and counts what became of them. A record in flight cannot
// be taken back, and its answer may never come: so all that waits here has an end of
// its own, after which the outcome of what is left is unknown.
type production struct {
	client *client.Client
	limit  time.Duration // how long nothing may be acknowledged while records wait for it
	pace   *rate.Limiter // nil without --rate
	// printer starts the printer of -o, which may stop the reading. It is nil without -o.
	printer  func(stop func()) *receipts
	receipts *receipts
	out      io.Writer // for the printer

	mu           sync.Mutex
	given        int64 // records handed to the client
	acknowledged int64
	failed       int64
	first        error     // of those that failed by themselves
	doubt        error     // of those that have no answer, or were not sent any more
	moved        time.Time // the last outcome, or when there began to be something to wait for
}

// all produces until next gives io.EOF, anything fails, nothing is acknowledged for
// too long, or ctx ends; what was read by then is still sent.
func (p *production) all(ctx context.Context, next recordSource) error {
	waiting, giveUp := context.WithCancelCause(context.WithoutCancel(ctx))
	sending, stop := context.WithCancel(waiting)
	var watchers sync.WaitGroup
	watchers.Go(func() { p.watch(waiting, giveUp) })
	watchers.Go(func() { afterGrace(ctx, waiting, giveUp) })
	defer watchers.Wait()
	defer giveUp(nil)
	defer stop()

	reading, stopReading := context.WithCancel(ctx)
	defer stopReading()
	defer context.AfterFunc(sending, stopReading)()
	if p.printer != nil {
		p.receipts = p.printer(stopReading)
	}
	inputErr := p.send(reading, sending, stop, next)
	if err := p.client.Flush(waiting); err != nil {
		p.abandon()
	}
	err := errors.Join(inputErr, cause(waiting))
	if p.receipts != nil {
		err = errors.Join(err, p.receipts.close())
	}
	return blameDisk(ctx, p.client, p.outcome(ctx, err))
}

// send gives records to the client. That is done by a goroutine that may be left behind in a read, which
// nothing can end: at a terminal it lasts until the process does.
func (p *production) send(ctx, sending context.Context, stop func(), next recordSource) error {
	var giving sync.Mutex
	giveUnlessStopped := func(r *inputRecord) bool {
		giving.Lock()
		defer giving.Unlock()

		if ctx.Err() != nil || sending.Err() != nil {
			return false
		}
		p.sendOne(ctx, sending, stop, r)
		return true
	}

	ended := make(chan error, 1)
	go func() { ended <- forEachRecord(next, giveUnlessStopped) }()

	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		// A record that is being given must be counted before the caller flushes. No other follows it.
		giving.Lock()
		defer giving.Unlock()
		return nil
	}
}

// forEachRecord calls use until the input ends, or use returns false.
func forEachRecord(next recordSource, use func(*inputRecord) bool) error {
	for {
		r, err := next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case !use(r):
			return nil
		}
	}
}

// sendOne gives a record to the client when --rate and the output allow it, unless ctx ends first.
func (p *production) sendOne(ctx, sending context.Context, stop func(), r *inputRecord) {
	if p.pace != nil && !awaitTurn(ctx, p.pace) {
		return
	}
	var acknowledged chan<- bool
	if p.receipts != nil {
		if acknowledged = p.receipts.expect(ctx, r); acknowledged == nil {
			return
		}
	}
	p.give()
	p.client.ProduceAsync(sending, &r.Record, func(_ *client.Record, err error) {
		if acknowledged != nil {
			acknowledged <- err == nil
		}
		if err != nil {
			err = failedAt(r.place, err)
		}
		p.done(err, stop)
	})
}

// newPace limits records a second. Timers are too coarse for a pause after each record at a high
// rate, so the records of 20 ms may go at once.
func newPace(perSecond float64) *rate.Limiter {
	return rate.NewLimiter(rate.Limit(perSecond), int(min(max(perSecond/50, 1), 1<<20)))
}

// awaitTurn reports whether the next record's time came before ctx ended. The limiter's own Wait
// fails early if ctx has a deadline.
func awaitTurn(ctx context.Context, pace *rate.Limiter) bool {
	delay := pace.Reserve().Delay()
	if delay == 0 {
		return ctx.Err() == nil // the record before may have been left out
	}
	select {
	case <-time.After(delay):
		return true
	case <-ctx.Done():
		return false
	}
}

// failedAt names the input of a record that failed.
func failedAt(at place, err error) error {
	err = fmt.Errorf("%v: %w", at, err)
	if errors.Is(err, kerr.InvalidTimestamp) {
		return app.Advise(err, "a timestamp is further from the broker's clock than the topic's "+
			"message.timestamp.after.max.ms or message.timestamp.before.max.ms allows; see: millrace topic describe")
	}
	return err
}

func (p *production) give() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.outstandingLocked() == 0 {
		p.moved = time.Now()
	}
	p.given++
}

func (p *production) done(err error, stop func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		p.acknowledged++
	case errors.Is(err, client.ErrOutcomeUnknown):
		p.doubt = err
		return // it stays outstanding
	case errors.Is(err, context.Canceled): // by giving up, or after the first failure
		p.failed++
		p.doubt = err
	default:
		p.failed++
		if p.first == nil {
			p.first = err
			stop()
		} else if errors.Is(p.first, client.ErrOtherRecord) && errors.Is(err, kerr.InvalidRecord) && !errors.Is(err, client.ErrOtherRecord) {
			// A whole batch has failed, and this is the line to mend.
			p.first = err
		}
	}
	p.moved = time.Now()
}

func (p *production) outstandingLocked() int64 { return p.given - p.acknowledged - p.failed }

// counts are how many records are acknowledged, and how many have no outcome.
func (p *production) counts() (acknowledged, unknown int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.acknowledged, p.outstandingLocked()
}

// watch gives up when nothing has moved for too long.
func (p *production) watch(ctx context.Context, giveUp context.CancelCauseFunc) {
	tick := time.NewTicker(max(p.limit/50, time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			p.mu.Lock()
			stalled := p.outstandingLocked() > 0 && now.Sub(p.moved) > p.limit
			p.mu.Unlock()
			if stalled {
				giveUp(errStalled)
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// afterGrace gives up some time after ctx has ended.
func afterGrace(ctx, waiting context.Context, giveUp context.CancelCauseFunc) {
	select {
	case <-ctx.Done():
	case <-waiting.Done():
		return
	}
	grace := time.NewTimer(signalGrace)
	defer grace.Stop()
	select {
	case <-grace.C:
		giveUp(context.Cause(ctx))
	case <-waiting.Done():
	}
}

// cause is why a context ended, nil while it has not.
func cause(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	return context.Cause(ctx)
}

// abandon has the callback of every record called. The contexts of the records have
// ended: those that can fail for certain do so at their next try, and only what then
// still waits for an answer loses its connection.
func (p *production) abandon() {
	definite, cancel := context.WithTimeout(context.Background(), stallGrace)
	defer cancel()
	if p.client.Flush(definite) == nil {
		return
	}
	p.client.Kgo().Close()
	told, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = p.client.Flush(told) // what is not told now is counted as unknown
}

// outcome is the error of the whole; err is what ended it early.
func (p *production) outcome(ctx context.Context, err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() != nil && p.first == nil && (err == nil || errors.Is(err, context.Cause(ctx))) {
		return &app.Silent{Code: app.ExitInterrupted} // the counts say the rest
	}
	if errors.Is(err, errStalled) {
		if unknown := p.outstandingLocked(); unknown > 0 {
			err = fmt.Errorf("%w for %s: %w", errStalled, app.Count(unknown, "record"), client.ErrOutcomeUnknown)
			if p.failed > 0 && p.first == nil {
				err = fmt.Errorf("%w; %s not sent", err, app.Count(p.failed, "other")+app.Plural(p.failed, " was", " were"))
			}
		} else if p.failed == 0 {
			// The answers came just too late, and by then the reading had stopped.
			err = app.Late(fmt.Errorf("%w, so any input after the acknowledged records was not sent", errStalled))
		} else {
			err = app.Late(fmt.Errorf("%w for %s", errStalled, app.Count(p.failed, "record"))) // none of them was sent
		}
		if answer := lastAnswer(p.doubt); answer != nil {
			err = fmt.Errorf("%w; the last answer: %w", err, answer)
		}
	} else if p.first != nil {
		err = nil // nothing new
	}
	if p.first != nil {
		err = errors.Join(fmt.Errorf("%s: %w", notAcknowledged(p.failed), p.first), err)
	}
	if missing := p.given - p.acknowledged; err == nil && missing > 0 { // whatever the reason, never exit 0
		err = errors.Join(errors.New(notAcknowledged(missing)), p.doubt)
	}
	return err
}

func notAcknowledged(records int64) string {
	return app.Count(records, "record") + app.Plural(records, " was", " were") + " not acknowledged"
}

// lastAnswer is what the broker or its connection said last about a record whose
// outcome is unknown.
func lastAnswer(doubt error) error {
	var answered *client.KafkaError
	var network *net.OpError
	var rejected *client.SecurityError
	switch {
	case errors.As(doubt, &rejected):
		return rejected
	case errors.As(doubt, &answered):
		return answered
	case errors.As(doubt, &network):
		return network
	}
	return nil
}

// blameDisk names a full disk in the error of a producer: franz-go keeps only the code of a
// refusal that it retries.
func blameDisk(ctx context.Context, c *client.Client, err error) error {
	if !errors.Is(err, kerr.KafkaStorageError) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, probe.Timeout)
	defer cancel()
	brokers, _ := ops.BrokerIDs(ctx, c.Kgo()) // without them the error stays as it is
	if low := app.Service(c).DiskFaults(ctx, brokers).Full; len(low) > 0 {
		disk := probe.ToLowDisk(low[0])
		return app.Advise(fmt.Errorf("%v; %w", disk, err), disk.Hint())
	}
	return err
}
