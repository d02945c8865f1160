package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/testutil"
)

// TestStartThatIsNotRegisteredDoesNotRise: an old copy of a disk may get past the first question,
// by a peer that knows too little, and then wait for hours. It must stay below the true disk.
func TestStartThatIsNotRegisteredDoesNotRise(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.LongTimings)
		for _, n := range c.nodes {
			n.stop()
		}
		c.nodes[0].start()
		alone := c.nodes[0].host.node
		testutil.Must(t, alone.UseStart())
		before := alone.Starts()
		<-time.After(time.Hour + time.Second) // virtual
		if now := alone.Starts(); now != before {
			t.Errorf("the counter rose from %d to %d", before, now)
		}
	})
}
