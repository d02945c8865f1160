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
		r := host.Retention.WithClock(func() (time.Time, time.Duration) { return wall, since }, time.Time{})
		r.Check(t.Context())
		wall = wall.Add(1000 * time.Hour)
		r.Check(t.Context())
		wall, since = wall.Add(59*time.Minute), since+59*time.Minute
		r.Check(t.Context())
		if replica.Inspect(p).TrimProposed() || p.Log().StartOffset() != 0 {
			t.Error("records expired though the clock jumped")
		}
		wall, since = wall.Add(time.Minute), since+time.Minute
		r.Check(t.Context())
		testutil.Eventually(t, "the record to expire an hour later", func() bool { return p.Log().StartOffset() == 1 })
	})
}

// TestRetentionRestsAfterALongAbsence, which a machine that boots with a clock far ahead seems
// to have had.
func TestRetentionRestsAfterALongAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, p := keptForADay(t)
		wall, since := time.Now().Add(1000*time.Hour), time.Duration(0)
		clock := func() (time.Time, time.Duration) { return wall, since }
		r := host.Retention.WithClock(clock, time.Now())
		r.Check(t.Context())
		wall, since = wall.Add(30*time.Minute), since+30*time.Minute
		r = r.WithClock(clock, host.Node.Clock()) // started again: that proves nothing
		if !host.Node.Clock().IsZero() {
			t.Error("a clock is believed that jumped")
		}
		r = r.WithClock(clock, time.Now())
		for range 2 {
			r.Check(t.Context())
			if replica.Inspect(p).TrimProposed() || p.Log().StartOffset() != 0 {
				t.Fatalf("a record expired %v after the start", since)
			}
			wall, since = wall.Add(59*time.Minute), since+59*time.Minute
		}
		r.Check(t.Context())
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
