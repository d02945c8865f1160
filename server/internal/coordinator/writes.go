package coordinator

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/segment"
)

// sharedBatchBytes is the size up to which writes share a batch. A larger write has its own.
const sharedBatchBytes = 1 << 20

// Write is a set of records that reach the log in one batch, or not at all.
type Write struct {
	// Records builds the records when it is the write's turn. It is called without the lock.
	Records func() []segment.Record
	// Size is an upper bound on their bytes in a batch.
	Size int
	// Done is called once, with the shard's lock held, and must not block. A nil error means that
	// the records are durable; such calls come in the order of the queue. After ErrRejected the
	// shard goes on, unless a write of the batch is Applied. With any other error the machine's
	// state is dropped, or is about to be.
	Done func(error)
	// Applied says that the machine changed its state when it queued the write, instead of in Done.
	// Any failure of the write then drops that state, and the shard loads again.
	Applied bool
	// Transaction, if set, makes the write a batch of its own. Config.Store must then be a
	// TransactionStore, and the write must not be Applied.
	Transaction *Transaction

	// Offset is the log offset of the first record. The shard sets it before it calls Done(nil).
	Offset segment.Offset

	err     error         // the outcome of its append
	waiters []func(error) // see AfterDurable
}

// BatchBytes returns the size up to which the shard fills a batch.
func (s *Shard) BatchBytes() int { return min(s.cfg.MaxAppendBytes, sharedBatchBytes) }

// QueueFull reports whether to reject new writes. Their size does not matter: a large write would
// otherwise never find room between small ones.
func (s *Shard) QueueFull() bool { return s.queued >= s.cfg.MaxQueuedBytes }

// Enqueue adds a write after all others. The shard must be active, and the caller has checked
// QueueFull and Config.MaxAppendBytes.
func (s *Shard) Enqueue(w *Write) {
	s.queue, s.last = append(s.queue, w), w
	s.queued += w.Size
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// AfterDurable calls f, with the lock held, after the Done of all writes that are queued or in
// flight now; at once if there are none. The error is nil if the machine's state is still valid,
// which means that all of them that are Applied are durable. The shard must be active.
func (s *Shard) AfterDurable(f func(error)) {
	if s.last == nil {
		f(nil)
		return
	}
	s.last.waiters = append(s.last.waiters, f)
}

// writeQueue appends the queued writes, one batch at a time; the next batch gathers while one is in
// flight. It returns the error for which the machine's state was dropped.
func (s *Shard) writeQueue() error {
	for {
		writes := s.takeBatch()
		if len(writes) == 0 {
			select {
			case <-s.wake:
				continue
			case <-s.ctx.Done():
				return ErrNotCoordinator
			}
		}
		if writes[0].Transaction == nil {
			s.appendShared(writes)
		} else {
			s.appendEach(writes)
		}
		if err := s.finish(writes); err != nil {
			return err
		}
	}
}

// takeBatch removes the head of the queue: one write, or as many as fit BatchBytes. Either all of
// them have a Transaction or none has.
func (s *Shard) takeBatch() []*Write {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, size := 0, 0
	for ; n < len(s.queue); n++ {
		w := s.queue[n]
		size += w.Size
		if n > 0 && (size > s.BatchBytes() || (w.Transaction == nil) != (s.queue[0].Transaction == nil)) {
			break
		}
	}
	batch := s.queue[:n:n]
	if s.queue = s.queue[n:]; len(s.queue) == 0 {
		s.queue = nil
	}
	return batch
}

// appendShared appends the writes as one batch, and notes the outcome in each.
func (s *Shard) appendShared(writes []*Write) {
	var records []segment.Record
	for _, w := range writes {
		w.Offset = segment.Offset(len(records))
		records = append(records, w.Records()...)
	}
	first, err := s.append(records)
	for _, w := range writes {
		w.Offset, w.err = first+w.Offset, err
	}
	switch {
	case err == nil:
		s.reloadDelay = 0
	case errors.Is(err, ErrRejected):
		s.log.Warn(s.cfg.LogName+" refused a write", "err", err)
	}
}

// invalidates reports whether the outcome of a write leaves the machine's state in doubt. So does
// a rejected term, because another leader may have written since.
func (w *Write) invalidates() bool {
	return w.err != nil && (w.Applied || !errors.Is(w.err, ErrRejected))
}

// finish ends the writes of an append. If one of them invalidates the machine's state, finish
// returns its error, and drops the state under the same lock, so that no request reads a value that
// the append may have replaced.
func (s *Shard) finish(writes []*Write) (invalid error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(writes, (*Write).invalidates); i >= 0 {
		invalid = writes[i].err
	} else if s.status == closed {
		// The shard was closed while the batch was in flight. The batch may be durable, but the
		// state that it belongs to is gone, so its clients must ask the next coordinator.
		invalid = ErrNotCoordinator
	}
	for _, w := range writes {
		s.queued -= w.Size
		s.endLocked(w, cmp.Or(invalid, w.err), invalid)
	}
	switch {
	case invalid == nil || s.status == closed:
		return invalid
	case errors.Is(invalid, ErrRejected): // logged already
	case errors.Is(invalid, ErrNotCoordinator):
		s.log.Warn(s.cfg.LogName+" is led by another", "err", invalid)
	default:
		s.log.Warn("outcome of a write is unknown, loading the partition again", "err", invalid)
	}
	s.resetLocked(invalid)
	return invalid
}

// endLocked gives a write its error, and those who wait for it the error that drops the state.
func (s *Shard) endLocked(w *Write, err, invalid error) {
	w.Done(err)
	for i := 0; i < len(w.waiters); i++ { // one may add another
		w.waiters[i](invalid)
	}
	if s.last == w {
		s.last = nil
	}
}
