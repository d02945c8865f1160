// Package votes is raft's stable store for all partition groups of a node. One [File] holds each
// group's current term and vote, so that concurrent elections share a sync. It also holds the
// incarnation of each group's replica, which reveals a replica that has lost either its directory
// or its votes.
//
// # Usage
//
// Error handling is left out:
//
//	file, err := votes.Open(vfs.OS(), path)
//	defer file.Close()
//
//	err = file.Register(group, incarnation)
//	instance, err := raft.NewRaft(config, fsm, logs, file.Group(group), snapshots, trans)
//
// The caller must:
//
//   - Register a new replica before it votes or acknowledges anything, and Forget it when it is
//     removed.
//   - Treat an existing replica as lost if [File.Incarnation] does not return its incarnation.
//   - Call [File.Restore] periodically, which rewrites a file that was removed or replaced.
//   - Exit the process after [ErrFailed].
package votes

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
)

// Errors of the votes file. Test with errors.Is.
var (
	// ErrCorrupt means that the file has a bad part that no crash explains. The error chain
	// contains a *CorruptionError. Nothing was changed.
	ErrCorrupt = errors.New("file of votes is corrupt")
	// ErrFailed means that a write or a sync has failed. What is durable is unknown, nothing more
	// is stored, and the process must exit.
	ErrFailed = errors.New("file of votes failed")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("file of votes is closed")
	// ErrIncarnation rejects a write for a replica that was never registered, was forgotten, or was
	// replaced by another incarnation.
	ErrIncarnation = errors.New("not the replica registered in the file of votes")
	// ErrTermBack rejects a current term below the stored one.
	ErrTermBack = errors.New("current term would go back")
	// ErrKey rejects a key that raft does not use.
	ErrKey = errors.New("not a key of raft's stable store")
)

// CorruptionError says where a votes file is bad.
type CorruptionError struct {
	// Path is the file.
	Path string
	// Position is the byte offset of the round, 0 for the file's header.
	Position int64
	// Err is what is wrong there.
	Err error
}

// Error implements error.
func (e *CorruptionError) Error() string {
	return fmt.Sprintf("%v: %s at byte %d: %v", ErrCorrupt, e.Path, e.Position, e.Err)
}

// Unwrap makes errors.Is(err, ErrCorrupt) true.
func (e *CorruptionError) Unwrap() []error { return []error{ErrCorrupt, e.Err} }

// corruption returns a *CorruptionError; read fills in the path.
func corruption(position int64, detail string) error {
	return &CorruptionError{Position: position, Err: errors.New(detail)}
}

// File stores the terms and votes of all partition groups of a node, and the incarnation of each
// group's local replica. It is safe for concurrent use. Methods that write wait for a sync, which
// all concurrent writers share.
//
// It is used instead of raft-boltdb, which syncs for each Set and cannot run on the crashing file
// system. Crash safety:
//
//   - A round of records is written into blocks of its own, and synced before any of its callers
//     returns and before the next round begins. So a crash tears at most the last round, which was
//     never acknowledged, and recovery truncates it.
//   - The file is preallocated. Before it fills up, it is replaced by a new file with only the live
//     records: written, synced, renamed, and the directory synced. A crash leaves the old or the
//     new file. If there is no space for a new file, a preallocated spare file of zeros is used,
//     and the replaced file's space becomes the next spare. Without a spare, the rest of the old
//     file is used; half of it is reserved for that.
//   - Open always replaces the file in this way. Otherwise a round that a dead process had written
//     but not synced would be read from the page cache and taken as durable (raft grants a repeated
//     vote without storing it again). After a failed sync, the page cache may even show data that
//     will never reach the disk.
//   - A last round that may have been acknowledged and corrupted later is kept as votes.log.torn,
//     and all known groups are permanently in doubt. They might vote twice in a term, so
//     Incarnation no longer reports them, and their replicas count as lost. Only a new incarnation
//     ends that.
type File struct {
	path string

	wake    chan struct{} // capacity 1: the writer has something to do
	stop    chan struct{}
	stopped chan struct{} // closed when the writer has returned

	mu       sync.Mutex
	groups   map[transport.GroupID]groupState // what is durable; changed by the writer alone
	writing  *batch                           // the batch being written, or nil
	next     *batch                           // the batch to write next, or nil
	restores []*restoreCall                   // calls of Restore that wait
	closed   bool
	failed   error // ErrFailed and why, once it happened

	file      *diskFile // used only by the writer after Open
	nextRound time.Time // likewise; see linger

	pace atomic.Int64 // see Pace
}

