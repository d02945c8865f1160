package transactions

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// shard is the state machine of one partition of __transaction_state. The runtime's lock guards it
// and its entries.
type shard struct {
	*coordinator.Shard
	c       *Coordinator
	entries map[string]*entry
	open    map[*entry]struct{} // those whose state is open
	idle    idleList            // all others

	// loaded lasts from the end of a load until the state is dropped, which calls unload.
	loaded context.Context
	unload context.CancelFunc
}

func (c *Coordinator) newShard(s *coordinator.Shard) *shard {
	return &shard{Shard: s, c: c, entries: map[string]*entry{}, open: map[*entry]struct{}{}, unload: func() {}}
}

// entry returns the entry of an id. That of an unknown id has noState, and joins the shard when it
// gets another.
func (s *shard) entry(id string) *entry {
	if e := s.entries[id]; e != nil {
		return e
	}
	return &entry{s: s, id: id, state: noState}
}

// Replay implements coordinator.StateMachine.
func (s *shard) Replay(batch segment.Header, r segment.Record) {
	id, err := decodeKey(r.Key)
	if err != nil {
		s.warn("", "skipped a record of the transaction log", "offset", r.Offset, "err", err)
		return
	}
	next := noState
	if r.Value != nil {
		if next, err = decodeState(r); err != nil {
			// The record before it may be Ongoing, and this one a commit: an abort would be a guess.
			s.warn(id, "forgot a transactional id whose record is unreadable; "+
				"end a transaction that it left open with: millrace txn abort", "offset", r.Offset, "err", err)
		}
	}
	e := s.entry(id)
	e.set(next)
	if e.last = idleWrite; e.open() {
		e.last = &write{stamp: segment.TxnStamp{Term: batch.Term(), Offset: r.Offset}, durable: true}
	}
}

// Loaded implements coordinator.StateMachine. It resumes the open transactions.
func (s *shard) Loaded(records int, start time.Time) {
	s.loaded, s.unload = context.WithCancel(context.Background())
	connection := s.c.cfg.NextConnection()
	for e := range s.open {
		e.inherited, e.connection = true, connection
		if e.preparing() {
			if planted.NoMarkersAfterLoad {
				e.partitions = nil
			}
			e.sendMarkers()
		} else {
			e.startTimeout()
		}
	}
	if records > 0 {
		s.Logger().Info("loaded transactions", "ids", len(s.entries), "open", len(s.open), "records", records, "took", time.Since(start))
	}
}

// Drop implements coordinator.StateMachine. The requests that wait for a write fail with that.
func (s *shard) Drop(err error) {
	s.unload()
	for _, e := range s.entries {
		e.timer.Stop()
		for _, r := range e.held {
			r.fail(failureCode(err))
		}
		e.held = nil
	}
	s.c.ids.Add(-int64(len(s.entries)))
	s.c.open.Add(-int64(len(s.open)))
	s.entries, s.open, s.idle = map[string]*entry{}, map[*entry]struct{}{}, idleList{}
}

// confirm reports whether a majority confirms that this broker still leads. It needs no lock.
func (s *shard) confirm(ctx context.Context) bool {
	return s.c.cfg.Store.Confirm(ctx, s.Partition(), s.Term()) == nil
}

// warn logs a constant message about an id, at a limited rate. It needs no lock.
func (s *shard) warn(id, message string, args ...any) {
	if args, ok := s.c.warnings.Allow(time.Now(), message, id, args); ok {
		s.Logger().Warn(message, append([]any{"transactional_id", id}, args...)...)
	}
}
