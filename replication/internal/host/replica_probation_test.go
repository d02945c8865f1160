package host_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// tear cuts a node's power and spoils the last frame of partition 0: it starts on soft probation.
func tear(t *testing.T, n *hosttest.Node, topic *metadata.Topic) {
	t.Helper()
	end := hosttest.PartitionOn(t, n, topic).Log().Size()
	n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	n.Stop()
	testutil.Must(t, n.FS.FlipBit(n.ReplicaDir(topic, 0)+"/"+segment.LogName(0), (end-10)*8))
}

// TestProbationBesideALostReplica: one replica is intact, one on probation and one lost. The
// last is replaced only under a leader, and there is none without the vote of the second. But
// where the lost one still has its log, which may be the longest, an operator decides.
func TestProbationBesideALostReplica(t *testing.T) {
	for _, what := range []string{"folder", "votes", "disk"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
				topic := c.CreateOn("orders", 1, 2, 3)
				c.ProduceMany(topic, 0, 10)
				c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
				sound, doubtful, loser := c.Nodes[0], c.Nodes[1], c.Nodes[2]
				tear(t, doubtful, topic)
				for _, n := range []*hosttest.Node{loser, sound} {
					n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
					n.Stop()
				}
				if loser.RemoveFiles(topic, what); what == "disk" {
					loser.FS = crashfs.New(4)
				}
				sound.Start()
				doubtful.Start()
				doubtful.AwaitReplica(topic, 0)
				waits := replica.Inspect(hosttest.PartitionOn(t, doubtful, topic)).WithholdsVotes
				testutil.KeepsFor(t, 2*replica.LeaderlessLimit, "a voter that is only away is waited for", waits)
				loser.Start()
				testutil.KeepsFor(t, replica.LeaderlessLimit, "a leader has its time", waits)
				if what == "votes" {
					testutil.KeepsFor(t, 2*replica.LeaderlessLimit, "a log that is left is not passed over", waits)
					c.MustRecover(sound, topic, raftutil.NoLeader)
				}
				c.ProduceMany(topic, 10, 20)
				c.AwaitAssignment(topic, 1, 2, 3)
				c.AwaitEqualLogs(topic, 0, 20, 1, 2, 3)
				if what != "votes" && !doubtful.Logs.Has("may be lost") {
					t.Error("the log does not say what the vote may have cost")
				}
			})
		})
	}
}

// TestProbationBesideALostManifest: a replica is lost with its manifest alone. Its segments hold
// the last copy of a record that the one on probation has cut, and that the third never had.
func TestProbationBesideALostManifest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 3, raftutil.Timings{})
		topic := c.CreateOn("orders", 2, 3, 1)
		c.ProduceMany(topic, 0, 10)
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
		behind, doubtful, loser := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		behind.Stop()
		c.ProduceMany(topic, 10, 11)
		tear(t, doubtful, topic)
		loser.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		loser.Stop()
		manifest := loser.ReplicaDir(topic, 0) + "/manifest"
		testutil.Must(t, loser.FS.Rename(manifest, "/manifest"))
		for _, n := range c.Nodes {
			n.Start()
		}
		loser.AwaitFailure(topic, 0, replicaset.ErrLostReplica)
		doubtful.AwaitReplica(topic, 0)
		testutil.KeepsFor(t, 3*replica.LeaderlessLimit, "segments that are left are not passed over", replica.Inspect(hosttest.PartitionOn(t, doubtful, topic)).WithholdsVotes)
		if said := loser.Host.States.Local(hosttest.PartitionOn(t, doubtful, topic).ID()); !strings.Contains(said.Failure, "debug repair") {
			t.Errorf("an operator is told: %s", said.Failure)
		}
		loser.Stop()
		testutil.Must(t, loser.FS.Rename("/manifest", manifest))
		loser.Start()
		c.AwaitEqualLogs(topic, 0, 11, 1, 2, 3)
	})
}

// TestProbationOfTwoBesideALostReplica: of five, two are on probation and one is lost. With a third
// that is behind, the two would elect a leader without the only one that still has the last record.
func TestProbationOfTwoBesideALostReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.NewWithTimings(t, 5, raftutil.Timings{})
		topic := c.CreateOn("orders", 3, 4, 5, 1, 2)
		c.ProduceMany(topic, 0, 10)
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3, 4, 5)
		behind, first, second, loser := c.Nodes[0], c.Nodes[1], c.Nodes[2], c.Nodes[3]
		behind.Stop()
		tear(t, first, topic)
		c.ProduceMany(topic, 10, 11)
		tear(t, second, topic)
		loser.Stop()
		loser.RemoveFiles(topic, "folder")
		c.Nodes[4].Stop()
		for _, n := range c.Nodes {
			n.Start()
		}
		loser.AwaitFailure(topic, 0, replicaset.ErrLostReplica)
		for _, n := range []*hosttest.Node{first, second} {
			n.AwaitReplica(topic, 0)
			testutil.KeepsFor(t, 2*replica.LeaderlessLimit, "the longest log is not outvoted", replica.Inspect(hosttest.PartitionOn(t, n, topic)).WithholdsVotes)
		}
		c.MustRecover(behind, topic, raftutil.NoLeader)
		c.AwaitEqualLogs(topic, 0, 11, 1, 2, 3, 4, 5)
	})
}
