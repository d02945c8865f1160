package host

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestRetryAfterFailedSync: a sync fails, the broker ends itself, and its supervisor
// starts it again in the same boot. It finds the batch in the page cache, and answers
// the producer's retry as a duplicate: an acknowledgement. A power cut must not take
// the record.
func TestRetryAfterFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		topic := c.create("events", 1)
		n := c.nodes[0]
		c.produce(topic, 0, 1)
		n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: ".log"})
		ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
		defer cancel()
		_, err := testutil.Await(ctx, c.leader(topic, 0).Propose(ctx, testutil.LongBatch(0, 2), replica.Guard{}))
		if err == nil {
			t.Fatal("acknowledged in spite of a failed sync")
		}
		n.stop()
		n.start()
		c.ready()
		result, err := testutil.Await(ctx, c.leader(topic, 0).Propose(ctx, testutil.LongBatch(0, 2), replica.Guard{}))
		testutil.Must(t, err)
		n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		n.stop()
		n.start()
		c.ready()
		if found := testutil.Values(t, c.leader(topic, 0).Log()); found[result.Base] != 2 {
			t.Errorf("offset %d was acknowledged (as a duplicate: %v), after a power cut there is %v", result.Base, result.Duplicate, found)
		}
	})
}
