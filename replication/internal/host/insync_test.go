package host_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// An operator stops the next broker once all replicas are listed as in sync. So a broker that
// restarts at once must not be listed while its replica cannot vote.
func TestRestartedReplicaIsInSyncOnlyOnceItVotes(t *testing.T) {
	for _, row := range []struct {
		name string
		node int
		torn bool
	}{{"lost leader", 0, false}, {"lost follower", 1, false}, {"follower on probation", 1, true}} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
				topic, n := c.CreateOn("orders", 1, 2, 3), c.Nodes[row.node]
				c.ProduceMany(topic, 0, 10)
				c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
				c.AwaitInSync(topic, 0)
				if row.torn {
					tear(t, n, topic)
				} else {
					n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
					n.Stop()
					testutil.Must(t, n.FS.FlipBit(n.ReplicaDir(topic, 0)+"/manifest", 130))
				}
				n.Start()
				other := c.Nodes[1-row.node]
				testutil.KeepsFor(t, 2*time.Second, "only a replica that votes is in sync", func() bool {
					synctest.Wait()
					info, _ := other.Host.Leaders.Leader(topic.ID, 0)
					p, runs := n.Host.Replicas.Get(transport.GroupID{Topic: topic.ID})
					return !slices.Contains(info.InSync, n.ID) || runs && !replica.Inspect(p).WithholdsVotes()
				})
				c.AwaitInSync(topic, 0)
			})
		})
	}
}

func TestLeaderIsInSyncAgainAfterItsConnectionsBroke(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		topic := c.CreateOn("orders", 1, 2, 3)
		c.AwaitInSync(topic, 0)
		bystander := c.Join()
		listed := func() bool {
			info, _ := bystander.Host.Leaders.Leader(topic.ID, 0)
			return len(info.InSync) == 3
		}
		testutil.Eventually(t, "the leader's report", listed)
		bystander.Host.Mux.SetAddress(1, "")
		synctest.Wait()
		bystander.Host.Mux.SetAddress(1, hosttest.Address(1))
		testutil.Eventually(t, "the leader to uphold its report", listed)
	})
}
