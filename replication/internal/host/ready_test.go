package host_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/hosttest"
	"github.com/millrace/millrace/replication/internal/testutil"
)

// TestWaitingForLeadersIsSaid: a broker whose partitions have no majority is not ready, and
// says why now and then, as long as that is so.
func TestWaitingForLeadersIsSaid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		c.CreateOn("orders", 1, 2)
		c.CreateOn("audit", 1, 2)
		c.CreateOn("served", 1, 3)
		c.AwaitReady()
		first, second := c.Nodes[0], c.Nodes[1]
		first.Stop()
		second.Stop()
		first.Start()
		ready := make(chan error, 1)
		go func() { ready <- first.Host.WaitReady(t.Context()) }()
		const line = `msg="waiting: partitions of this broker without a leader: 2, the first is audit/0: start the other brokers; to see all: millrace cluster partitions --offline"`
		time.Sleep(time.Minute)
		said := first.Logs.Count(line)
		if said < 10 || said > 12 || first.Logs.Count("waiting: ") != said {
			t.Errorf("it is said %d times in a minute, want once in 5 s", said)
		}
		second.Start()
		testutil.Must(t, <-ready)
		said = first.Logs.Count("waiting: ")
		time.Sleep(time.Minute)
		if again := first.Logs.Count("waiting: "); again != said {
			t.Errorf("it is said %d times more after the broker was ready", again-said)
		}
	})
}
