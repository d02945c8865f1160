package transactions

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/segment"
)

const (
	// holdLimit bounds how long a request is held. It then gets CONCURRENT_TRANSACTIONS, after which
	// clients sleep before they retry.
	holdLimit = time.Second
	// producerIDWait bounds the wait for a new producer id.
	producerIDWait = 15 * time.Second
)

// judge decides about a request, under the shard's lock, and makes the change that it asks for. It
// is called again for a request that it has held, or found to need a producer id. newID is one that
// it may assign, or -1.
type judge func(e *entry, newID int64) verdict

// verdict is what a judge says. serve adds the last two fields.
type verdict struct {
	code     int16
	producer producer // for the responses that name one
	// hold asks for another call after the entry's next change, and needID for one with a newID.
	hold, needID bool
	// renew asks for the client's connection to be closed after the response.
	renew bool

	// stamp is that of the record with the state by which the request was judged.
	stamp segment.TxnStamp
	// unconfirmed is the shard, if the verdict comes from its memory alone and so holds only while
	// this broker leads.
	unconfirmed *shard
}

// request is a judge's call on its way through a shard. Its fields belong to the shard's lock until
// done is closed.
type request struct {
	judge judge
	newID int64
	done  chan struct{}
	verdict
}

func (r *request) succeed(stamp segment.TxnStamp) {
	r.stamp = stamp
	close(r.done)
}

func (r *request) fail(code int16) {
	r.verdict = verdict{code: code}
	close(r.done)
}

// submit has a request about an id judged, and returns the verdict once it can be told.
func (c *Coordinator) submit(ctx context.Context, id string, j judge) verdict {
	v := c.attempt(ctx, id, j, -1)
	if v.needID {
		waiting, cancel := context.WithTimeout(ctx, producerIDWait)
		defer cancel()
		newID, err := c.cfg.NewProducerID(waiting)
		if err != nil {
			c.cfg.Logger.Warn("no producer id for a transactional id", "transactional_id", id, "err", err)
			return verdict{code: codeNotAvailable}
		}
		v = c.attempt(ctx, id, j, newID)
	}
	if v.unconfirmed != nil && !v.unconfirmed.confirm(ctx) {
		return verdict{code: codeNotCoordinator}
	}
	return v
}

// attempt is submit with one value of newID, and without the confirmation.
func (c *Coordinator) attempt(ctx context.Context, id string, j judge, newID int64) verdict {
	if !validID(id) {
		return verdict{code: codeInvalidRequest}
	}
	s, code := c.runtime.Lock(id)
	if code != 0 {
		return verdict{code: code}
	}
	if s.QueueFull() {
		s.Unlock()
		return verdict{code: codeLoading} // the client waits, and keeps its coordinator
	}
	e, r := s.entry(id), &request{judge: j, newID: newID, done: make(chan struct{})}
	e.serve(r)
	held := r.hold
	s.Unlock()
	if !e.await(ctx, r, held) {
		return verdict{code: codeNotAvailable}
	}
	return r.verdict
}

// await waits, without the lock, until r is done, and returns false if ctx ends first.
func (e *entry) await(ctx context.Context, r *request, held bool) bool {
	if held {
		limit := time.NewTimer(holdLimit)
		defer limit.Stop()
		select {
		case <-r.done:
			return true
		case <-limit.C:
		case <-ctx.Done():
		}
		if e.s.Relock() { // otherwise Drop has failed it
			if i := slices.Index(e.held, r); i >= 0 {
				e.held = slices.Delete(e.held, i, i+1)
				r.fail(codeConcurrent)
			}
			e.s.Unlock()
		}
	}
	select {
	case <-r.done:
		return true
	case <-ctx.Done():
		return false
	}
}

// serve judges requests in order. Each is done when the state by which it was judged is durable.
func (e *entry) serve(requests ...*request) {
	for _, r := range requests {
		before := e.changes
		if r.verdict = r.judge(e, r.newID); e.changes == before {
			r.unconfirmed = e.s
		}
		switch {
		case r.hold:
			e.held = append(e.held, r)
		case r.needID:
			r.succeed(segment.TxnStamp{})
		case !e.known(): // its tombstone may be in the queue
			e.s.AfterDurable(func(err error) {
				if err != nil {
					r.fail(failureCode(err))
				} else {
					r.succeed(segment.TxnStamp{})
				}
			})
		case e.last.durable:
			r.succeed(e.last.stamp)
		default:
			e.last.waiting = append(e.last.waiting, r)
		}
	}
	e.flush(nil)
}

// release judges the held requests anew.
func (e *entry) release() {
	held := e.held
	e.held = nil
	e.serve(held...)
}
