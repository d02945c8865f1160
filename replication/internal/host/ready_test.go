package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/testutil"
)

// TestWaitingForLeadersIsSaid: a broker whose partitions have no majority is not ready, and
// says why now and then, as long as that is so.
func TestWaitingForLeadersIsSaid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		c.createOn("orders", 1, 2)
		c.createOn("audit", 1, 2)
		c.createOn("served", 1, 3)
		c.ready()
		first, second := c.nodes[0], c.nodes[1]
		first.stop()
		second.stop()
		first.start()
		ready := make(chan error, 1)
		go func() { ready <- first.host.WaitReady(t.Context()) }()
		const line = `msg="waiting: partitions of this broker without a leader: 2, the first is audit/0: start the other brokers; to see all: millrace cluster partitions --offline"`
		time.Sleep(time.Minute)
		said := first.logs.Count(line)
		if said < 10 || said > 12 || first.logs.Count("waiting: ") != said {
			t.Errorf("it is said %d times in a minute, want once in 5 s", said)
		}
		second.start()
		testutil.Must(t, <-ready)
		said = first.logs.Count("waiting: ")
		time.Sleep(time.Minute)
		if again := first.logs.Count("waiting: "); again != said {
			t.Errorf("it is said %d times more after the broker was ready", again-said)
		}
	})
}
