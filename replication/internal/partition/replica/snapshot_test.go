package replica

import (
	"bytes"
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// newShortRetentionGroup returns a group whose trims wait only briefly for a member.
func newShortRetentionGroup(t *testing.T) *testGroup {
	return newShortRetentionGroupWith(t, testutil.QuickTimings)
}

func newShortRetentionGroupWith(t *testing.T, timings raftutil.Timings) *testGroup {
	g := newTestGroupWith(t, 4<<10, timings)
	g.retentionWait = 50 * time.Millisecond
	for _, n := range g.nodes {
		n.stop()
		n.start()
	}
	return g
}

// fill proposes records to the current leader until count are acknowledged.
func (g *testGroup) fill(count int) {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), testutil.Timeout)
	defer cancel()
	for acked := 0; acked < count; {
		p := g.leader().partition
		var proposals []*Proposal
		for v := range min(count-acked, 50) {
			proposals = append(proposals, p.Propose(ctx, testutil.Batch(-1, -1, -1, uint64(acked+v)), Guard{}))
		}
		for _, proposal := range proposals {
			if _, err := testutil.Await(ctx, proposal); err == nil {
				acked++
			} else if ctx.Err() != nil {
				g.t.Fatal(err)
			}
		}
	}
}

// trimPast writes and trims until the running replicas have no entry left that a
// replica which ends with last can go on with.
func (g *testGroup) trimPast(last segment.Index, keep segment.Offset) {
	g.t.Helper()
	g.fill(300)
	policy := policies.Topic{Delete: true, Retention: log.Retention{Age: -1, Bytes: int64(keep) * 100}}
	testutil.Eventually(g.t, "the log to be trimmed", func() bool {
		n := g.ready()
		if n == nil {
			return false
		}
		n.partition.ApplyRetention(policy, time.Now().Add(time.Hour), 0)
		g.reclaim()
		for _, p := range g.running() {
			if p.Log().FirstIndex() <= last+1 {
				return false
			}
		}
		return true
	})
}

// equal waits until all replicas run and are in step, and checks that they hold the
// same bytes from the last of their first entries on, and the leader's records.
func (g *testGroup) equal() {
	g.t.Helper()
	g.agree()
	leader := g.leader().partition
	want := testutil.Values(g.t, leader.Log())
	for _, n := range g.nodes {
		n.mu.Lock()
		p := n.partition
		n.mu.Unlock()
		if got := testutil.Values(g.t, p.Log()); !mapsEqual(got, want) {
			g.t.Errorf("node %d holds %d records, the leader %d", n.id, len(got), len(want))
		}
		first := max(p.Log().FirstIndex(), leader.Log().FirstIndex())
		for i := first; i <= min(p.Log().LastIndex(), leader.Log().LastIndex()); i++ {
			ours, _, err := p.Log().ReadEntries(i, 1, 1<<20)
			testutil.Must(g.t, err)
			theirs, _, err := leader.Log().ReadEntries(i, 1, 1<<20)
			testutil.Must(g.t, err)
			if !bytes.Equal(ours, theirs) {
				g.t.Fatalf("node %d: entry %d differs from the leader's", n.id, i)
			}
		}
	}
}

func mapsEqual(a, b map[segment.Offset]uint64) bool {
	if len(a) != len(b) {
		return false
	}
	for k, v := range a {
		if w, ok := b[k]; !ok || v != w {
			return false
		}
	}
	return true
}

