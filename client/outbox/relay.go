package outbox

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// firstPoll is how soon a relay looks for the commit that follows an Add.
	firstPoll = 5 * time.Millisecond
	// firstPause and maxPause bound the wait after the database or the cluster has failed.
	firstPause, maxPause = 50 * time.Millisecond, 2 * time.Second
	// stopGrace is how long a relay that is told to stop may finish what it has sent, and then
	// again to give up the lease.
	stopGrace = 2 * time.Second
)

// Relay sends the outbox's events through c and deletes those that were acknowledged, until ctx
// ends; then it returns nil. It returns an error only for faulty options, and when the client or
// the database has been closed. While the database or the cluster is down it logs that and waits.
//
// Any number of relays may run on one outbox, in any processes. One is active. Another takes over
// within [PollEvery] when that one ends or cannot reach the cluster, and after the [Lease] when it
// dies or hangs. Events that were sent and not yet deleted are then sent again.
//
// An event that cannot be sent stays in the outbox and is tried again, at least every 30 seconds.
// It holds up the later events of its key, or of its topic if that is what fails, and no others.
// See [Outbox.Backlog] and [Outbox.Discard].
//
// To keep the order, a relay has one event of a key in flight at a time.
func (o *Outbox) Relay(ctx context.Context, c *client.Client, options ...RelayOption) error {
	cfg, faults := newRelayConfig(options)
	if c == nil {
		faults = append(faults, errors.New("the client is nil"))
	}
	if faults != nil {
		return fmt.Errorf("outbox: relay: %w", errors.Join(faults...))
	}
	r := &relay{
		relayConfig: cfg, outbox: o, client: c, stop: ctx, log: newRelayLog(cfg.logger, o.db.table),
		store: store{db: o.db, owner: newOwner(), lease: cfg.lease, timeout: cfg.lease / 2},
	}
	// Ending a send or a delete halfway would make every orderly stop cause repeats.
	work, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		timeutil.Sleep(work, stopGrace)
		cancel()
	})()
	err := r.run(work)
	r.leave(ctx)
	if err != nil {
		return fmt.Errorf("outbox: relay: %w", err)
	}
	return nil
}

var notInOwner = regexp.MustCompile(`[^a-zA-Z0-9._-]`)

// newOwner names a relay, in characters that are safe inside a statement.
func newOwner() string {
	host, _ := os.Hostname()
	return fmt.Sprintf("%s/%d/%s", notInOwner.ReplaceAllString(host, "_"), os.Getpid(), rand.Text()[:12])
}

// relay is one call of Outbox.Relay. Only its own goroutine uses the database.
type relay struct {
	relayConfig
	outbox *Outbox
	client *client.Client
	store  store
	log    *relayLog
	stop   context.Context // ends when no more work is to be begun

	renewed  time.Time
	resigned int64 // the last term that the relay has given up
	// sentSeqs and sentIDs are the events that were acknowledged and are not yet deleted. They
	// outlast a failure of the database, which therefore causes no repeats.
	sentSeqs []int64
	sentIDs  []string
}

// run competes for the lease, leads while it has it, and waits out failures.
func (r *relay) run(ctx context.Context) error {
	pause, unreachable := firstPause, false
	for r.stop.Err() == nil {
		var err error
		if unreachable {
			err = r.ping(r.stop)
		}
		if err == nil {
			err = r.compete(ctx)
		}
		if r.log.healthy() {
			pause = firstPause
		}
		unreachable = errors.Is(err, client.ErrUnreachable)
		switch {
		case r.stop.Err() != nil:
			return nil
		case err == nil:
			timeutil.Sleep(r.stop, r.poll)
			continue
		case errors.Is(err, client.ErrClosed), strings.Contains(err.Error(), "sql: database is closed"):
			return err
		case errors.Is(err, errLeaseLost):
			r.log.replaced()
		case unreachable:
			r.log.clusterDown(err)
			r.leave(ctx) // another relay may reach the cluster
		default:
			r.log.databaseDown(explain(err))
		}
		timeutil.Sleep(r.stop, pause)
		pause = min(2*pause, maxPause)
	}
	return nil
}

// compete leads if it gets the lease, and otherwise returns nil at once.
func (r *relay) compete(ctx context.Context) error {
	if err := r.removeSent(ctx); err != nil {
		return err
	}
	r.renewed = time.Now()
	acquired, err := r.store.acquire(ctx)
	if err != nil {
		return err
	}
	if !acquired {
		r.log.working(false)
		return nil
	}
	return r.lead(ctx)
}

// lead sends events until the relay is told to stop or something fails.
func (r *relay) lead(ctx context.Context) error {
	retries := newRetrier(ctx, r)
	defer retries.close()
	idle := r.poll
	for r.stop.Err() == nil {
		if err := r.keepLease(ctx); err != nil {
			return err
		}
		if err := retries.step(ctx); err != nil {
			return err
		}
		found, failed, err := r.sendBatch(ctx)
		if err != nil {
			return err
		}
		r.log.working(true)
		if failed {
			retries.lookSoon()
		}
		if !found {
			idle = r.await(idle, retries)
		}
	}
	return nil
}

// await waits for a reason to look for events, and returns how long to wait the next time.
func (r *relay) await(idle time.Duration, retries *retrier) time.Duration {
	timer := time.NewTimer(min(idle, r.lease/4))
	defer timer.Stop()
	select {
	case <-timer.C:
		return min(2*idle, r.poll)
	case <-r.outbox.added:
		// The transaction is still open. Later calls of Add must not put off the look.
		idle = min(firstPoll, r.poll)
		timer.Reset(idle)
		select {
		case <-timer.C:
		case <-r.outbox.woken:
		}
	case <-r.outbox.woken:
	case <-retries.finished():
	case <-r.stop.Done():
	}
	return idle
}

// keepLease renews the lease once a quarter of it has passed. The goroutine that sends does this
// itself, so that a relay which hangs loses the lease.
func (r *relay) keepLease(ctx context.Context) error {
	if time.Since(r.renewed) < r.lease/4 {
		return nil
	}
	r.renewed = time.Now()
	return r.store.renew(ctx)
}

func (r *relay) noteSent(e *event) {
	r.sentSeqs, r.sentIDs = append(r.sentSeqs, e.seq), append(r.sentIDs, e.id)
}

func (r *relay) removeSent(ctx context.Context) error {
	if len(r.sentSeqs) == 0 {
		return nil
	}
	if err := r.store.remove(ctx, r.sentSeqs, r.sentIDs); err != nil {
		return err
	}
	r.sentSeqs, r.sentIDs = nil, nil
	return nil
}

// leave spares the next relay repeats and the wait for the lease, if the database allows it.
func (r *relay) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopGrace)
	defer cancel()
	if r.store.term > r.resigned && r.removeSent(ctx) == nil && r.store.resign(ctx) == nil {
		r.resigned = r.store.term
	}
}

// ping returns nil if a broker answers, even with a refusal: a send reports that better.
func (r *relay) ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.lease/2)
	defer cancel()
	if err := r.client.Ping(ctx); !errors.As(err, new(*client.KafkaError)) {
		return err
	}
	return nil
}
