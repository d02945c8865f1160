package coordinator

import (
	"errors"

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
	// shard goes on. With any other error the machine's state is dropped, or is about to be.
	Done func(error)
}

// BatchBytes returns the size up to which the shard fills a batch.
func (s *Shard) BatchBytes() int { return min(s.cfg.MaxAppendBytes, sharedBatchBytes) }

// QueueFull reports whether to reject new writes. Their size does not matter: a large write would
// otherwise never find room between small ones.
func (s *Shard) QueueFull() bool { return s.queued >= s.cfg.MaxQueuedBytes }

// Enqueue adds a write after all others. The shard must be active, and the caller has checked
// QueueFull and Config.MaxAppendBytes.
func (s *Shard) Enqueue(w *Write) {
	s.queue = append(s.queue, w)
	s.queued += w.Size
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// writeQueue appends the queued writes, one batch at a time; the next batch gathers while one is in
// flight. It returns true when the machine's state was dropped, and false when the shard is closed.
func (s *Shard) writeQueue() bool {
	for {
		batch := s.takeBatch()
		if len(batch) == 0 {
			select {
			case <-s.wake:
				continue
			case <-s.ctx.Done():
				return false
			}
		}
		var records []segment.Record
		for _, w := range batch {
			records = append(records, w.Records()...)
		}
		if !s.finish(batch, s.append(records)) {
			return s.ctx.Err() == nil
		}
	}
}

// takeBatch removes the head of the queue: one write, or as many as fit BatchBytes.
func (s *Shard) takeBatch() []*Write {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, size := 0, 0
	for n < len(s.queue) && (n == 0 || size+s.queue[n].Size <= s.BatchBytes()) {
		size += s.queue[n].Size
		n++
	}
	batch := s.queue[:n:n]
	if s.queue = s.queue[n:]; len(s.queue) == 0 {
		s.queue = nil
	}
	return batch
}

// finish completes a batch's writes with err, and reports whether the machine's state is still
// valid. After an unknown outcome it drops the state under the same lock, so that no request reads
// a value that the batch may have replaced. It also drops the state when the log rejects the term,
// because another leader may have written since.
func (s *Shard) finish(batch []*Write, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.status == closed && err == nil {
		// The shard was closed while the batch was in flight. The batch is durable, but the state
		// that it belongs to is gone, so its clients must ask the next coordinator.
		err = ErrNotCoordinator
	}
	for _, w := range batch {
		s.queued -= w.Size
		w.Done(err)
	}
	switch {
	case s.status == closed:
		return false
	case err == nil:
		return true
	case errors.Is(err, ErrRejected):
		s.log.Warn(s.cfg.LogName+" refused a write", "err", err)
		return true
	case errors.Is(err, ErrNotCoordinator):
		s.log.Warn(s.cfg.LogName+" is led by another", "err", err)
	default:
		s.log.Warn("outcome of a write is unknown, loading the partition again", "err", err)
	}
	s.resetLocked(err)
	return false
}
