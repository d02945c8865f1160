package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
)

// TestTrimWaitsForAMemberThatIsUnknown: a member that has acknowledged nothing in the
// leader's term holds every file back, wherever it stands in the configuration: raft
// knows what it held in an earlier term, this leader does not.
func TestTrimWaitsForAMemberThatIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, silent := range []int{1, 2} { // never first: the others come before it, with all they hold
			g := newTestGroupOf(t, 4<<10)
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			for v := range uint64(100) {
				g.write(ctx, v)
			}
			g.awaitInSync()
			away := g.nodes[silent]
			away.stop()
			testutil.Eventually(t, "a trim by a leader that never heard of the silent member", func() bool {
				leader := g.ready()
				if leader == nil {
					return false
				}
				p, term := leader.partition, leader.role().Term
				facade := p.current().transport
				matches := facade.Matches(term)
				if _, heard := matches[g.replicaID(away)]; heard {
					for _, n := range g.nodes {
						if n != away && n != leader {
							_ = n.partition.current().transport.Campaign(ctx)
						}
					}
					return false
				}
				through, slowest := p.acknowledged(term)
				if len(matches) == 0 || len(facade.Matches(term)) == 0 {
					return false // the other follower has not spoken yet, or the term is over
				}
				if through != 0 || slowest != g.replicaID(away) {
					t.Errorf("acknowledged through %d, slowest %s", through, slowest)
				}
				start, err := p.Trim(ctx, 100)
				return err == nil && start == 100
			})
			g.reclaim()
			for _, p := range g.running() {
				if first := p.Log().FirstIndex(); first != 1 {
					t.Errorf("entries up to %d went, which member %s may need", first-1, g.replicaID(away))
				}
			}
			away.start()
			g.agree()
			g.stop()
		}
	})
}

// write appends a value through the current leader. It retries after an unknown outcome, so the
// value may be appended twice.
func (g *testGroup) write(ctx context.Context, v uint64) {
	g.t.Helper()
	testutil.Eventually(g.t, "a record to be appended", func() bool {
		leader := g.ready()
		if leader == nil {
			return false
		}
		_, err := testutil.Await(ctx, leader.partition.Propose(ctx, testutil.Batch(-1, -1, -1, v), Guard{}))
		return err == nil
	})
}

// TestTrimByALeaderThatIsNotReady is rejected: its high watermark and log start may be those of a
// much earlier leader.
func TestTrimByALeaderThatIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		g.write(ctx, 1)
		var p *Replica
		testutil.Eventually(t, "the record to be acknowledged by all", func() bool {
			leader := g.ready()
			if leader == nil {
				return false
			}
			p = leader.partition
			through, _ := p.acknowledged(p.Leadership().Term)
			info, err := p.Log().Info(through)
			return err == nil && info.Next > 0
		})
		p.leadership.Store(&Leadership{Leader: true, Term: p.Leadership().Term})
		for _, start := range []segment.Offset{0, 1} { // also where there is nothing to do
			if _, err := p.Trim(ctx, start); !errors.Is(err, ErrNotLeader) {
				t.Errorf("trim to %d: %v", start, err)
			}
		}
		p.ApplyRetention(policies.Topic{Delete: true, Retention: log.Retention{Age: 0, Bytes: -1}}, time.Now().Add(time.Hour), 0)
		if p.retention.lastTrim.Load() != nil || p.Log().StartOffset() != 0 {
			t.Error("a trim was proposed")
		}
	})
}
