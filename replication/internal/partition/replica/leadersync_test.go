package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

func TestLeaderSyncsWhileItsFollowersDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const syncTime = 100 * time.Millisecond
		g := newTestGroup(t)
		l := g.leader()
		g.awaitInSync()
		for _, n := range g.nodes {
			n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: "0.log", Repeat: true, Do: func() { <-time.After(syncTime) }})
		}
		began := time.Now()
		_, err := testutil.Await(t.Context(), l.partition.Propose(t.Context(), testutil.LongBatch(0, 1), Guard{}))
		if took := time.Since(began); err != nil || took < syncTime || took >= 2*syncTime {
			t.Errorf("acknowledged after %v of virtual time: %v", took, err)
		}
	})
}

// One follower has synced an entry, and the leader has only written it. That is no majority.
func TestNothingCommitsBeforeTheLeadersSync(t *testing.T) {
	for name, failure := range map[string]error{"it ends": nil, "it fails": crashfs.ErrInjected} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newTestGroup(t)
				l := g.leader()
				g.awaitInSync()
				follower, away := g.nodes[int(l.id)%3], g.nodes[(int(l.id)+1)%3]
				away.stop()
				disk := make(chan struct{})
				l.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: "0.log", Stall: disk, Err: failure})
				proposal := l.partition.Propose(t.Context(), testutil.LongBatch(0, 1), Guard{})
				<-time.After(100 * time.Millisecond)
				log := follower.partition.Log()
				if log.NextOffset() == 0 || log.HighWatermark() > 0 || proposal.isDone() {
					t.Errorf("the follower has %d records, %d committed; the proposal is done: %t", log.NextOffset(), log.HighWatermark(), proposal.isDone())
				}
				close(disk)
				if _, err := testutil.Await(t.Context(), proposal); (err == nil) != (failure == nil) {
					t.Errorf("the proposal ends with %v", err)
				}
				synctest.Wait()
				if (l.fatalError() == nil) != (failure == nil) {
					t.Errorf("the broker stops with %v", l.fatalError())
				}
			})
		})
	}
}

// The former leader must not tell its successor that it has an entry that it is still syncing.
func TestFormerLeaderRespondsAfterItsSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		l := g.leader()
		g.awaitInSync()
		disk := make(chan struct{})
		l.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathEnds: "0.log", Stall: disk})
		l.partition.Propose(t.Context(), testutil.LongBatch(0, 1), Guard{})
		testutil.Eventually(t, "another leader", func() bool { return g.ready() != nil && g.ready() != l })
		<-time.After(time.Minute)
		if n := l.partition.Log().HighWatermark(); n > 0 {
			t.Errorf("it has applied %d records", n)
		}
		close(disk)
		testutil.Eventually(t, "the record", func() bool { return l.partition.Log().HighWatermark() > 0 })
	})
}
