package manager_test

import (
	"bytes"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/placement/membership"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// A broker is down from before a topic is created until the partition is being moved to it alone.
// It must not bootstrap a group of its own, in favor of which the others would delete their data.
func TestFirstReplicaIsCreatedDuringAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 5)
		late := c.Nodes[2]
		late.Stop()
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		first, err := hosttest.PartitionOn(t, c.Nodes[0], topic).Log().Payload(1)
		testutil.Must(t, err)
		c.Reassign(topic, 3)
		c.Nodes[0].Stop()
		c.Nodes[1].Stop()
		late.Start()
		late.AwaitReplica(topic, 0)
		time.Sleep(membership.DriftInterval) // virtual: time to elect itself
		c.Nodes[0].Start()
		c.Nodes[1].Start()
		c.AwaitReady()
		c.AwaitAssignment(topic, 3)
		if got := testutil.Values(t, c.Leader(topic, 0).Log()); len(got) != 10 {
			t.Errorf("%d of 10 acknowledged records are left", len(got))
		}
		if got, err := hosttest.PartitionOn(t, late, topic).Log().Payload(1); err != nil || !bytes.Equal(got, first) {
			t.Errorf("its first entry is %q (%v), that of the group %q", got, err, first)
		}
	})
}

// After a move, the metadata no longer knows the initial members of the group.
func TestFirstReplicaIsCreatedAfterAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 4)
		late := c.Nodes[2]
		late.Stop()
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		c.Reassign(topic, 1, 3, 4)
		testutil.Eventually(t, "the move to end", func() bool {
			now, _ := c.Running().Host.Meta.View().Topic(topic.ID)
			return now.Partitions[0].IsSettled()
		})
		late.Start()
		c.AwaitReady()
		c.AwaitEqualLogs(topic, 0, 10, 1, 3, 4)
		want, err := hosttest.PartitionOn(t, c.Nodes[0], topic).Log().Payload(1)
		testutil.Must(t, err)
		got, err := hosttest.PartitionOn(t, late, topic).Log().Payload(1)
		testutil.Must(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("its first entry is %q, that of the group %q", got, want)
		}
	})
}

// The first entry lists the voters by node id. If they campaigned in that order, the lowest would
// inherit everything that a dead broker led.
func TestVotersCampaignInOrderOfPreference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 2, 3, 1)
		got, _ := c.Leader(topic, 0).VoterState()
		if want := raftutil.ServerIDs(topic.Partitions[0].Replicas); !slices.Equal(got.Voters, want) {
			t.Errorf("voters %v, want %v", got.Voters, want)
		}
	})
}

// The directory and the vote record are both intact, but one was restored from an earlier or later
// replica. This replica's votes or acknowledgements are then unknown, so it must not run
// (docs/internals/repair.md#replica-identity).
func TestDirectoryAndVotesNameTheReplica(t *testing.T) {
	const other = 77
	for what, exchange := range map[string]func(n *hosttest.Node, topic *metadata.Topic) error{
		"votes": func(n *hosttest.Node, topic *metadata.Topic) error {
			stored, err := votes.Open(n.FS, "/data/votes.log")
			testutil.Must(t, err)
			testutil.Must(t, stored.Register(transport.GroupID{Topic: topic.ID}, other))
			return stored.Close()
		},
		"folder": func(n *hosttest.Node, topic *metadata.Topic) error {
			identity, err := log.ReadIdentity(n.FS, n.ReplicaDir(topic, 0))
			testutil.Must(t, err)
			return log.Adopt(log.Options{FS: n.FS, Dir: n.ReplicaDir(topic, 0), Identity: identity}, other)
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 1)
				topic := c.Create("orders", 1)
				c.Produce(topic, 0, 1)
				n := c.Nodes[0]
				n.Stop()
				testutil.Must(t, exchange(n, topic))
				n.Start()
				n.AwaitFailure(topic, 0, replicaset.ErrLostReplica)
			})
		})
	}
}

// The write of the metadata index, which records that this replica exists, hangs. A vote or
// acknowledgement given before it completes would be forgotten in a crash, because the replica
// would be created again (docs/internals/repair.md#replica-identity).
func TestReplicaIsSilentBeforeItIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		n, release := c.Nodes[2], make(chan struct{})
		goOn := sync.OnceFunc(func() { close(release) })
		t.Cleanup(goOn)
		// The peers' addresses may still be on their way into node.json. If that write were the one
		// to stall, the index would wait for its mutex, and virtual time would stop forever.
		synctest.Wait()
		stall := n.FS.Inject(crashfs.Fault{Op: crashfs.OpRename, PathContains: "node.json", Repeat: true, Stall: release})
		topic := c.Create("orders", 1)
		testutil.Eventually(t, "the index on its way", func() bool { return stall.Fired() > 0 })
		c.Produce(topic, 0, 1) // the others go on
		group := transport.GroupID{Topic: topic.ID}
		testutil.Eventually(t, "folder and votes of the replica", func() bool { _, made := n.Host.Votes.Incarnation(group); return made })
		if _, runs := n.Host.Partition(topic.ID, 0); runs {
			t.Error("the replica runs before it is recorded that it exists")
		}
		if candidate, err := n.Host.Votes.Group(group).Get([]byte("LastVoteCand")); err == nil {
			t.Errorf("it has voted for %s", candidate)
		}
		stall.Remove()
		goOn()
		n.AwaitReplica(topic, 0)
	})
}
