package host

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// TestClockWatch: the clock is believed unless it moved by more than an hour against
// the monotonic one, at once or little by little, and again an hour later.
func TestClockWatch(t *testing.T) {
	wall, since := time.Unix(1_700_000_000, 0), time.Duration(0)
	watch := newClockWatch(func() (time.Time, time.Duration) { return wall, since }, time.Time{})
	step := func(passed, jump time.Duration, want bool) {
		t.Helper()
		wall, since = wall.Add(passed+jump), since+passed
		if now, steady := watch.look(); steady != want || !now.Equal(wall) {
			t.Errorf("at %v: believed %v", since, steady)
		}
	}
	step(0, 0, true)
	step(24*time.Hour, 0, true)
	step(time.Minute, 59*time.Minute, true)
	step(time.Minute, 2*time.Minute, false) // together more than an hour
	step(58*time.Minute, 0, false)
	step(2*time.Minute, 0, true)
	step(time.Minute, -400*24*time.Hour, false)
	step(30*time.Minute, 400*24*time.Hour, false) // and back
	step(59*time.Minute, 0, false)
	step(time.Minute, 0, true)
}

// keptForADay is a replica with one record, which expires after a day.
func keptForADay(t *testing.T) (*Host, *replica.Replica) {
	t.Helper()
	c := newHosts(t, 1)
	c.policy = func(*metadata.Topic) replica.Policy {
		return replica.Policy{SegmentBytes: 1 << 20, Delete: true, Retention: log.Retention{Age: 24 * time.Hour, Bytes: -1}}
	}
	c.nodes[0].stop() // it starts with the policy
	c.nodes[0].start()
	c.ready()
	topic := c.create("events", 1)
	c.produce(topic, 0, 1)
	host := c.nodes[0].host
	p, ok := host.Partition(topic.ID, 0)
	if !ok {
		t.Fatal("no replica")
	}
	return host, p
}

// TestRetentionRestsAfterAJump of the wall clock, for an hour.
func TestRetentionRestsAfterAJump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, p := keptForADay(t)
		wall, since := time.Now(), time.Duration(0)
		r := newRetainer(host)
		r.clock = newClockWatch(func() (time.Time, time.Duration) { return wall, since }, time.Time{})
		r.check()
		wall = wall.Add(1000 * time.Hour)
		r.check()
		wall, since = wall.Add(59*time.Minute), since+59*time.Minute
		r.check()
		if replica.Inspect(p).TrimProposed() || p.Log().StartOffset() != 0 {
			t.Error("records expired though the clock jumped")
		}
		wall, since = wall.Add(time.Minute), since+time.Minute
		r.check()
		testutil.Eventually(t, "the record to expire an hour later", func() bool { return p.Log().StartOffset() == 1 })
	})
}

// TestRetentionRestsAfterALongAbsence, which a machine that boots with a clock far ahead seems
// to have had.
func TestRetentionRestsAfterALongAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, p := keptForADay(t)
		wall, since := time.Now().Add(1000*time.Hour), time.Duration(0)
		r := newRetainer(host)
		clock := func() (time.Time, time.Duration) { return wall, since }
		r.clock = newClockWatch(clock, time.Now())
		r.check()
		wall, since = wall.Add(30*time.Minute), since+30*time.Minute
		r.clock = newClockWatch(clock, host.node.Clock()) // started again: that proves nothing
		if !host.node.Clock().IsZero() {
			t.Error("a clock is believed that jumped")
		}
		r.clock = newClockWatch(clock, time.Now())
		for range 2 {
			r.check()
			if replica.Inspect(p).TrimProposed() || p.Log().StartOffset() != 0 {
				t.Fatalf("a record expired %v after the start", since)
			}
			wall, since = wall.Add(59*time.Minute), since+59*time.Minute
		}
		r.check()
		testutil.Eventually(t, "the record to expire an hour later", func() bool { return p.Log().StartOffset() == 1 })
	})
}

// TestRetentionOfANode: what expired goes on all replicas of a topic, not from an
// internal one, and not from one that keeps everything.
func TestRetentionOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		for _, n := range c.nodes {
			n.stop()
		}
		c.retentionInterval = 10 * time.Millisecond
		c.policy = func(topic *metadata.Topic) replica.Policy {
			return replica.Policy{SegmentBytes: 1 << 20, Delete: topic.Name != "kept", Retention: log.Retention{Age: 0, Bytes: -1}}
		}
		for _, n := range c.nodes {
			n.start()
		}
		c.ready()
		short, kept, internal := c.create("short", 1), c.create("kept", 1), c.create("__internal", 1)
		for v := range uint64(20) {
			c.produce(kept, 0, v)
			c.produce(internal, 0, v)
			c.produce(short, 0, v)
		}
		testutil.Eventually(t, "records to expire on all replicas", func() bool {
			for _, n := range c.nodes {
				p, ok := n.host.Partition(short.ID, 0)
				if !ok || p.Log().StartOffset() < 20 || p.Log().FirstIndex() < 20 {
					return false
				}
			}
			return true
		})
		for _, n := range c.nodes {
			for _, topic := range []*metadata.Topic{kept, internal} {
				if p, ok := n.host.Partition(topic.ID, 0); !ok || p.Log().StartOffset() != 0 {
					t.Errorf("node %d: topic %s was trimmed", n.id, topic.Name)
				}
			}
		}
	})
}
