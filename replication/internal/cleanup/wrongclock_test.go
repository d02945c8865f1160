package cleanup_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

func monthAhead(config *host.Config) {
	config.WallClock = func() time.Time { return time.Now().Add(30 * 24 * time.Hour) }
}

// keptFor makes the nodes that start from now on check each second for records of some age.
func keptFor(c *hosttest.Cluster, age time.Duration) {
	c.RetentionInterval = time.Second
	c.Policy = func(*metadata.Topic) policies.Topic {
		return policies.Topic{SegmentBytes: 1 << 20, Delete: true, Retention: log.Retention{Age: age, Bytes: -1}}
	}
}

// TestLeaderWithAFastClockExpiresRecordsOnTime: it has no earlier time on its disk to compare with.
func TestLeaderWithAFastClockExpiresRecordsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("events", 1, 2, 3)
		c.Produce(topic, 0, 1)

		keptFor(c, 30*time.Second)
		c.Nodes[2].Stop()
		testutil.Must(t, c.Nodes[2].TryStart(monthAhead))
		c.AwaitReady()
		c.AwaitInSync(topic, 0)
		c.MoveLeaderTo(topic, 3)
		expired := func() bool { return c.Leader(topic, 0).Log().StartOffset() > 0 }

		time.Sleep(20 * time.Second)
		if expired() {
			t.Fatal("a record of 20 seconds has expired")
		}
		time.Sleep(15 * time.Second)
		if !expired() {
			t.Fatal("a record of 35 seconds has not expired")
		}
	})
}

// TestBrokerWithoutAVoteFollowsTheVoter, which needs no other clock itself.
func TestBrokerWithoutAVoteFollowsTheVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		voter := c.Nodes[0]
		follower := c.Join()
		onTime := func(n *hosttest.Node) bool {
			reached, known := n.Host.Clock.Reached()
			return known && time.Since(reached).Abs() < time.Second
		}

		follower.Stop()
		voter.Stop()
		voter.Start()
		testutil.Eventually(t, "the voter to have a time alone", func() bool { return onTime(voter) })

		voter.Stop()
		testutil.Must(t, follower.TryStart(monthAhead))
		time.Sleep(5 * time.Second)
		if reached, known := follower.Host.Clock.Reached(); known {
			t.Fatalf("without the voter, the follower has reached %v", reached)
		}

		voter.Start()
		testutil.Eventually(t, "the follower to have the voter's time", func() bool { return onTime(follower) })
	})
}
