package host

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/manager"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// grown is a cluster that began with one broker, and a copy of that one's disk from then.
func grown(t *testing.T) (c *hosts, topic *metadata.Topic, copied *crashfs.FS) {
	c = newHosts(t, 1)
	topic = c.createOn("orders", 1)
	c.produceMany(topic, 0, 5)
	first := c.nodes[0]
	first.stop()
	copied = crashfs.New(99)
	copyDisk(t, copied, first.fs, "/data")
	first.start()
	c.ready()
	c.join()
	c.join()
	c.reassign(topic, 1, 2, 3)
	c.settledOn(topic, 1, 2, 3)
	c.produceMany(topic, 5, 10)
	first.stop()
	c.produceMany(topic, 10, 15)
	return c, topic, copied
}

// TestCopyFromBeforeTheClusterGrew (D14): a broker that was alone once comes back with a copy of
// its disk from that time. On it, it is the only voter of all groups, and has met nobody. It asks
// the brokers of its list before it speaks, and learns that it is another disk.
func TestCopyFromBeforeTheClusterGrew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, copied := grown(t)
		first := c.nodes[0]
		first.fs = copied
		first.start()
		before := first.host.Incarnation()
		for range 1000 {
			if p, runs := first.host.Partition(topic.ID, 0); runs && p.Leadership().Leader && first.host.Incarnation() == before {
				t.Fatal("a replica leads on an old copy of the disk")
			}
			time.Sleep(time.Millisecond)
		}
		c.ready()
		c.produceMany(topic, 15, 20)
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 20, 1, 2, 3)
	})
}

// TestCopyThatCanAskNobody: the same without a list. It hears of the others when they connect,
// and stops; the next start joins them.
func TestCopyThatCanAskNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, copied := grown(t)
		first := c.nodes[0]
		first.fs = copied
		alone := func() {
			all := c.nodes
			c.nodes = all[:1]
			first.start()
			c.nodes = all
		}
		alone()
		testutil.Eventually(t, "the broker to stop", func() bool { return first.logs.Has(manager.ErrReplacedDisk.Error()) })
		first.stop()
		alone()
		c.ready()
		c.produceMany(topic, 15, 20)
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 20, 1, 2, 3)
	})
}

// TestCopyStopsThoughItCannotJoin: who tells it that it is a copy has no majority to take it in.
func TestCopyStopsThoughItCannotJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, copied := grown(t)
		all, first := c.nodes, c.nodes[0]
		all[1].stop()
		all[2].stop()
		first.fs, c.nodes = copied, all[:1]
		first.start()
		c.nodes = all
		c.leader(topic, 0)
		before := first.host.Incarnation()
		// A sync lets all else come to rest before the new incarnation. It must not sleep: another
		// writer of node.json would wait for a mutex, and the virtual clock for that one.
		first.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "node.json", Repeat: true, Do: func() {
			for range 1000 {
				runtime.Gosched()
			}
		}})
		all[1].start()
		testutil.Eventually(t, "the copy to be noticed", func() bool { return first.host.Incarnation() != before })
		testutil.Eventually(t, "the broker to stop", first.host.unsound.Load)
	})
}
