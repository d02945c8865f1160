package host_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// TestRetryAfterFailedSync: a sync fails, the broker ends itself, and its supervisor
// starts it again in the same boot. It finds the batch in the page cache, and responds to
// the producer's retry as a duplicate: an acknowledgement. A power cut must not take
// the record.
func TestRetryAfterFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		topic := c.Create("events", 1)
		n := c.Nodes[0]
		c.Produce(topic, 0, 1)
		n.FS.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: ".log"})
		ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
		defer cancel()
		_, err := testutil.Await(ctx, c.Leader(topic, 0).Propose(ctx, testutil.LongBatch(0, 2), replica.Guard{}))
		if err == nil {
			t.Fatal("acknowledged in spite of a failed sync")
		}
		n.Stop()
		n.Start()
		c.AwaitReady()
		result, err := testutil.Await(ctx, c.Leader(topic, 0).Propose(ctx, testutil.LongBatch(0, 2), replica.Guard{}))
		testutil.Must(t, err)
		n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		n.Stop()
		n.Start()
		c.AwaitReady()
		if found := testutil.Values(t, c.Leader(topic, 0).Log()); found[result.Base] != 2 {
			t.Errorf("offset %d was acknowledged (as a duplicate: %v), after a power cut there is %v", result.Base, result.Duplicate, found)
		}
	})
}
