package replica

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// running returns the replicas that run.
func (g *testGroup) running() []*Replica {
	var all []*Replica
	for _, n := range g.nodes {
		n.mu.Lock()
		if n.partition != nil {
			all = append(all, n.partition)
		}
		n.mu.Unlock()
	}
	return all
}

// reclaim frees what was trimmed on all replicas, and checks what must be true then.
func (g *testGroup) reclaim() {
	g.t.Helper()
	for _, p := range g.running() {
		if err := p.Log().Reclaim(); err != nil && !errors.Is(err, crashfs.ErrCrashed) {
			g.t.Error(err)
		}
		if first := p.Log().FirstIndex(); first > 1 && first > p.Log().Checkpoint().Index {
			g.t.Errorf("first index %d, checkpoint %d", first, p.Log().Checkpoint().Index)
		}
		if _, err := p.Log().Info(p.Log().FirstIndex() - 1); err != nil {
			g.t.Errorf("entry before the first: %v", err)
		}
	}
}

// trimAll trims the log to the high watermark less some records, if there is a leader
// who can.
func (w *workload) trimAll(keep segment.Offset) {
	if p, start := w.remember(keep); p != nil {
		w.trim(p, start)
	}
}

// remember saves for the check what a trim will remove. It returns the leader, or nil, and the new
// start.
func (w *workload) remember(keep segment.Offset) (p *Replica, start segment.Offset) {
	t := w.group.t
	t.Helper()
	n := w.group.ready()
	if n == nil {
		return nil, 0
	}
	n.mu.Lock()
	p = n.partition
	n.mu.Unlock()
	if p == nil {
		return nil, 0
	}
	if w.trimmed == nil {
		w.trimmed = map[segment.Offset]uint64{}
	}
	start = max(0, p.Log().HighWatermark()-keep)
	for offset, v := range testutil.Values(t, p.Log()) {
		if offset < start {
			w.trimmed[offset] = v
		}
	}
	return p, start
}

// trim trims what was remembered, if that is possible within a second.
func (w *workload) trim(p *Replica, start segment.Offset) {
	ctx, cancel := context.WithTimeout(w.group.t.Context(), time.Second)
	defer cancel()
	if _, err := p.Trim(ctx, start); err != nil {
		w.group.t.Logf("trim to %d: %v", start, err)
	}
}

// agree checks that all replicas have the same log start, and returns it.
func (g *testGroup) agree() segment.Offset {
	g.t.Helper()
	g.awaitInSync()
	first := g.running()[0].Log()
	for _, p := range g.running() {
		if p.Log().StartOffset() != first.StartOffset() {
			g.t.Errorf("log starts %d and %d", p.Log().StartOffset(), first.StartOffset())
		}
	}
	return first.StartOffset()
}

// TestTrimsUnderLoad: trims, elections and power cuts while producers write: nothing
// that was not trimmed is lost, and the replicas agree, also after all have restarted.
func TestTrimsUnderLoad(t *testing.T) {
	g := newTestGroupOf(t, 4<<10)
	g.leader()
	w := startWorkload(g, 3, 2)
	random := rand.New(rand.NewPCG(5, 6))
	for round := range 12 {
		w.progress(60)
		w.trimAll(segment.Offset(random.IntN(100)))
		switch round % 4 {
		case 1:
			if in := g.nodes[random.IntN(3)].partition.current(); in != nil {
				_ = in.transport.Campaign(t.Context())
			}
		case 3:
			n := g.nodes[random.IntN(3)]
			n.powerCut()
			w.progress(20)
			w.trimAll(10)
			n.start()
		}
		g.reclaim()
	}
	w.finish()
	start := g.agree()
	if n := g.leader(); start == 0 || n.partition.Log().FirstIndex() == 1 {
		t.Errorf("log start %d, first index %d: the test proved nothing", start, n.partition.Log().FirstIndex())
	}
	for _, n := range g.nodes {
		n.stop()
	}
	for _, n := range g.nodes {
		n.start()
	}
	g.leader()
	if again := g.agree(); again != start {
		t.Errorf("log start %d after the restart, was %d", again, start)
	}
	for _, n := range g.nodes {
		end := n.partition.Log().HighWatermark()
		w.check(t, n, testutil.Values(t, n.partition.Log()), end)
	}
}