// paceWeight is roughly how many rounds it takes for a slow one to be forgotten.
const paceWeight = 15

// Pace returns how long a write takes, as a decaying maximum of the recent ones, or 0 before the
// first. An election takes several times that.
func (v *File) Pace() time.Duration { return time.Duration(v.pace.Load()) }

// notePace notes how long a round took. The writer alone calls it.
func (v *File) notePace(took time.Duration) {
	v.pace.Store(int64(max(took, v.Pace()*paceWeight/(paceWeight+1))))
}

// batch is the records of callers that wait for one round.
type batch struct {
	records []record
	size    int // of the round, header included
	// states holds the groups' states after these records. nil means forgotten.
	states map[transport.GroupID]*groupState
	done   chan struct{}
	err    error // readable after done
}

// Register durably records the incarnation of a group's local replica. Call it before the replica
// votes or acknowledges anything. A group that already has this incarnation keeps its state; any
// other starts with no term and no vote.
func (v *File) Register(group transport.GroupID, incarnation uint64) error {
	return v.submit(group, func(s groupState, known bool) (*record, error) {
		if known && s.incarnation == incarnation {
			return nil, nil
		}
		return &record{kind: kindRegister, group: group, value: incarnation}, nil
	})
}

// Forget removes a group, durably; an unknown one is no error.
func (v *File) Forget(group transport.GroupID) error {
	return v.submit(group, func(_ groupState, known bool) (*record, error) {
		if !known {
			return nil, nil
		}
		return &record{kind: kindForget, group: group}, nil
	})
}

// Incarnation returns the incarnation registered for a group's replica; false if none is, or if the
// group is in doubt.
func (v *File) Incarnation(group transport.GroupID) (uint64, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	state, known := v.groups[group]
	return state.incarnation, known && !state.doubt
}

// Term returns the last known term of a group's replica, even if its last vote is in doubt. It
// returns 0 if none is known or another incarnation is registered.
func (v *File) Term(group transport.GroupID, incarnation uint64) uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	if state := v.groups[group]; state.incarnation == incarnation {
		return state.term
	}
	return 0
}

// InDoubt reports whether a crash or a bad disk may have taken the last vote of
// this group, so that its replica counts as lost.
func (v *File) InDoubt(group transport.GroupID) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.groups[group].doubt
}

// Groups lists all registered groups, also those in doubt, in no order.
func (v *File) Groups() []transport.GroupID {
	v.mu.Lock()
	defer v.mu.Unlock()
	groups := make([]transport.GroupID, 0, len(v.groups))
	for group := range v.groups {
		groups = append(groups, group)
	}
	return groups
}

// Group returns raft's stable store for a group, bound to the incarnation that is registered now.
// Once that is forgotten or replaced, writes fail with ErrIncarnation, so that an instance that is
// slow to stop cannot vote for its successor.
func (v *File) Group(group transport.GroupID) *Store {
	v.mu.Lock()
	defer v.mu.Unlock()
	state, known := v.groups[group]
	return &Store{votes: v, group: group, incarnation: state.incarnation, known: known}
}

// Store implements raft.StableStore for one group. It is safe for concurrent use. Writes are
// durable when they return; after an error the caller must not act on the write.
type Store struct {
	votes       *File
	group       transport.GroupID
	incarnation uint64
	known       bool

	mu   sync.Mutex
	held uint64 // LastVoteTerm, waiting for its LastVoteCand; 0 if none waits
}

