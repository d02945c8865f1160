package webhook

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/timeutil"
)

// longestHandlerWait is the longest pause that a worker sleeps through. In a longer one it postpones its
// record, since a rebalance or a shutdown waits for workers. That costs more: the worker then takes each
// other record in the buffer, only to postpone it too.
const longestHandlerWait = 250 * time.Millisecond

// sender is the handler of client.Run.
type sender struct {
	endpoint *endpoint
	decoder  *decoder
	policy   *policy
	throttle *throttle
	status   *status
	redact   func(error) error
}

// handle sends a record once, unless requests are paused, and tells Run what the policy has decided.
func (s *sender) handle(ctx context.Context, r *client.Record) error {
	if err := s.throttle.acquire(ctx); err != nil {
		return err
	}
	defer s.throttle.release()

	at := placeOf(r)
	if left := s.awaitShortPause(ctx, at); left > 0 {
		return &rules.Postponed{Wait: left}
	}

	a := s.policy.begin(at, time.Now())
	o := s.send(ctx, r)
	if o.result == delivered {
		s.noteDelivery(a)
		return nil
	}

	if ctx.Err() != nil {
		// The partition has gone to another copy, or this one stops. That is not the endpoint's fault.
		return ctx.Err()
	}
	s.status.noteFailure(o.cause)

	next := s.policy.decide(a, o, time.Now(), ctx.Done())
	if next.slowDown {
		s.throttle.halve(a.sent, time.Now())
	}

	if next.giveUp {
		return s.giveUp(o.cause, next.failures)
	}
	return &rules.Postponed{Wait: next.wait}
}

func (s *sender) noteDelivery(a attempt) {
	s.policy.noteDelivery(a)
	s.throttle.noteDelivery()
	s.status.delivered.Add(1)
}

// giveUp returns the error that makes a dead letter.
func (s *sender) giveUp(cause error, failures int) error {
	return client.Permanent(&rules.GivenUp{Err: s.redact(cause), Attempts: failures})
}

func placeOf(r *client.Record) place { return place{r.Topic, r.Partition, r.Offset} }

// awaitShortPause returns how long a record must still wait, after a sleep if that is short.
func (s *sender) awaitShortPause(ctx context.Context, at place) time.Duration {
	left := s.policy.delay(at, time.Now())
	if left == 0 || left > longestHandlerWait {
		return left
	}
	if s.policy.isOrdering(time.Now()) {
		// The record that goes first needs an idle worker.
		return left
	}

	timeutil.Sleep(ctx, left)
	return s.policy.delay(at, time.Now())
}

// send decodes a record and posts it.
func (s *sender) send(ctx context.Context, r *client.Record) outcome {
	decoded, err := s.decoder.decode(ctx, r)
	switch {
	case errors.Is(err, errSchemaUnusable):
		return outcome{result: failed, cause: err}
	case err != nil:
		return outcome{result: unavailable, cause: err}
	}
	return s.endpoint.send(ctx, newMessage(decoded))
}
