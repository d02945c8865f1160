package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// TestFollowerAfterFailedSync: a follower whose sync failed is started again, and
// makes a majority with the leader for an entry that it has in its page cache. After
// a power cut of all three the entry must be on its disk: the leader's may be the one
// that does not come back.
func TestFollowerAfterFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGroup(t)
		l := g.leader()
		failing, away := g.nodes[int(l.id)%3], g.nodes[(int(l.id)+1)%3]
		ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
		defer cancel()
		_, err := testutil.Await(ctx, l.partition.Propose(ctx, testutil.LongBatch(0, 1), Guard{}))
		testutil.Must(t, err)
		g.awaitInSync()
		away.stop()
		failing.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: ".log"})
		l.partition.Propose(ctx, testutil.LongBatch(1, 2), Guard{})
		testutil.Eventually(t, "the end of the follower's process", func() bool { return failing.fatalError() != nil })
		failing.stop()
		failing.start()
		var result Result
		testutil.Eventually(t, "an acknowledgement", func() bool {
			n := g.ready()
			if n == nil {
				return false
			}
			once, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			result, err = testutil.Await(once, n.partition.Propose(once, testutil.LongBatch(1, 2), Guard{}))
			return err == nil
		})
		for _, n := range g.nodes {
			n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
			n.stop()
		}
		failing.start()
		away.start()
		if found := testutil.Values(t, g.leader().partition.Log()); found[result.Base] != 2 {
			t.Errorf("offset %d was acknowledged, after a power cut there is %v", result.Base, found)
		}
	})
}
