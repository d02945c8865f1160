package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// TestFailedCheckpointSyncEndsTheBroker: raft's state machine writes the checkpoint, and its errors
// stop only one replica. But a disk that cannot sync affects all of them.
func TestFailedCheckpointSyncEndsTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.SteadyTimings)
		n := g.leader()
		n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "checkpoint", Repeat: true})
		ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
		defer cancel()
		for range 6 { // more than a segment: a roll makes a checkpoint due
			frame := segment.Build([]segment.Record{{Value: make([]byte, 300<<10)}}, segment.BuildOptions{})
			_, _ = testutil.Await(ctx, n.partition.Propose(ctx, frame, Guard{}))
		}
		testutil.Eventually(t, "the end of the process", func() bool { return n.fatalError() != nil })
		var fatal *log.FatalError
		if err := n.fatalError(); !errors.As(err, &fatal) {
			t.Errorf("ended with %v", err)
		}
	})
}

// TestLateRoleOfAStoppedInstance: a role change that reaches an instance while it stops must not
// outlast it, or the replica would act as leader without a running raft.
func TestLateRoleOfAStoppedInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		n := g.leader()
		n.stop()
		var late atomic.Bool
		stopping := make(chan struct{})
		n.onRoleChange = func(p *Replica) {
			select {
			case <-stopping:
			default:
				return
			}
			if late.CompareAndSwap(false, true) {
				p.setLeadership(Leadership{Leader: true, Ready: true, Term: 99})
			}
		}
		n.start()
		g.leader()
		p := n.partition
		p.setLeadership(Leadership{Leader: true, Term: 98})
		close(stopping)
		p.fail(errors.New("made up"))
		p.background.Wait()
		if l := p.Leadership(); l.Leader {
			t.Errorf("a replica without an instance has the role %+v", l)
		}
	})
}

// TestReadyOnlyInTheRoleThatWasSeen: raft may lose leadership between the read of its state and
// markReady.
func TestReadyOnlyInTheRoleThatWasSeen(t *testing.T) {
	p := &Replica{config: Config{OnRoleChange: func(*Replica) {}, Logger: slog.New(slog.DiscardHandler)}}
	p.leadership.Store(&Leadership{})
	p.setLeadership(Leadership{Leader: true, Term: 7})
	seen := p.leadership.Load()
	p.setLeadership(Leadership{})
	p.markReady(seen)
	if l := p.Leadership(); l != (Leadership{}) {
		t.Errorf("ready after the leadership was lost: %+v", l)
	}
	p.setLeadership(Leadership{Leader: true, Term: 7})
	p.markReady(p.leadership.Load())
	if l := p.Leadership(); l != (Leadership{Leader: true, Ready: true, Term: 7}) {
		t.Errorf("not ready though nothing had changed: %+v", l)
	}
}

// TestFailedReplicaDoesNotStartAgain: the state machine finds an entry that it does
// not know while the instance is being replaced for lack of space.
func TestFailedReplicaDoesNotStartAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		p := g.leader().partition
		p.replaceInstance(log.ErrNoSpace)
		p.fail(errors.New("made up"))
		p.background.Wait()
		if p.current() != nil {
			t.Error("a replica that is out of its group for good takes part again")
		}
	})
}

// TestFrameThatIsNotABatchIsRejected: StoreLogs would take it for a divergent history and stop the
// replica, on one broker after the other.
func TestFrameThatIsNotABatchIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		n := g.leader()
		good := testutil.Batch(-1, -1, -1, 1)
		for name, frame := range map[string][]byte{
			"a byte behind it":  append(testutil.Batch(-1, -1, -1, 1), 0),
			"cut short":         good[:len(good)-1],
			"an internal frame": segment.EncodeInternal(segment.KindNoop, 0, nil),
			"nothing":           nil,
		} {
			ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
			_, err := testutil.Await(ctx, n.partition.Propose(ctx, frame, Guard{}))
			if err == nil || errors.Is(err, ErrUnknownOutcome) {
				t.Errorf("%s: %v, want a definite error", name, err)
			}
			cancel()
		}
		if err := n.partition.Failed(); err != nil {
			t.Errorf("the replica is out of its group: %v", err)
		}
	})
}

