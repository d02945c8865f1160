package metagroup

import (
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
)

// A restored disk votes only for the longest log that counts here. That of a broker without a vote must
// not, since nobody could be elected then.
func TestWhoseLogARestoredDiskCounts(t *testing.T) {
	for name, c := range map[string]struct{ knownVoter, saysVoter, counts bool }{
		"a voter of release 0.4.0":               {knownVoter: true, counts: true},
		"a voter that joined after the snapshot": {saysVoter: true, counts: true},
		"a broker without a vote":                {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := newTestCluster(t).bootstrapped(3)
				group := nodes[0].group

				sender := transport.Peer{Cluster: group.node.ClusterID(), Node: 9, Incarnation: 9}
				if c.knownVoter {
					sender = nodes[1].node.Identity()
				}
				group.learnFromHello(sender, claim.Hello{Member: true, Voter: c.saysVoter, Up: &claim.ReplicaUp{LastTerm: 50, LastIndex: 70}})

				counted := group.restored.longestEnd() == raftutil.LogEnd{Term: 50, Index: 70}
				if counted != c.counts {
					t.Errorf("its log counts: %v, want %v", counted, c.counts)
				}
			})
		})
	}
}