// Keys of raft's stable store (raft.go, KeyCurrentTerm and others).
var (
	KeyCurrentTerm  = []byte("CurrentTerm")
	keyLastVoteTerm = []byte("LastVoteTerm")
	keyLastVoteCand = []byte("LastVoteCand")
)

// ErrNotFound is a missing key. Raft compares this text.
var ErrNotFound = errors.New("not found")

// SetUint64 implements raft.StableStore. CurrentTerm is durable on return, and
// not written if unchanged. LastVoteTerm is held until LastVoteCand is set.
func (g *Store) SetUint64(key []byte, value uint64) error {
	switch {
	case bytes.Equal(key, KeyCurrentTerm):
		return g.submit(func(s groupState) (*record, error) {
			switch {
			case s.term == value:
				return nil, nil
			case s.term > value:
				return nil, fmt.Errorf("%w: group %v from %d to %d", ErrTermBack, g.group, s.term, value)
			}
			return &record{kind: kindTerm, group: g.group, value: value}, nil
		})
	case bytes.Equal(key, keyLastVoteTerm):
		g.mu.Lock()
		g.held = value
		g.mu.Unlock()
		return nil
	}
	return fmt.Errorf("%w: %q", ErrKey, key)
}

// Set implements raft.StableStore for LastVoteCand. The term and the candidate become durable as
// one record, so that no crash pairs a term with another term's candidate. The write is skipped
// only if both are unchanged.
func (g *Store) Set(key, value []byte) error {
	if !bytes.Equal(key, keyLastVoteCand) {
		return fmt.Errorf("%w: %q", ErrKey, key)
	}
	if len(value) > maxTextSize {
		return fmt.Errorf("candidate of %d bytes, at most %d", len(value), maxTextSize)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	candidate := string(value)
	err := g.submit(func(s groupState) (*record, error) {
		term := g.held
		if term == 0 {
			term = s.voteTerm
		}
		if s.voteTerm == term && s.voteCandidate == candidate {
			return nil, nil
		}
		return &record{kind: kindVote, group: g.group, value: term, text: candidate}, nil
	})
	if err == nil {
		g.held = 0
	}
	return err
}

// GetUint64 implements raft.StableStore: what is durable, or the error "not found".
func (g *Store) GetUint64(key []byte) (uint64, error) {
	state, err := g.state()
	var value uint64
	switch {
	case err != nil:
		return 0, err
	case bytes.Equal(key, KeyCurrentTerm):
		value = state.term
	case bytes.Equal(key, keyLastVoteTerm):
		value = state.voteTerm
	}
	if value == 0 {
		return 0, ErrNotFound
	}
	return value, nil
}

// Get implements raft.StableStore: what is durable, or the error "not found".
func (g *Store) Get(key []byte) ([]byte, error) {
	state, err := g.state()
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(key, keyLastVoteCand) || state.voteTerm == 0 {
		return nil, ErrNotFound
	}
	return []byte(state.voteCandidate), nil
}

// state returns the group's durable state, even after Close or a failure. A replica that is not the
// registered one has no state.
func (g *Store) state() (groupState, error) {
	g.votes.mu.Lock()
	defer g.votes.mu.Unlock()
	state, known := g.votes.groups[g.group]
	if !known || !g.known || state.incarnation != g.incarnation {
		return groupState{}, ErrNotFound
	}
	return state, nil
}

// submit is File.submit for this replica only.
func (g *Store) submit(decide func(groupState) (*record, error)) error {
	return g.votes.submit(g.group, func(s groupState, known bool) (*record, error) {
		if !known || !g.known || s.incarnation != g.incarnation || s.doubt {
			return nil, fmt.Errorf("%w: group %v, incarnation %016x", ErrIncarnation, g.group, g.incarnation)
		}
		return decide(s)
	})
}

// submit calls decide with the group's state as it will be after all pending writes, and waits
// until the record that decide returns is durable. If there is no record, it waits until the state
// that decide saw is durable.
func (v *File) submit(group transport.GroupID, decide func(s groupState, known bool) (*record, error)) error {
	for {
		batch, full, err := v.enqueue(group, decide)
		if batch == nil {
			return err
		}
		<-batch.done
		if batch.err != nil || !full {
			return batch.err
		}
	}
}

// enqueue adds a record to the next batch, and returns the batch to wait for, or nil if there is
// none. full means that the batch had no room: the caller waits for it and tries again.
func (v *File) enqueue(group transport.GroupID, decide func(groupState, bool) (*record, error)) (joined *batch, full bool, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch {
	case v.failed != nil:
		return nil, false, v.failed
	case v.closed:
		return nil, false, ErrClosed
	}
	state, known, pending := v.stateLocked(group)
	record, err := decide(state, known)
	if err != nil {
		return nil, false, err
	}
	if record == nil {
		return pending, false, nil
	}
	if v.next == nil {
		v.next = &batch{size: roundHeaderSize, states: map[transport.GroupID]*groupState{}, done: make(chan struct{})}
	}
	if v.next.size+record.size() > maxRoundSize {
		return v.next, true, nil
	}
	v.next.add(*record, state, known)
	poke(v.wake)
	return v.next, false, nil
}

// stateLocked returns a group's state after all pending writes, and the batch that produces it, or
// nil if the state is durable. The caller holds mu.
func (v *File) stateLocked(group transport.GroupID) (state groupState, known bool, pending *batch) {
	for _, batch := range []*batch{v.next, v.writing} {
		if batch == nil {
			continue
		}
		if s, ok := batch.states[group]; ok && s != nil {
			return *s, true, batch
		} else if ok {
			return groupState{}, false, batch
		}
	}
	state, known = v.groups[group]
	return state, known, nil
}

// add puts a record after the others; state is the group's before it.
func (b *batch) add(r record, state groupState, known bool) {
	b.records = append(b.records, r)
	b.size += r.size()
	groups := map[transport.GroupID]groupState{}
	if known {
		groups[r.group] = state
	}
	applyRecord(groups, r)
	b.states[r.group] = nil
	if s, ok := groups[r.group]; ok {
		b.states[r.group] = &s
	}
}

// poke signals without blocking. One pending signal is enough, because the receiver checks
// everything.
func poke(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Close stops the writer after what waits is written, and closes the file.
func (v *File) Close() error {
	v.mu.Lock()
	first := !v.closed
	v.closed = true
	v.mu.Unlock()
	if first {
		close(v.stop)
	}
	<-v.stopped
	if !first {
		return nil
	}
	if err := v.file.close(); err != nil {
		return fmt.Errorf("close %s: %w", v.path, err)
	}
	return nil
}

// liveRecords returns the records that reproduce groups in an empty file. Their order is fixed, so
// equal states give equal files.
func liveRecords(groups map[transport.GroupID]groupState) []record {
	ids := make([]transport.GroupID, 0, len(groups))
	for id := range groups {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, func(a, b transport.GroupID) int {
		if c := bytes.Compare(a.Topic[:], b.Topic[:]); c != 0 {
			return c
		}
		return int(a.Partition) - int(b.Partition)
	})
	var records []record
	for _, id := range ids {
		s := groups[id]
		records = append(records, record{kind: kindRegister, group: id, value: s.incarnation})
		if s.term != 0 {
			records = append(records, record{kind: kindTerm, group: id, value: s.term})
		}
		if s.voteTerm != 0 {
			records = append(records, record{kind: kindVote, group: id, value: s.voteTerm, text: s.voteCandidate})
		}
		if s.doubt {
			records = append(records, record{kind: kindDoubt, group: id})
		}
	}
	return records
}