// TestFollowerBelowTheLogComesBack (M1, M2): a follower is down while the log is trimmed past its
// end, or past all sealed segments. It gets a snapshot, catches up to an equal log, and serves
// everything from the log start when it leads.
func TestFollowerBelowTheLogComesBack(t *testing.T) {
	for name, keep := range map[string]segment.Offset{"sealed segments are left": 60, "none is left": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newShortRetentionGroup(t)
				g.fill(60)
				g.awaitInSync()
				away := g.nodes[int(g.leader().id)%3]
				last := away.partition.Log().LastIndex()
				old := away.partition.Log()
				away.stop()
				g.trimPast(last, keep)
				away.start()
				g.equal()
				if away.partition.Log().FirstIndex() <= last+1 {
					t.Fatalf("it begins with entry %d and ended with %d: it was not seeded", away.partition.Log().FirstIndex(), last)
				}
				if old == away.partition.Log() || away.fatalError() != nil || away.partition.Failed() != nil {
					t.Errorf("died of %v, out because of %v", away.fatalError(), away.partition.Failed())
				}
				testutil.Eventually(t, "it to lead", func() bool {
					if n := g.ready(); n != nil && n != away {
						_ = n.partition.Transfer(t.Context(), away.id, n.mux.Up)
					}
					return away.role().Ready
				})
				g.fill(10)
				g.equal()
			})
		})
	}
}

// TestRepeatedSnapshotTransfers (M2): twenty times a follower falls below the log, comes back
// and loses its power at a random call that changes its disk, while it copies, switches
// or starts again; and once more from what that left.
func TestRepeatedSnapshotTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newShortRetentionGroup(t)
		g.fill(30)
		g.awaitInSync()
		away := g.nodes[int(g.leader().id)%3]
		random := rand.New(rand.NewPCG(7, 8))
		crashes, switches, rounds := 0, 0, 0
		for ; rounds < 20 || crashes < 10 && rounds < 100; rounds++ { // not every fault is reached
			last := away.partition.Log().LastIndex()
			away.stop()
			g.trimPast(last, segment.Offset(random.IntN(100)))
			for crashed := true; crashed; {
				before := false
				fault := crashfs.Fault{Op: crashfs.OpChange, Nth: 1 + random.IntN(120), Do: func() { away.fs.Crash(crashfs.CrashOptions{}) }}
				if random.IntN(2) == 0 {
					fault.Do, fault.After = nil, fault.Do
				}
				away.start()
				armed := away.fs.Inject(fault)
				testutil.Eventually(t, "the crash, or the replica to be in step", func() bool {
					n := g.ready()
					before = armed.Fired() > 0
					return before || n != nil && away.partition.Log().LastIndex() >= n.partition.Log().FirstIndex() &&
						away.partition.Log().HighWatermark() == n.partition.Log().HighWatermark()
				})
				armed.Remove()
				if crashed = before || armed.Fired() > 0; crashed {
					crashes++
					away.stop()
					away.fs.Crash(crashfs.CrashOptions{})
				}
			}
			if away.partition.Log().FirstIndex() > last+1 {
				switches++
			}
			g.equal()
		}
		t.Logf("%d crashes, %d switches", crashes, switches)
		if crashes < 10 || switches < rounds {
			t.Errorf("%d crashes, %d switches", crashes, switches)
		}
	})
}

// TestUnneededSnapshotIsNotCopied: a replica that holds S, or a committed entry after it, copies
// and truncates nothing. A request of an earlier term is rejected.
func TestUnneededSnapshotIsNotCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newShortRetentionGroup(t)
		g.fill(200)
		g.awaitInSync()
		leader := g.leader()
		follower := g.nodes[int(leader.id)%3]
		index, term, found := leader.partition.Log().SeedEnd()
		if !found {
			t.Fatal("nothing is sealed")
		}
		before := follower.partition.Log()
		last := before.LastIndex()
		for _, r := range []raftgroup.SeedRequest{
			{Node: leader.id, Term: leader.role().Term, Index: index, IndexTerm: term},
			{Node: leader.id, Term: leader.role().Term, Index: last, IndexTerm: before.LastTerm()},
			{Node: leader.id, Term: leader.role().Term, Index: 1, IndexTerm: term + 7}, // committed here, whatever it says
		} {
			if err := follower.partition.receiveSnapshot(t.Context(), r); err != nil {
				t.Errorf("%+v: %v", r, err)
			}
		}
		if follower.partition.Log() != before || before.LastIndex() < last {
			t.Error("the log was replaced")
		}
	})
}