// TestStuckDiskIsWaitedFor: if raft is shut down during an append, it never resolves the proposals
// that it was handed meanwhile, and their callers wait forever.
func TestStuckDiskIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		n := g.leader()
		n.stop()
		n.logs = &testutil.LogBuffer{}
		n.start()
		testutil.Eventually(t, "its turn to lead", func() bool {
			if in := n.partition.current(); in != nil {
				_ = in.transport.Campaign(t.Context())
			}
			return n.role().Ready
		})
		release := make(chan struct{})
		goOn := sync.OnceFunc(func() { close(release) })
		t.Cleanup(goOn)
		stall := n.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Repeat: true, Stall: release})
		p := n.partition
		var proposals []*Proposal
		for v := range uint64(20) {
			proposals = append(proposals, p.Propose(t.Context(), testutil.Batch(-1, -1, -1, v), Guard{}))
			if v == 0 {
				testutil.Eventually(t, "the stalled append", func() bool { return stall.Fired() > 0 })
			}
		}
		in := p.current()
		testutil.Eventually(t, "raft to have them", func() bool { return in.pending.Load() == int64(len(proposals)) })
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			n.stop()
		}()
		testutil.Eventually(t, "a word about the wait", func() bool { return n.logs.Has("waits_for_disk=true") })
		<-time.After(closeGrace / 10) // past the moment at which raft is shut down if it is not waited for
		for _, proposal := range proposals {
			select {
			case <-proposal.Done():
				// The leader may have resigned by now; see diskHangs.
				if _, err := proposal.Result(); !errors.Is(err, ErrUnknownOutcome) {
					t.Errorf("a proposal was answered %v though nobody knows what came of it", err)
				}
			default:
			}
		}
		stall.Remove()
		goOn()
		<-stopped
		for _, proposal := range proposals {
			<-proposal.Done()
		}
		if in.inflight.done() != nil {
			t.Error("a goroutine waits for an answer that never comes")
		}
	})
}

// TestCommittedAndNotYetAppliedIsNotTruncated: raft applies on its own goroutine, which may wait
// for the disk. Entries that a follower knows to be committed must not be truncated meanwhile.
func TestCommittedAndNotYetAppliedIsNotTruncated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.SteadyTimings)
		leader := g.leader()
		follower := g.nodes[int(leader.id)%3]
		release := make(chan struct{})
		goOn := sync.OnceFunc(func() { close(release) })
		t.Cleanup(goOn)
		stall := follower.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "checkpoint", Repeat: true, Stall: release})
		append300K := func() {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			frame := segment.Build([]segment.Record{{Value: make([]byte, 300<<10)}}, segment.BuildOptions{})
			_, err := testutil.Await(ctx, leader.partition.Propose(ctx, frame, Guard{}))
			testutil.Must(t, err)
		}
		for range 6 { // more than a segment: a roll makes a checkpoint due, written in the course of Apply
			append300K()
		}
		testutil.Eventually(t, "a checkpoint that waits", func() bool { return stall.Fired() > 0 })
		l, in := follower.partition.Log(), follower.partition.current()
		applied := l.Applied()
		append300K()
		testutil.Eventually(t, "a commit index above what is applied", func() bool { return in.raft.CommitIndex() > uint64(applied) })
		append300K() // the request after the one that brought the commit index
		testutil.Eventually(t, "the next request", func() bool { return l.LastIndex() == leader.partition.Log().LastIndex() })
		if err := l.TruncateSuffix(applied + 1); !errors.Is(err, log.ErrCommitted) {
			t.Errorf("cutting entry %d of %d committed ones: %v", applied+1, in.raft.CommitIndex(), err)
		}
		goOn()
		g.awaitInSync()
	})
}

// TestNewInstanceReadsNothingThatWasApplied: raft panics, and the process with it, when
// an entry that it wants to apply cannot be read. An instance that starts after a lack
// of space must not begin at a checkpoint far below what is applied.
func TestNewInstanceReadsNothingThatWasApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTimedTestGroup(t, testutil.SteadyTimings)
		n := g.leader()
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		p := n.partition
		var last *Proposal
		for v := range uint64(2000) { // more than the log keeps in memory
			last = p.Propose(ctx, testutil.Batch(-1, -1, -1, v), Guard{})
		}
		_, err := testutil.Await(ctx, last)
		testutil.Must(t, err)
		old, durable := p.current(), p.Log().Checkpoint().Index
		if applied := p.Log().Applied(); applied < durable+2000 {
			t.Fatalf("the checkpoint is at %d, %d is applied: this test shows nothing", durable, applied)
		}
		n.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Err: vfs.ErrNoSpace, Nth: 1})
		if _, err := testutil.Await(ctx, p.Propose(ctx, testutil.Batch(-1, -1, -1, 99), Guard{})); !errors.Is(err, ErrUnknownOutcome) {
			t.Fatalf("an append without space: %v", err)
		}
		testutil.Eventually(t, "the end of the instance", func() bool { return p.current() != old })
		n.fs.Inject(crashfs.Fault{Op: crashfs.OpRead, PathContains: "/topics/", Err: errors.New("input/output error"), Repeat: true})
		testutil.Eventually(t, "a new instance", func() bool { return p.current() != nil || p.Failed() != nil || n.fatalError() != nil })
		g.leader()
		g.awaitInSync()
		if p.Failed() != nil || n.fatalError() != nil {
			t.Errorf("out because of %v, ended by %v", p.Failed(), n.fatalError())
		}
	})
}

