package failover_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// Two of five brokers miss an election. Then the new leader dies, and one of them is needed for a
// majority, although it still follows the leader from before that election.
func TestMajorityWithAFollowerOfAReplacedLeader(t *testing.T) {
	// docs/guarantees.md gives this time. A broker that starts needs two elections in it: the metadata
	// group's comes first.
	const limit = 3 * time.Second

	for name, c := range map[string]struct {
		missesGossip     bool // the follower is not told that its leader has stepped down
		survivorRestarts bool // so it knows no leader
		oldLeaderDies    bool
	}{
		"the old leader has stepped down":   {},
		"the follower is not told":          {missesGossip: true},
		"not told, and the survivor starts": {missesGossip: true, survivorRestarts: true},
		"both leaders are dead":             {missesGossip: true, oldLeaderDies: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := hosttest.NewWithTimings(t, 5, testutil.PatientTimings)
				topic := cluster.Create("events", 1)
				cluster.MoveLeaderTo(topic, 1)
				cluster.AwaitInSync(topic, 0)
				oldLeader, follower, others := cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2:]

				if c.missesGossip {
					follower.Host.Mux.Handle(transport.MethodGossip, func(r *transport.Request) { r.Reply(nil) })
				}
				oldLeader.ChangeLinks(cluster.Network.Cut, others...)
				follower.ChangeLinks(cluster.Network.Cut, others...)
				time.Sleep(4 * time.Second)
				cluster.MoveLeaderTo(topic, 3)
				newLeader, bystander, survivor := others[0], others[1], others[2]

				dead := []*hosttest.Node{newLeader, bystander}
				if c.oldLeaderDies {
					dead = []*hosttest.Node{newLeader, oldLeader}
				}
				for _, n := range dead {
					n.Stop()
				}
				if c.survivorRestarts {
					survivor.Stop()
				}
				time.Sleep(time.Second)

				_, followed := hosttest.PartitionOn(t, follower, topic).Follows()
				if !raftutil.RunsOn(followed, oldLeader.ID) {
					t.Fatalf("the follower has the leader %q, want the old one", followed)
				}

				cluster.Network.RestoreAll()
				if c.survivorRestarts {
					survivor.Start()
				}
				testutil.Eventually(t, "a connected majority", func() bool {
					return survivor.Host.Mux.Up(follower.ID) && (c.oldLeaderDies || survivor.Host.Mux.Up(oldLeader.ID))
				})

				if took := timeUntilLed(t, survivor, topic); took > limit {
					t.Errorf("the next leader took %v, want at most %v", took, limit)
				}
			})
		})
	}
}

// timeUntilLed returns how long it takes until a node knows a running leader of the first partition.
func timeUntilLed(t *testing.T, n *hosttest.Node, topic *metadata.Topic) time.Duration {
	t.Helper()
	since := time.Now()
	testutil.Eventually(t, "another leader", func() bool {
		info, known := n.Host.Leaders.Leader(topic.ID, 0)
		return known && info.Node != raftutil.NoLeader
	})
	return time.Since(since)
}
