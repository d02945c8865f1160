package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/client"
)

// batchTime is how long a relay sends from one batch before it deletes what was sent. It matters
// for a key with many events, each of which takes a round trip.
const batchTime = 250 * time.Millisecond

// sendBatch sends the first events of the outbox. It reports whether there were any, and whether
// one failed.
func (r *relay) sendBatch(ctx context.Context) (found, failed bool, err error) {
	entries, err := r.store.next(ctx)
	if err != nil || len(entries) == 0 {
		return false, false, err
	}
	var toHold, toSend []int64
	var bytes int64
	for _, e := range entries {
		if e.covered {
			toHold = append(toHold, e.seq)
		} else if bytes += e.size; bytes <= r.batchBytes || toSend == nil {
			toSend = append(toSend, e.seq)
		}
	}
	if toHold != nil {
		err = r.store.hold(ctx, toHold)
	}
	if err != nil || toSend == nil {
		return true, false, err
	}
	events, err := r.store.load(ctx, toSend)
	if err != nil {
		return true, false, err
	}
	failures, err := r.sendInOrder(ctx, events)
	if err == nil {
		err = r.removeSent(ctx)
	}
	if err == nil {
		err = r.noteFailures(ctx, failures)
	}
	return true, len(failures) > 0, err
}

// sendInOrder sends the first event of every lane, then the second, and so on. It ends after a
// round in which events failed, and returns those. A client gives no order between a record that
// fails and the next one, so only the acknowledgment lets the next one go.
func (r *relay) sendInOrder(ctx context.Context, events []*event) ([]*event, error) {
	var rounds [][]*event
	counts := map[lane]int{}
	for _, e := range events {
		n := counts[e.lane]
		if counts[e.lane]++; n == len(rounds) {
			rounds = append(rounds, nil)
		}
		rounds[n] = append(rounds[n], e)
	}
	begin := time.Now()
	for _, round := range rounds {
		fatal := r.produce(ctx, round...)
		var failed []*event
		for _, e := range round {
			if e.err == nil {
				r.noteSent(e)
			} else {
				failed = append(failed, e)
			}
		}
		if fatal != nil || failed != nil || r.stop.Err() != nil || time.Since(begin) > batchTime {
			return failed, fatal
		}
	}
	return nil, nil
}

// produce sends events and sets the error of those that fail. It returns an error if no event
// could be sent now: the cluster is unreachable, the client is closed, or ctx has ended.
func (r *relay) produce(ctx context.Context, events ...*event) error {
	records, byRecord := make([]*client.Record, 0, len(events)), make(map[*client.Record]*event, len(events))
	for _, e := range events {
		if e.err == nil {
			records, byRecord[e.record] = append(records, e.record), e
		}
	}
	limited, cancel := context.WithTimeout(ctx, r.lease/2)
	defer cancel()
	var result *client.ProduceError
	if err := r.client.Produce(limited, records...); !errors.As(err, &result) {
		return err
	}
	unanswered := false
	for _, f := range result.Failed {
		e := byRecord[f.Record]
		if e.err = f.Err; errors.Is(f.Err, context.DeadlineExceeded) {
			e.err = fmt.Errorf("no acknowledgment within %s: %w", r.lease/2, f.Err)
		}
		unanswered = unanswered || !errors.As(f.Err, new(*client.KafkaError)) || limited.Err() != nil
	}
	if unanswered {
		return r.ping(ctx)
	}
	return nil
}

// scope is what has to wait for an event that failed: its key if the fault is the event's own, and
// otherwise its topic. Finding out for each of a topic's keys that the topic is missing, or does
// not answer, would take so long that other topics stood still.
func scope(e *event) lane {
	var refusal *client.KafkaError
	own := errors.Is(e.err, errHeaders) || errors.Is(e.err, client.ErrRecordTooLarge) ||
		errors.As(e.err, &refusal) && refusesRecord[refusal.Name]
	if own {
		return e.lane
	}
	return lane{e.topic, wholeTopic}
}

// refusesRecord has the errors, besides those of size, that a broker gives for what a record holds.
var refusesRecord = map[string]bool{"INVALID_RECORD": true, "INVALID_TIMESTAMP": true, "CORRUPT_MESSAGE": true}

// noteFailures has the events tried again at once, each alone: a broker rejects a whole record
// batch for one record, so it is not yet known which are at fault.
func (r *relay) noteFailures(ctx context.Context, events []*event) error {
	noted := map[lane]bool{}
	for _, e := range events {
		l := scope(e)
		if noted[l] {
			continue
		}
		noted[l] = true
		if l.keyHash == wholeTopic {
			r.log.cannotSend(e, l)
		}
		if err := r.store.fail(ctx, failure{lane: l, entry: entry{seq: e.seq}, attempts: 1}, e.err, 0); err != nil {
			return err
		}
		if err := r.keepLease(ctx); err != nil {
			return err
		}
	}
	return nil
}
