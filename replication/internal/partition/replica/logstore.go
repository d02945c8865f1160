package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/invariants"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/segment"
)

// errPoisoned is returned for every write of an instance after one of its StoreLogs calls failed.
// Raft's cached last entry may be wrong from then on (hashicorp/raft, raft.go:1564), so nothing
// that the instance says may count until a new one is started.
var errPoisoned = errors.New("the raft instance stopped after a failed append")

// logStore adapts a partition's log to raft (docs/internals/raft.md#adapters). Only raft's main
// goroutine calls StoreLogs and DeleteRange; any goroutine may call the other methods.
type logStore struct {
	log       *log.Log
	proposals *proposalTable
	disk      *diskCalls           // counts calls that may block on the disk; may be nil
	watch     *raftutil.StoreWatch // detects a StoreLogs that hangs; may be nil
	space     *diskspace.Tracker   // may be nil
	observer  Observer             // may be nil
	checker   *checker             // may be nil
	// appended is called for each new proposal once it is written or rejected.
	appended func(*Proposal)
	// failed is called once, with the error that poisoned the instance. It must not wait for raft.
	failed func(error)
	// needsFollowers reports whether this replica cannot commit alone. May be nil.
	needsFollowers func() bool
	// proposed is called with the log's last entry once new proposals may be sent to followers. May
	// be nil.
	proposed func(last segment.Index)

	// storing counts the StoreLogs that has not ended. A leader's ends after it has returned.
	storing sync.WaitGroup

	poisoned      atomic.Bool
	storingConfig atomic.Bool // a configuration is being stored that raft does not report yet
}

var _ raft.LogStore = (*logStore)(nil)

// FirstIndex implements raft.LogStore.
func (s *logStore) FirstIndex() (uint64, error) {
	if s.log.LastIndex() < s.log.FirstIndex() {
		return 0, nil
	}
	return uint64(s.log.FirstIndex()), nil
}

// LastIndex implements raft.LogStore. For an emptied log it returns the base, not zero, or raft
// would assume that it holds nothing and start again from index 1.
func (s *logStore) LastIndex() (uint64, error) { return uint64(s.log.LastIndex()), nil }

