package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
)

// fresh returns a batch of an idempotent producer that was handed to raft.
func fresh(t *testing.T, s *logStore, epoch int16, sequence int32) *Proposal {
	t.Helper()
	frame := testutil.Batch(7, epoch, sequence, value(7, sequence))
	header, err := segment.DecodeHeader(frame)
	testutil.Must(t, err)
	p := newProposal(frame, header, Guard{})
	s.proposals.add(p)
	return p
}

// checkedAtAppend appends a proposal and returns the code of the void that took its place,
// 0 if it was accepted.
func checkedAtAppend(t *testing.T, s *logStore, p *Proposal) segment.VoidCode {
	t.Helper()
	index := s.log.LastIndex() + 1
	testutil.Must(t, s.StoreLog(&raft.Log{Index: uint64(index), Term: 1, Type: raft.LogCommand, Data: p.frame,
		Extensions: binary.BigEndian.AppendUint64(nil, p.handle)}))
	info, err := s.log.Info(index)
	testutil.Must(t, err)
	if info.Void == nil {
		return 0
	}
	return info.Void.Code
}

// TestUnknownProducerNeverOvertakesARejectedBatch: the log takes any first sequence
// of a producer it does not know, but not the second batch for the first one.
func TestUnknownProducerNeverOvertakesARejectedBatch(t *testing.T) {
	notLeader := segment.VoidNotLeader
	for _, row := range []struct {
		name    string
		refused func(*testing.T, *logStore)
		want    segment.VoidCode
	}{
		{"nothing was refused", func(*testing.T, *logStore) {}, 0},
		{"raft refused it", func(t *testing.T, s *logStore) { s.proposals.settle(fresh(t, s, 0, 4), ErrNotLeader) }, notLeader},
		{"raft refused it, and nobody was told yet", func(t *testing.T, s *logStore) { fresh(t, s, 0, 4) }, notLeader},
		{"its outcome is unknown", func(t *testing.T, s *logStore) { s.proposals.settle(fresh(t, s, 0, 4), ErrUnknownOutcome) }, notLeader},
		{"it never reached raft", func(t *testing.T, s *logStore) { s.proposals.reject(fresh(t, s, 0, 4).header) }, notLeader},
		{"it was refused for good", func(t *testing.T, s *logStore) {
			s.proposals.settle(fresh(t, s, 0, 4), &VoidError{segment.Void{Code: segment.VoidFencedEpoch}})
		}, 0},
		{"the refused one itself", func(t *testing.T, s *logStore) { s.proposals.settle(fresh(t, s, 0, 5), ErrNotLeader) }, 0},
		{"a later one was refused", func(t *testing.T, s *logStore) { s.proposals.settle(fresh(t, s, 0, 6), ErrNotLeader) }, 0},
		{"one of an older epoch was refused", func(t *testing.T, s *logStore) { s.proposals.settle(fresh(t, s, -1, 4), ErrNotLeader) }, 0},
		{"long ago", func(t *testing.T, s *logStore) {
			s.proposals.settle(fresh(t, s, 0, 4), ErrNotLeader)
			later := time.Now().Add(2 * rejectionTTL)
			s.proposals.rejections.now = func() time.Time { return later }
		}, 0},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := storeOf(t, crashfs.New(1))
			row.refused(t, s)
			if code := checkedAtAppend(t, s, fresh(t, s, 0, 5)); code != row.want {
				t.Errorf("void code %v, want %v", code, row.want)
			}
		})
	}
}

// TestRejectedProducerContinues: after any rejection, the client's resends are accepted if they
// start at the first unacknowledged batch and are in order.
func TestRejectedProducerContinues(t *testing.T) {
	s := storeOf(t, crashfs.New(1))
	for _, sequence := range []int32{4, 5, 6} {
		p := fresh(t, s, 0, sequence)
		if sequence > 4 && checkedAtAppend(t, s, p) != segment.VoidNotLeader {
			t.Errorf("sequence %d was accepted", sequence)
		}
		s.proposals.settle(p, ErrNotLeader)
	}
	for _, sequence := range []int32{4, 5, 6} {
		p := fresh(t, s, 0, sequence)
		if code := checkedAtAppend(t, s, p); code != 0 {
			t.Errorf("sequence %d was refused: %v", sequence, code)
		}
		s.proposals.settle(p, nil)
	}
	if len(s.proposals.producers) != 0 || len(s.proposals.open) != 0 {
		t.Errorf("%v and %v are left", s.proposals.producers, s.proposals.open)
	}
}

// TestCallersRefusalCounts: a batch that the broker rejected without proposing it counts too.
func TestCallersRefusalCounts(t *testing.T) {
	s := storeOf(t, crashfs.New(1))
	p := fresh(t, s, 0, 1)
	p.guard.Refused = &Refusal{Sequence: 0}
	if code := checkedAtAppend(t, s, p); code != segment.VoidNotLeader {
		t.Errorf("void code %v", code)
	}
}

// TestProposalToAFollowerIsARefusal: a partition that begins to lead between two
// batches of a new producer must not take the second for the first.
func TestProposalToAFollowerIsARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.SteadyTimings)
		p := g.leader().partition
		lead := p.leadership.Load()
		p.leadership.Store(&Leadership{})
		propose := func(sequence int32) error {
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			_, err := testutil.Await(ctx, p.Propose(ctx, testutil.Batch(7, 0, sequence, value(7, sequence)), Guard{}))
			return err
		}
		if err := propose(0); !errors.Is(err, ErrNotLeader) {
			t.Fatalf("proposed to a follower: %v", err)
		}
		p.leadership.Store(lead)
		var void *VoidError
		if err := propose(1); !errors.As(err, &void) || void.Void.Code != segment.VoidNotLeader {
			t.Fatalf("the second batch: %v", err)
		}
		testutil.Must(t, propose(0))
		testutil.Must(t, propose(1))
	})
}

func TestRefusalOrder(t *testing.T) {
	header := func(epoch int16, sequence int32) segment.Header {
		return segment.Header{ProducerEpoch: epoch, BaseSequence: sequence}
	}
	for _, row := range []struct {
		refused Refusal
		header  segment.Header
		want    bool
	}{
		{Refusal{0, 0}, header(0, 1), true},
		{Refusal{0, 0}, header(0, 0), false},
		{Refusal{0, 5}, header(0, 4), false},
		{Refusal{0, 5}, header(1, 6), false},
		{Refusal{0, math.MaxInt32 - 1}, header(0, 3), true}, // wrapped
		{Refusal{0, 3}, header(0, math.MaxInt32-1), false},
	} {
		if got := row.refused.Precedes(row.header); got != row.want {
			t.Errorf("%+v precedes epoch %d, sequence %d: %v", row.refused, row.header.ProducerEpoch, row.header.BaseSequence, got)
		}
	}
	if got := (Refusal{0, 9}).Earlier(Refusal{0, 7}); got.Sequence != 7 {
		t.Errorf("earlier: %+v", got)
	}
	if got := (Refusal{2, 9}).Earlier(Refusal{1, 7}); got.Epoch != 2 {
		t.Errorf("newer epoch: %+v", got)
	}
}

// TestRejectionsAreBounded: a producer that no longer fits counts as rejected.
func TestRejectionsAreBounded(t *testing.T) {
	table := rejectionTable{now: time.Now}
	for id := range int64(maxRejections + 5) {
		table.note(segment.Header{ProducerID: id})
	}
	if n := len(table.young.rejected); n != maxRejections || !table.precedes(segment.Header{ProducerID: -5, BaseSequence: 1}) {
		t.Errorf("%d kept", n)
	}
}