// TestCorruptionAtTheNextInstanceStopsTheReplica: a replica that can never restart must report
// that, not retry every second forever.
func TestCorruptionAtTheNextInstanceStopsTheReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		n := g.leader()
		p := n.partition
		p.config.Register = func(*raftgroup.Transport) error {
			return fmt.Errorf("read its log: %w", &log.CorruptionError{File: "00000000000000000000.log"})
		}
		p.replaceInstance(log.ErrNoSpace)
		p.background.Wait()
		var corrupt *log.CorruptionError
		if p.current() != nil || !errors.As(p.Failed(), &corrupt) {
			t.Errorf("takes part: %v, out because of %v, want the damage", p.current() != nil, p.Failed())
		}
		if n.fatalError() != nil {
			t.Errorf("one bad replica ended the broker: %v", n.fatalError())
		}
	})
}

// TestNewInstanceWaitsForTheOldOne: two instances on one log would each take entries
// for the other's.
func TestNewInstanceWaitsForTheOldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		n := g.leader()
		release := make(chan struct{})
		goOn := sync.OnceFunc(func() { close(release) })
		t.Cleanup(goOn)
		stall := n.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "/topics/", Repeat: true, Stall: release})
		p := n.partition
		p.Propose(t.Context(), testutil.Batch(-1, -1, -1, 1), Guard{})
		testutil.Eventually(t, "the stalled append", func() bool { return stall.Fired() > 0 })
		p.replaceInstance(log.ErrNoSpace)
		<-time.After(restartDelay + restartDelay/2) // when one that does not wait has begun
		if p.current() != nil || p.Failed() != nil {
			t.Errorf("a new instance was started beside one that is in an append (%v)", p.Failed())
		}
		stall.Remove()
		goOn()
		testutil.Eventually(t, "a new instance", func() bool { return p.current() != nil })
		g.leader()
		g.awaitInSync()
	})
}

// TestEntryThatDoesNotFitStopsTheReplica: it means a divergent history or our own bug, which a new
// instance would not fix.
func TestEntryThatDoesNotFitStopsTheReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		leader := g.leader()
		g.awaitInSync()
		p := g.nodes[int(leader.id)%3].partition
		in, end := p.current(), p.Log().LastIndex()
		if err := in.store.StoreLog(command(uint64(end)+2, uint64(leader.role().Term), p.Log().NextOffset(), 1)); !errors.Is(err, log.ErrMismatch) {
			t.Fatalf("an entry behind a gap: %v, want %v", err, log.ErrMismatch)
		}
		p.background.Wait()
		if p.current() != nil || !errors.Is(p.Failed(), log.ErrMismatch) {
			t.Errorf("takes part: %v, out because of %v", p.current() != nil, p.Failed())
		}
	})
}

// TestRaftNeverTrimsNorTakesSnapshots: the log is the content. Raft that trimmed it,
// or started from a snapshot of its own, would drop records.
func TestRaftNeverTrimsNorTakesSnapshots(t *testing.T) {
	c := raftConfig("1/0000000000000001", raftutil.PartitionTimings(raftutil.Timings{}), nil)
	for what, ok := range map[string]bool{
		"TrailingLogs":      c.TrailingLogs == math.MaxUint64,
		"SnapshotThreshold": c.SnapshotThreshold == math.MaxUint64,
		// each check reads the log's end
		"SnapshotInterval":         c.SnapshotInterval >= 24*time.Hour,
		"NoSnapshotRestoreOnStart": c.NoSnapshotRestoreOnStart,
		"BatchApplyCh":             c.BatchApplyCh,
		"ShutdownOnRemove":         !c.ShutdownOnRemove,
		"MaxAppendEntries":         c.MaxAppendEntries == maxAppendEntries,
		"PreVoteDisabled":          !c.PreVoteDisabled,
		"LeaderLeaseTimeout":       c.LeaderLeaseTimeout <= c.HeartbeatTimeout,
	} {
		if !ok {
			t.Errorf("%s is not what the adapters rely on", what)
		}
	}
	testutil.Must(t, raft.ValidateConfig(c))
}

// TestNewInstanceIsTriedAgain: a transient error does not take the replica out of its group, just
// as when the broker starts.
func TestNewInstanceIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		p := g.leader().partition
		register, tries := p.config.Register, 0
		p.config.Register = func(f *raftgroup.Transport) error {
			if tries++; tries == 1 {
				return syscall.EMFILE
			}
			return register(f)
		}
		p.replaceInstance(log.ErrNoSpace)
		p.background.Wait()
		if p.current() == nil || p.Failed() != nil || tries != 2 {
			t.Errorf("takes part: %v, after %d tries, out because of %v", p.current() != nil, tries, p.Failed())
		}
	})
}