// TestDivergentTailIsReplaced (M3): an old leader returns with a tail that no other replica has and
// that is longer than the log was when it left. The others have trimmed what it shares with them.
func TestDivergentTailIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newShortRetentionGroupWith(t, testutil.SteadyTimings) // so long a lease that the tail gets long enough
		g.fill(20)
		g.awaitInSync()
		old := g.leader()
		shared := old.partition.Log().LastIndex()
		for _, n := range g.nodes {
			if n != old {
				g.network.Cut(transporttest.Host(old.address), transporttest.Host(n.address))
				g.network.Cut(transporttest.Host(n.address), transporttest.Host(old.address))
			}
		}
		var lost []*Proposal
		for v := range uint64(600) { // more than the others will have
			lost = append(lost, old.partition.Propose(t.Context(), testutil.Batch(-1, -1, -1, 1<<40+v), Guard{}))
		}
		testutil.Eventually(t, "the tail", func() bool { return old.partition.Log().LastIndex() > shared+500 || !old.role().Leader })
		testutil.Eventually(t, "another leader", func() bool { n := g.ready(); return n != nil && n != old && !old.role().Leader })
		tail := old.partition.Log().LastIndex()
		old.stop()
		g.trimPast(shared, 20)
		if first := g.leader().partition.Log().FirstIndex(); tail <= first {
			t.Fatalf("the tail ends with %d, the log begins with %d: this test shows nothing", tail, first)
		}
		g.network.RestoreAll()
		old.start()
		g.equal()
		for _, n := range g.nodes {
			for offset, v := range testutil.Values(t, n.partition.Log()) {
				if v >= 1<<40 {
					t.Fatalf("node %d: offset %d holds what was never committed", n.id, offset)
				}
			}
		}
		for _, proposal := range lost {
			select {
			case <-proposal.Done():
				if result, err := proposal.Result(); err == nil {
					t.Fatalf("what is gone was acknowledged at %d", result.Base)
				}
			default:
			}
		}
	})
}

// TestSnapshotIsCheckedAgainAfterTheCopy: while it was copied another leader may have brought
// the log up to S and further, or a later one may lead: then the log stays, with what it
// acknowledged, and raft goes on with it.
func TestSnapshotIsCheckedAgainAfterTheCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newShortRetentionGroup(t)
		g.fill(200)
		g.awaitInSync()
		leader := g.leader()
		n := g.nodes[int(leader.id)%3]
		source, err := leader.partition.Log().OpenSeed(0)
		testutil.Must(t, err)
		seed := source.Seed()
		for name, change := range map[string]func(*raftgroup.SeedRequest){
			"it holds S": func(*raftgroup.SeedRequest) {},
			"a later leader": func(r *raftgroup.SeedRequest) {
				r.Term, r.Index = r.Term-1, n.partition.Log().LastIndex()+1000 // which it does not hold
			},
		} {
			p, before := n.partition, n.partition.Log()
			staging, err := log.OpenStaging(p.Options(), *seed)
			testutil.Must(t, err)
			for file, at, lacks, more := staging.Next(); more; file, at, lacks, more = staging.Next() {
				b := make([]byte, lacks)
				if _, err := source.ReadAt(file, b, at); err != nil {
					t.Fatal(err)
				}
				testutil.Must(t, staging.Write(b))
			}
			r := raftgroup.SeedRequest{Node: leader.id, Term: leader.role().Term, Index: seed.Index, IndexTerm: seed.Term}
			change(&r)
			last, old := before.LastIndex(), p.current()
			switched, err := p.installSnapshot(&snapshotJob{request: r}, staging)
			if switched || err != nil || p.Log() != before || before.LastIndex() < last {
				t.Errorf("%s: switched %v, %v, the log ends with %d, not %d", name, switched, err, p.Log().LastIndex(), last)
			}
			if in := p.current(); in == nil || in == old {
				t.Errorf("%s: no new instance", name)
			}
			g.fill(10)
			g.equal()
		}
	})
}
