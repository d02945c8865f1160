package webhook

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/timeutil"
)

// longestHandlerWait is how much of a pause a worker waits out before it postpones its record. A long wait
// would hold up a rebalance or a shutdown. With none, each short pause would go through all buffered records.
const longestHandlerWait = 250 * time.Millisecond

// sender is the handler of client.Run.
type sender struct {
	endpoint *endpoint
	decoder  *decoder
	status   *status
	pause    *pause
	backoff  backoff
}

// handle sends a record once, unless requests are paused.
func (s *sender) handle(ctx context.Context, r *client.Record) error {
	if left := s.waitBriefly(ctx); left > 0 {
		return &rules.Postponed{Wait: left}
	}

	began := time.Now()
	o := s.send(ctx, r)
	if o.result == delivered {
		s.pause.noteDelivery()
		s.status.noteDelivery()
		return nil
	}

	if ctx.Err() != nil {
		// The partition has gone to another copy, or this one stops. That is not the endpoint's fault.
		return ctx.Err()
	}
	s.status.noteFailure(o.cause)

	if o.result == unavailable {
		now := time.Now()
		s.pause.extend(began, now, o.retryAfter, s.backoff)
		return &rules.Postponed{Wait: s.pause.left(now), Tried: true}
	}

	// The timestamp is part of the id and the body, which a redrive must not change.
	var err error = &rules.KeepTimestamp{Err: o.cause}
	if o.result == rejected {
		return client.Permanent(err)
	}
	return err
}

// waitBriefly waits for the end of a pause, but not for long, and returns what is left of it.
func (s *sender) waitBriefly(ctx context.Context) time.Duration {
	left := s.pause.left(time.Now())
	if left == 0 {
		return 0
	}

	timeutil.Sleep(ctx, min(left, longestHandlerWait))
	return s.pause.left(time.Now())
}

// send decodes a record and posts it.
func (s *sender) send(ctx context.Context, r *client.Record) outcome {
	decoded, err := s.decoder.decode(ctx, r)
	switch {
	case errors.Is(err, errSchemaUnusable):
		return outcome{result: failed, cause: s.status.env.Redact(err)}
	case err != nil:
		return outcome{result: unavailable, cause: err}
	}
	return s.endpoint.send(ctx, newMessage(decoded))
}