// GetLog implements raft.LogStore. Entries with records come without their bytes: the transport
// reads those itself, and the state machine needs only the index. A missing entry yields
// raft.ErrLogNotFound unwrapped, because raft compares with == (hashicorp/raft,
// replication.go:223); a wrapped error would leave a follower lagging forever.
func (s *logStore) GetLog(index uint64, entry *raft.Log) error {
	info, err := s.log.Info(segment.Index(index))
	if errors.Is(err, log.ErrNotFound) {
		return raft.ErrLogNotFound
	}
	if diskerr.Corruption(err) != nil || diskerr.Blocked(err) {
		// The entry is applied, or it would be in memory. So raft either wants its term, to compare
		// logs, or wants it sent, in which case the transport reads it and checks its type.
		if term, known := s.log.TermOf(segment.Index(index)); known {
			*entry = raft.Log{Index: index, Term: uint64(term), Type: raft.LogCommand}
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("read entry %d: %w", index, err)
	}
	*entry = raft.Log{Index: index, Term: uint64(info.Term), Type: raftgroup.RaftType(info.Kind)}
	if entry.Type != raft.LogConfiguration {
		return nil
	}
	if entry.Data, err = s.log.Payload(segment.Index(index)); err != nil {
		return fmt.Errorf("read configuration %d: %w", index, err)
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (s *logStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. It validates and stamps new proposals, checks entries from a
// leader, writes once, syncs once, and is atomic. On success the entries are durable here. After
// log.ErrNoSpace none of them is stored or ever was visible. After a *log.FatalError nothing is
// known: the index is written after the sync, so all of them may already be durable and visible.
// That error ends the process, so it does not matter that raft is told they failed.
//
// There is one exception: a leader that needs followers returns before the sync of new proposals,
// so that all replicas sync at the same time. The transport then waits for that sync instead.
func (s *logStore) StoreLogs(entries []*raft.Log) error {
	s.storing.Wait()
	if s.poisoned.Load() {
		return errPoisoned
	}
	if entries[0].Type == raft.LogConfiguration { // a leader stores a configuration alone
		s.storingConfig.Store(true)
		defer s.storingConfig.Store(false)
	}
	end := s.begin()
	s.watch.Count(entries)
	if s.space != nil {
		beforeStore(s.space, entries)
	}
	batch, fresh, err := s.stageAll(entries)
	early := err == nil && len(fresh) > 0 && s.needsFollowers != nil && s.needsFollowers()
	if early {
		err = batch.CommitEarly(end)
	} else if err == nil {
		err = batch.Commit()
	}
	for _, p := range fresh {
		p.settleReservation()
		s.appended(p)
	}
	if !early || err != nil {
		end(err)
	}

	if early && err == nil && s.proposed != nil {
		s.proposed(segment.Index(entries[len(entries)-1].Index))
	}
	return err
}

// begin starts to watch one StoreLogs, and returns the function that takes its outcome.
func (s *logStore) begin() (end func(error)) {
	s.storing.Add(1)
	endCall, begun := s.disk.begin(), time.Now()
	s.watch.Begin()
	return func(err error) {
		if s.observer != nil {
			s.observer.Appended(time.Since(begun))
		}
		if err != nil {
			s.poison(err)
		}
		s.watch.End()
		endCall()
		s.storing.Done()
	}
}

// stageAll returns an append with the entries, and the new proposals among them.
func (s *logStore) stageAll(entries []*raft.Log) (batch *log.Append, fresh []*Proposal, err error) {
	batch = s.log.Begin()
	for _, entry := range entries {
		if invariants.Enabled && s.checker != nil {
			s.checker.storing(entry)
		}
		p, err := s.stage(batch, entry)
		if p != nil {
			fresh = append(fresh, p)
		}
		if err != nil {
			batch.Abort()
			return nil, fresh, fmt.Errorf("append entry %d of term %d: %w", entry.Index, entry.Term, err)
		}
	}
	return batch, fresh, nil
}

func (s *logStore) stage(batch *log.Append, entry *raft.Log) (*Proposal, error) {
	staged := log.Entry{Index: segment.Index(entry.Index), Term: segment.Term(entry.Term)}
	var p *Proposal
	switch {
	case entry.Type != raft.LogCommand:
		kind, err := raftgroup.SegmentKind(entry.Type)
		if err != nil {
			return nil, err
		}
		staged.Kind = kind
		staged.Frame = segment.EncodeInternal(kind, batch.NextOffset(), entry.Data)
		segment.Stamp(staged.Frame, batch.NextOffset(), staged.Term)
		markOwnNoop(entry) // last, because it changes the type
	case len(entry.Extensions) == 8:
		p = s.proposals.take(binary.BigEndian.Uint64(entry.Extensions))
		if p == nil {
			return nil, errors.New("a fresh entry has no proposal")
		}
		if invariants.Enabled && s.checker != nil {
			s.checker.proposalStored(p)
		}
		// Modify the entry in place: raft passes this same entry to the state machine, and the
		// transport reads what the log holds.
		entry.Extensions = nil
		entry.Data = checkAtAppend(batch, s.proposals, p, staged.Term)
		staged.Frame, staged.Kind = entry.Data, kindOf(entry.Data)
	default:
		header, err := segment.DecodeHeader(entry.Data)
		if err != nil {
			return nil, err
		}
		if segment.Term(header.LeaderEpoch) != staged.Term {
			return nil, fmt.Errorf("its frame was stamped in term %d", header.LeaderEpoch)
		}
		staged.Frame, staged.Kind = entry.Data, header.Kind()
		if staged.Kind != segment.KindRecords {
			staged.Kind = kindOf(entry.Data)
		}
	}
	return p, batch.Stage(staged)
}

// kindOf returns the kind of a complete frame that was already validated.
func kindOf(frame []byte) segment.Kind {
	header, err := segment.DecodeHeader(frame)
	if err != nil || header.Kind() == segment.KindRecords {
		return segment.KindRecords
	}
	kind, _, err := segment.DecodeInternal(frame)
	if err != nil {
		return header.Kind()
	}
	return kind
}

// DeleteRange implements raft.LogStore. It always truncates the suffix from first. Raft would also
// call it to trim old entries, but raftConfig rules that out. The log rejects truncation of entries
// that are known to be committed.
func (s *logStore) DeleteRange(first, last uint64) error {
	if s.poisoned.Load() {
		return errPoisoned
	}
	if end := uint64(s.log.LastIndex()); last < end {
		return fmt.Errorf("refused to delete entries %d to %d: only a suffix may be cut, and the log ends at %d", first, last, end)
	}
	if err := s.log.TruncateSuffix(segment.Index(first)); err != nil {
		err = fmt.Errorf("cut the log from entry %d: %w", first, err)
		s.poison(err)
		return err
	}
	return nil
}

func (s *logStore) poison(err error) {
	if s.poisoned.CompareAndSwap(false, true) {
		s.failed(err)
	}
}
