package replica

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

func transactionalBatch(producer int64, epoch int16, sequence int32) []byte {
	return segment.Build([]segment.Record{{Value: make([]byte, 8)}},
		segment.BuildOptions{Transactional: true, Producer: &segment.Producer{ID: producer, Epoch: epoch, Sequence: sequence}})
}

// markerAt returns the marker of the Prepare record at an offset, in the coordinator's term 1.
func markerAt(producer int64, epoch int16, commit bool, prepare segment.Offset) []byte {
	return segment.EncodeMarker(segment.Marker{ProducerID: producer, Epoch: epoch, Commit: commit, Stamp: segment.TxnStamp{Term: 1, Offset: prepare}}, 1)
}

// txnLeader is the leader of a testGroup.
type txnLeader struct {
	*Replica
	t *testing.T
}

// verified returns the guard of a batch for which the coordinator says yes now, with the Ongoing
// record at an offset.
func (l txnLeader) verified(ongoing segment.Offset) Guard {
	return Guard{Term: l.Leadership().Term, Transaction: log.TxnGuard{
		Verified: true, Stamp: segment.TxnStamp{Term: 1, Offset: ongoing}, AskedAt: l.Log().LastIndex()}}
}

// expect proposes a batch, and requires a void with that code, or none for 0.
func (l txnLeader) expect(what string, frame []byte, guard Guard, want segment.VoidCode) {
	l.t.Helper()
	result, err := testutil.Await(l.t.Context(), l.Propose(l.t.Context(), frame, guard))
	var got segment.VoidCode
	if void, ok := errors.AsType[*VoidError](err); ok {
		got, err = void.Void.Code, nil
	} else if result.Duplicate {
		got = segment.VoidDuplicate
	}
	if err != nil || got != want {
		l.t.Fatalf("%s: void %d (%v), want %d", what, got, err, want)
	}
}

// expectWatermarks waits until all replicas have these watermarks.
func expectWatermarks(g *testGroup, wantHigh, wantStable segment.Offset) {
	g.t.Helper()
	for _, n := range g.nodes {
		testutil.Eventually(g.t, "the watermarks", func() bool {
			high, stable := n.partition.Log().Watermarks()
			return high == wantHigh && stable == wantStable
		})
	}
}

func TestLateBatchOpensNoTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		l := txnLeader{g.leader().partition, t}
		l.expect("a batch that was not verified", transactionalBatch(1, 0, 0), Guard{}, segment.VoidUnverified)
		held := l.verified(10)
		l.expect("the abort, where the producer has no records", markerAt(1, 0, false, 11), Guard{}, 0)
		l.expect("a batch that was verified before it", transactionalBatch(1, 0, 0), held, segment.VoidNotInTransaction)
		l.expect("one that a deposed coordinator verifies after it", transactionalBatch(1, 0, 0), l.verified(10), segment.VoidNotInTransaction)
		earlier := l.verified(13)
		earlier.Term--
		l.expect("one that was verified in an earlier term", transactionalBatch(1, 0, 0), earlier, segment.VoidStaleTerm)
		expectWatermarks(g, 1, 1)
	})
}

func TestLateMarkerEndsNoTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		l := txnLeader{g.leader().partition, t}
		l.expect("the first batch", transactionalBatch(1, 0, 0), l.verified(10), 0)
		l.expect("the second, without a question", transactionalBatch(1, 0, 1), Guard{}, 0)
		l.expect("a plain batch in the transaction", testutil.Batch(1, 0, 2, 7), Guard{}, segment.VoidNotInTransaction)
		expectWatermarks(g, 2, 0)
		l.expect("the commit", markerAt(1, 0, true, 11), Guard{}, 0)
		l.expect("a retry after the commit", transactionalBatch(1, 0, 1), Guard{}, segment.VoidDuplicate)
		l.expect("the next transaction, in the same epoch", transactionalBatch(1, 0, 2), l.verified(13), 0)
		l.expect("a copy of the commit", markerAt(1, 0, true, 11), Guard{}, segment.VoidMarkerDone)
		expectWatermarks(g, 4, 3)
		l.expect("the abort that fences", markerAt(1, 1, false, 14), Guard{Transaction: log.TxnGuard{EpochRaised: true}}, 0)
		l.expect("a marker of the old epoch", markerAt(1, 0, true, 11), Guard{}, segment.VoidMarkerDone)
		l.expect("a batch of the old epoch", transactionalBatch(1, 0, 3), Guard{}, segment.VoidFencedEpoch)
		expectWatermarks(g, 5, 5)
	})
}

// The log accepts any first sequence from a producer that it knows by a marker or not at all.
func TestBatchDoesNotOvertakeAnUnverifiedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := txnLeader{newTestGroup(t).leader().partition, t}
		l.expect("a marker", markerAt(2, 0, false, 5), Guard{}, 0)
		for producer := int64(1); producer <= 2; producer++ {
			l.expect("the first batch", transactionalBatch(producer, 0, 0), Guard{}, segment.VoidUnverified)
			l.expect("the second", transactionalBatch(producer, 0, 1), l.verified(10), segment.VoidNotLeader)
			l.expect("the first again", transactionalBatch(producer, 0, 0), l.verified(10), 0)
			l.expect("the second again", transactionalBatch(producer, 0, 1), Guard{}, 0)
		}
	})
}

func TestMarkersUseTheDiskReserve(t *testing.T) {
	disk := crashfs.New(1)
	testutil.Must(t, disk.MkdirAll("/topics"))
	space := diskspace.NewTracker(disk, "/", 1, 100<<20)
	p := &Replica{config: Config{Space: space}}
	for _, row := range []struct {
		name  string
		free  int64
		frame []byte
		fits  bool
	}{
		{"records in the reserve", 10 << 20, transactionalBatch(1, 0, 0), false},
		{"a marker in the reserve", 10 << 20, markerAt(1, 0, false, 1), true},
		{"a marker in the room of trims", diskspace.Floor, markerAt(1, 0, false, 1), false},
	} {
		disk.SetFree(row.free)
		space.Refresh()
		header, err := segment.DecodeHeader(row.frame)
		testutil.Must(t, err)
		if err := p.admit(newProposal(row.frame, header, Guard{})); errors.Is(err, vfs.ErrNoSpace) == row.fits {
			t.Errorf("%s, on the leader: %v", row.name, err)
		}
		if _, ok := p.admitEntries([]*raft.Log{{Type: raft.LogCommand, Data: row.frame}}, true); ok != row.fits {
			t.Errorf("%s, on a follower: admitted is %t", row.name, ok)
		}
	}
}
