package host_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
)

func TestIdlePartitionSurvivesPowerLoss(t *testing.T) {
	for name, crashed := range map[string][]int{"nobody": nil, "leader": {0}, "follower": {1}, "followers": {1, 2}, "all": {0, 1, 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
				topic := c.CreateOn("orders", 1, 2, 3)
				c.MoveLeaderTo(topic, 1)
				c.ProduceMany(topic, 0, 10)
				<-time.After(40 * time.Second)
				for _, i := range crashed {
					c.Nodes[i].FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
					c.Nodes[i].Stop()
				}
				for _, i := range crashed {
					c.Nodes[i].Start()
				}
				c.AwaitInSync(topic, 0)
				<-time.After(40 * time.Second)
				began := time.Now()
				c.Produce(topic, 0, 10)
				if took := time.Since(began); took > 10*time.Millisecond {
					t.Errorf("the first write took %v of virtual time", took)
				}
				c.AwaitEqualLogs(topic, 0, 11, 1, 2, 3)
			})
		})
	}
}

func TestPowerLossBeforeAllNewReplicasHaveStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 260
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		for _, n := range c.Nodes {
			n.RejectMethod(transport.MethodRaftVote) // so that the last replicas have to wait
		}
		topic := c.Create("orders", partitions)
		<-time.After(100 * time.Millisecond)
		for _, n := range c.Nodes {
			if started := len(n.Host.Replicas.All()); started == 0 || started == partitions {
				t.Fatalf("node %d has started %d replicas", n.ID, started)
			}
			n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		}
		for _, n := range c.Nodes {
			n.Stop()
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		c.AwaitReady()
		for _, p := range []int32{0, partitions - 1} {
			c.Produce(topic, p, 0)
			c.AwaitEqualLogs(topic, p, 1, 1, 2, 3)
		}
	})
}
