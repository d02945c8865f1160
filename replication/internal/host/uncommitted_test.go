package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/membership"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// TestNoChangeBeforeTheFirstCommit (M5): a leader changes no members before an entry of its own
// term is committed, or its change and one of its predecessor might both find a majority.
func TestNoChangeBeforeTheFirstCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 3, testutil.LongTimings)
		topic := c.createOn("orders", 1, 2)
		c.produceMany(topic, 0, 5)
		c.ledHere(topic, 1)
		c.equal(topic, 0, 5, 1, 2)
		p := partitionOn(t, c.nodes[1], topic)
		before := p.Log().ConfigurationIndex()
		c.nodes[0].fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "/topics/", Do: func() { time.Sleep(time.Second) }})
		p.StartElection(func() {})
		testutil.Eventually(t, "the election", func() bool { return p.Leadership().Leader })
		c.reassign(topic, 1, 2, 3)
		time.Sleep(2 * membership.StepInterval) // virtual
		members, committed := p.Membership()
		if !committed {
			t.Fatal("the new leader does not know that the configuration is committed")
		}
		err := members.AddNonvoter(transport.ServerID(9, 9))
		if p.Leadership().Ready {
			t.Fatal("the leader is ready without its follower")
		}
		if err == nil || p.Log().ConfigurationIndex() != before {
			t.Errorf("the members were changed (%v)", err)
		}
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 5, 1, 2, 3)
	})
}