// TestTrimPowerCutOfAll cuts the power of all nodes at some change of each disk while
// they trim: they come back, agree, and a trim goes on where it was.
func TestTrimPowerCutOfAll(t *testing.T) {
	g := newTestGroupOf(t, 4<<10)
	w := startWorkload(g, 2, 1)
	for _, nth := range []int{1, 2, 3, 4, 6, 9, 13} {
		g.leader()
		w.progress(100)
		p, start := w.remember(0)
		var faults []*crashfs.Injected
		for _, n := range g.nodes {
			faults = append(faults, n.fs.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: "manifest", Nth: nth,
				Do: func() { n.fs.Crash(crashfs.CrashOptions{}) }}))
		}
		if p != nil {
			w.trim(p, start)
		}
		for _, p := range g.running() {
			_ = p.Log().Reclaim()
		}
		for i, n := range g.nodes {
			faults[i].Remove()
			n.fs.Crash(crashfs.CrashOptions{})
		}
		for _, n := range g.nodes {
			n.stop()
		}
		for _, n := range g.nodes {
			n.start()
		}
	}
	g.leader()
	w.progress(50)
	w.trimAll(0)
	w.finish()
	if start := g.agree(); start == 0 {
		t.Error("nothing was trimmed: the test proved nothing")
	}
	g.reclaim()
}

// TestTrimWaitsForMembers: records go at once, their files only when every member of
// the group has acknowledged them to this leader; then a later check lets them go.
func TestTrimWaitsForMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroupWith(t, 4<<10, testutil.SteadyTimings)
		leader := g.leader()
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		produce := func(p *Replica) {
			t.Helper()
			for v := range uint64(100) {
				if _, err := testutil.Await(ctx, p.Propose(ctx, testutil.Batch(-1, -1, -1, v), Guard{})); err != nil {
					t.Fatal(err)
				}
			}
		}
		p := leader.partition
		produce(p)
		away := g.nodes[int(leader.id)%3]
		g.awaitInSync()
		held := segment.Index(0)
		testutil.Eventually(t, "every member to be known", func() bool {
			held, _ = p.acknowledged(p.Leadership().Term)
			return held >= 100
		})
		away.stop()
		produce(p)
		if through, slowest := p.acknowledged(p.Leadership().Term); through > held+2 || slowest != g.replicaID(away) {
			t.Errorf("acknowledged through %d by %s, all held %d", through, slowest, held)
		}
		if through, _ := p.acknowledged(p.Leadership().Term - 1); through != 0 {
			t.Errorf("acknowledged through %d in a term that is over", through)
		}
		start, err := p.Trim(ctx, 200)
		if err != nil || start != 200 {
			t.Fatalf("log start %d, %v", start, err)
		}
		g.reclaim()
		if first := p.Log().FirstIndex(); first == 1 || first > held+3 {
			t.Errorf("first index %d, all members held %d", first, held)
		}
		policy := policies.Topic{Delete: true, Retention: log.Retention{Age: 0, Bytes: -1}}
		produce(p)
		for _, want := range []bool{false, true} {
			member, waiting := p.ApplyRetention(policy, time.Now().Add(time.Hour), 0)
			if waiting != want || member != g.replicaID(away) {
				t.Errorf("retention waits: %v, for %s", waiting, member)
			}
		}
		testutil.Eventually(t, "the records to expire", func() bool { return p.Log().StartOffset() >= 300 })
		g.reclaim()
		if first := p.Log().FirstIndex(); first > held+3 {
			t.Errorf("entries went that a member has not acknowledged: first index %d, all members held %d", first, held)
		}
		away.start()
		testutil.Eventually(t, "what all members hold now to go", func() bool {
			n := g.ready()
			if n == nil {
				return false
			}
			n.partition.ApplyRetention(policy, time.Now().Add(time.Hour), 0)
			g.reclaim()
			for _, p := range g.running() {
				if p.Log().StartOffset() < 300 || p.Log().FirstIndex() < 300 {
					return false
				}
			}
			return true
		})
	})
}

// TestTrimOfAnEarlierTerm is rejected at append.
func TestTrimOfAnEarlierTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		p := g.leader().partition
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		if _, err := testutil.Await(ctx, p.Propose(ctx, testutil.Batch(-1, -1, -1, 1), Guard{})); err != nil {
			t.Fatal(err)
		}
		var void *VoidError
		_, err := testutil.Await(ctx, p.proposeTrim(ctx, p.Leadership().Term-1, segment.Trim{Start: 1, Through: 1}))
		if !errors.As(err, &void) || void.Void.Code != segment.VoidStaleTerm || p.Log().StartOffset() != 0 {
			t.Errorf("%v, log start %d", err, p.Log().StartOffset())
		}
		for _, n := range g.nodes {
			if !n.role().Leader {
				if _, err := n.partition.Trim(ctx, 1); !errors.Is(err, ErrNotLeader) {
					t.Errorf("a follower trims: %v", err)
				}
			}
		}
	})
}
