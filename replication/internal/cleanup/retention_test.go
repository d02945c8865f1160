package cleanup_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// keptForADay is a replica with one record, which expires after a day.
func keptForADay(t *testing.T) (*host.Host, *replica.Replica) {
	t.Helper()
	c := hosttest.New(t, 1)
	c.Policy = func(*metadata.Topic) policies.Topic {
		return policies.Topic{SegmentBytes: 1 << 20, Delete: true, Retention: log.Retention{Age: 24 * time.Hour, Bytes: -1}}
	}
	c.Nodes[0].Stop() // it starts with the policy
	c.Nodes[0].Start()
	c.AwaitReady()
	topic := c.Create("events", 1)
	c.Produce(topic, 0, 1)
	host := c.Nodes[0].Host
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
		if left := host.Node.ClockPause(); left != time.Hour {
			t.Errorf("the next start would pause for %v, want an hour", left)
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
		c := hosttest.New(t, 3)
		for _, n := range c.Nodes {
			n.Stop()
		}
		c.RetentionInterval = 10 * time.Millisecond
		c.Policy = func(topic *metadata.Topic) policies.Topic {
			return policies.Topic{SegmentBytes: 1 << 20, Delete: topic.Name != "kept", Retention: log.Retention{Age: 0, Bytes: -1}}
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		c.AwaitReady()
		short, kept, internal := c.Create("short", 1), c.Create("kept", 1), c.Create("__internal", 1)
		for v := range uint64(20) {
			c.Produce(kept, 0, v)
			c.Produce(internal, 0, v)
			c.Produce(short, 0, v)
		}
		testutil.Eventually(t, "records to expire on all replicas", func() bool {
			for _, n := range c.Nodes {
				p, ok := n.Host.Partition(short.ID, 0)
				if !ok || p.Log().StartOffset() < 20 || p.Log().FirstIndex() < 20 {
					return false
				}
			}
			return true
		})
		for _, n := range c.Nodes {
			for _, topic := range []*metadata.Topic{kept, internal} {
				if p, ok := n.Host.Partition(topic.ID, 0); !ok || p.Log().StartOffset() != 0 {
					t.Errorf("node %d: topic %s was trimmed", n.ID, topic.Name)
				}
			}
		}
	})
}

func TestRecordExpiresOnANodeThatNeverRunsForAWholeInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		keptFor(c, time.Minute)
		c.RetentionInterval = 5 * time.Minute
		topic := c.Create("events", 1)
		c.Produce(topic, 0, 1)

		for range 4 {
			c.Nodes[0].Stop()
			c.Nodes[0].Start()
			c.AwaitReady()
			<-time.After(40 * time.Second) // virtual
		}
		if c.Leader(topic, 0).Log().StartOffset() == 0 {
			t.Error("the record has outlasted more than twice its retention")
		}
	})
}

// The manual's recovery of the metadata relies on that.
func TestRaisedIntervalPutsOffTheFirstCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		keptFor(c, time.Second)
		c.RetentionInterval = 24 * time.Hour
		c.Nodes[0].Stop()
		c.Nodes[0].Start()
		c.AwaitReady()
		topic := c.Create("events", 1)
		c.Produce(topic, 0, 1)

		<-time.After(time.Minute) // virtual
		if c.Leader(topic, 0).Log().StartOffset() != 0 {
			t.Error("the record was deleted within a minute of the start")
		}
	})
}
