package keyedload

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// acknowledgement is an append that has passed.
type acknowledgement struct {
	offset int64
	at     time.Time
}

// staleRead is what a stale read of one key has returned.
type staleRead struct {
	version int64
	value   string
	// required is the offset of the newest append that was acknowledged more than tags.MaxStaleness
	// before the read, or absent.
	required int64
	back     int64 // by Load.clock
}

// readStale is the loop of the client that makes only stale reads. A rival would leave a deposed leader
// at its first failed append, but this one stays for as long as that leader responds.
func (l *Load) readStale(ctx context.Context, c *client) {
	reader := keyed.Reader{Topic: keyed.NewTopic(c, keyedTopic), Stale: true}
	for c.Pause(ctx, l.pause) {
		err := l.getStale(ctx, reader, l.liveKey(c))
		l.expect(ctx, err)
	}
}

// getStale makes one stale read, and records its result.
func (l *Load) getStale(ctx context.Context, reader keyed.Reader, key string) error {
	read := staleRead{version: absent}
	read.required = l.acknowledgedBefore(key, time.Now().Add(-tags.MaxStaleness))

	record, err := reader.Get(ctx, []byte(key))
	if err != nil {
		return err
	}

	read.back = l.clock.Load()
	if record != nil {
		read.version = record.Offset
		read.value = string(record.Value)
		l.note(readStale)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.staleReads[key] = append(l.staleReads[key], read)
	return nil
}

// acknowledgedBefore returns the offset of a key's newest append that had passed before a time, or absent.
func (l *Load) acknowledgedBefore(key string, t time.Time) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()

	newest := int64(absent)
	for _, a := range l.acknowledged[key] {
		if a.at.Before(t) {
			newest = max(newest, a.offset)
		}
	}
	return newest
}

// judgeStaleReads checks the stale reads of a key against its final log, which has what was committed.
func judgeStaleReads(reads []staleRead, ops []operation, log []stored) error {
	values := map[int64]string{} // by call
	for _, op := range ops {
		values[op.call] = op.value
	}

	for _, read := range reads {
		offset, found := read.source(log, values)
		if !found {
			return fmt.Errorf("a stale read returned what was not committed: %+v", read)
		}
		if offset < read.required {
			return fmt.Errorf("a stale read missed a write of more than %v before: %+v", tags.MaxStaleness, read)
		}
	}
	return nil
}

// source returns the offset of the newest append that explains a read. That is absent if only the
// time before the first append does.
func (r staleRead) source(log []stored, values map[int64]string) (offset int64, found bool) {
	offset = absent
	found = r.version == absent

	for _, s := range log {
		if s.call > r.back { // it was sent after the read had returned
			continue
		}

		version := s.offset
		if values[s.call] == "" { // a tombstone
			version = absent
		}
		if version == r.version && values[s.call] == r.value {
			offset, found = s.offset, true
		}
	}
	return offset, found
}
