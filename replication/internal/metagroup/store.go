package metagroup

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/raftutil"
)

// failStop are stores whose first failed write is the last: what it left on disk
// is unknown, so nothing that this node votes or acknowledges in the group may
// count any more. failed is told once, and has silenced the group's transport when
// it returns. A write that only lacks space waits for it, like one to a disk that hangs:
// raft says nothing meanwhile, and a leader gives way (metastuck.go).
type failStop struct {
	datadir.MetaStores
	failed  func(error)
	watch   *raftutil.StoreWatch // notices a call that stores entries and hangs; may be nil
	applied func() uint64        // the last entry of this log that was applied since the start, 0 for none
	// awaitSpace is called before each further try of a write that had no space; false gives up.
	awaitSpace func(tries int, err error) bool
	poisoned   atomic.Bool
}

var (
	errPoisoned = errors.New("the metadata store has failed before")
	// ErrLeaderLacksHistory is a leader that knows less than was committed: the state that is made of
	// the entries would differ from its own for ever, and nobody would notice.
	ErrLeaderLacksHistory = errors.New("the leader of the metadata group does not know what this broker has applied: " +
		"was the cluster's metadata recovered on a broker that knew less than this one, or has this one run alone on an old copy of its disk?")
)

func (s *failStop) write(what string, do func() error) error {
	if s.poisoned.Load() {
		return errPoisoned
	}
	err := do()
	for tries := 1; diskerr.Unwritten(err) && s.awaitSpace != nil && s.awaitSpace(tries, err); tries++ {
		err = do()
	}
	if err == nil {
		return nil
	}
	return s.fail(what, err)
}

func (s *failStop) fail(what string, err error) error {
	err = fmt.Errorf("%s: %w", what, err)
	if !s.poisoned.Swap(true) {
		s.failed(err)
	}
	return err
}

// StoreLog implements raft.LogStore.
func (s *failStop) StoreLog(entry *raft.Log) error {
	s.watch.Begin()
	defer s.watch.End()
	return s.write("store a metadata entry", func() error { return s.MetaStores.StoreLog(entry) })
}

// StoreLogs implements raft.LogStore.
func (s *failStop) StoreLogs(entries []*raft.Log) error {
	s.watch.Begin()
	defer s.watch.End()
	return s.write("store metadata entries", func() error { return s.MetaStores.StoreLogs(entries) })
}

// DeleteRange implements raft.LogStore. It trims the log behind a snapshot, and cuts an end
// that the leader does not have, which cannot be committed.
func (s *failStop) DeleteRange(first, last uint64) error {
	return s.write("cut the metadata log", func() error {
		end, err := s.LastIndex()
		if err == nil && last >= end {
			err = s.checkTruncation(first)
		}
		if err != nil {
			return err
		}
		return s.MetaStores.DeleteRange(first, last)
	})
}

// checkTruncation is an error if the state was made of an entry from first on. One behind a snapshot
// of another term is no part of it: the log ended otherwise when a leader sent the snapshot.
func (s *failStop) checkTruncation(first uint64) error {
	known := s.applied()
	snapshots, err := s.Snapshots().List()
	if err != nil {
		return err
	}
	if len(snapshots) > 0 {
		var entry raft.Log
		if newest := snapshots[0]; s.GetLog(newest.Index, &entry) == nil && entry.Term == newest.Term {
			known = max(known, newest.Index)
		}
	}
	if first <= known {
		return fmt.Errorf("%w (it lacks entry %d, and %d was applied)", ErrLeaderLacksHistory, first, known)
	}
	return nil
}

// Set implements raft.StableStore.
func (s *failStop) Set(key, value []byte) error {
	return s.write("store a vote", func() error { return s.MetaStores.Set(key, value) })
}

// SetUint64 implements raft.StableStore. What is there already is durable and not
// written again: raft stores its term at every start. Raft panics when its term cannot be
// stored (raft.go:2167), which would end the process that embeds the broker
// without a word of why. The transport is silenced by then and every later write
// fails, so a term that is not on the disk cannot be seen by anybody.
func (s *failStop) SetUint64(key []byte, value uint64) error {
	if present, err := s.MetaStores.GetUint64(key); err == nil && present == value {
		return nil
	}
	_ = s.write("store a term", func() error { return s.MetaStores.SetUint64(key, value) })
	return nil
}

// Snapshots implements MetaStores.
func (s *failStop) Snapshots() raft.SnapshotStore {
	return failStopSnapshots{s.MetaStores.Snapshots(), s}
}

// checkSnapshotError judges the error of a snapshot, this node's own or a leader's. Raft tries again
// after any, which is right where space or descriptors were lacking.
func (s *failStop) checkSnapshotError(err error) error {
	if diskerr.Fatal(err) {
		return s.fail("write a snapshot", err)
	}
	return err
}

// failStopSnapshots are the snapshots of a failStop.
type failStopSnapshots struct {
	raft.SnapshotStore
	stores *failStop
}

// Create implements raft.SnapshotStore.
func (s failStopSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
	if err != nil {
		return nil, s.stores.checkSnapshotError(err)
	}
	return failStopSink{sink, s.stores}, nil
}

// failStopSink is one of them that is being written.
type failStopSink struct {
	raft.SnapshotSink
	stores *failStop
}

// Write implements raft.SnapshotSink.
func (s failStopSink) Write(p []byte) (int, error) {
	n, err := s.SnapshotSink.Write(p)
	return n, s.stores.checkSnapshotError(err)
}

// Close implements raft.SnapshotSink.
func (s failStopSink) Close() error { return s.stores.checkSnapshotError(s.SnapshotSink.Close()) }
