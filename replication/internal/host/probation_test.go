package host

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// tear cuts a node's power and spoils the last frame of partition 0: it starts on soft probation.
func tear(t *testing.T, n *hostNode, topic *metadata.Topic) {
	t.Helper()
	end := partitionOn(t, n, topic).Log().Size()
	n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	n.stop()
	testutil.Must(t, n.fs.FlipBit(n.folder(topic, 0)+"/"+segment.LogName(0), (end-10)*8))
}

// TestProbationBesideALostReplica: one replica is sound, one on probation and one lost. The
// last is replaced only under a leader, and there is none without the vote of the second. But
// where the lost one still has its log, which may be the longest, an operator decides.
func TestProbationBesideALostReplica(t *testing.T) {
	for _, what := range []string{"folder", "votes", "disk"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newHostsWith(t, 3, raftutil.Timings{})
				topic := c.createOn("orders", 1, 2, 3)
				c.produceMany(topic, 0, 10)
				c.equal(topic, 0, 10, 1, 2, 3)
				sound, doubtful, loser := c.nodes[0], c.nodes[1], c.nodes[2]
				tear(t, doubtful, topic)
				for _, n := range []*hostNode{loser, sound} {
					n.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
					n.stop()
				}
				if loser.takeAway(topic, what); what == "disk" {
					loser.fs = crashfs.New(4)
				}
				sound.start()
				doubtful.start()
				doubtful.hasReplica(topic, 0)
				waits := replica.Inspect(partitionOn(t, doubtful, topic)).WithholdsVotes
				testutil.KeepsFor(t, 2*replica.LeaderlessLimit, "a voter that is only away is waited for", waits)
				loser.start()
				testutil.KeepsFor(t, replica.LeaderlessLimit, "a leader has its time", waits)
				if what == "votes" {
					testutil.KeepsFor(t, 2*replica.LeaderlessLimit, "a log that is left is not passed over", waits)
					c.recovered(sound, topic, raftutil.NoLeader)
				}
				c.produceMany(topic, 10, 20)
				c.settledOn(topic, 1, 2, 3)
				c.equal(topic, 0, 20, 1, 2, 3)
				if what != "votes" && !doubtful.logs.Has("may be lost") {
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
		c := newHostsWith(t, 3, raftutil.Timings{})
		topic := c.createOn("orders", 2, 3, 1)
		c.produceMany(topic, 0, 10)
		c.equal(topic, 0, 10, 1, 2, 3)
		behind, doubtful, loser := c.nodes[0], c.nodes[1], c.nodes[2]
		behind.stop()
		c.produceMany(topic, 10, 11)
		tear(t, doubtful, topic)
		loser.fs.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
		loser.stop()
		manifest := loser.folder(topic, 0) + "/manifest"
		testutil.Must(t, loser.fs.Rename(manifest, "/manifest"))
		for _, n := range c.nodes {
			n.start()
		}
		loser.failedWith(topic, 0, replicaset.ErrLostReplica)
		doubtful.hasReplica(topic, 0)
		testutil.KeepsFor(t, 3*replica.LeaderlessLimit, "segments that are left are not passed over", replica.Inspect(partitionOn(t, doubtful, topic)).WithholdsVotes)
		if said := loser.host.States.Local(partitionOn(t, doubtful, topic).ID()); !strings.Contains(said.Failure, "debug repair") {
			t.Errorf("an operator is told: %s", said.Failure)
		}
		loser.stop()
		testutil.Must(t, loser.fs.Rename("/manifest", manifest))
		loser.start()
		c.equal(topic, 0, 11, 1, 2, 3)
	})
}

// TestProbationOfTwoBesideALostReplica: of five, two are on probation and one is lost. With a third
// that is behind, the two would elect a leader without the only one that still has the last record.
func TestProbationOfTwoBesideALostReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHostsWith(t, 5, raftutil.Timings{})
		topic := c.createOn("orders", 3, 4, 5, 1, 2)
		c.produceMany(topic, 0, 10)
		c.equal(topic, 0, 10, 1, 2, 3, 4, 5)
		behind, first, second, loser := c.nodes[0], c.nodes[1], c.nodes[2], c.nodes[3]
		behind.stop()
		tear(t, first, topic)
		c.produceMany(topic, 10, 11)
		tear(t, second, topic)
		loser.stop()
		loser.takeAway(topic, "folder")
		c.nodes[4].stop()
		for _, n := range c.nodes {
			n.start()
		}
		loser.failedWith(topic, 0, replicaset.ErrLostReplica)
		for _, n := range []*hostNode{first, second} {
			n.hasReplica(topic, 0)
			testutil.KeepsFor(t, 2*replica.LeaderlessLimit, "the longest log is not outvoted", replica.Inspect(partitionOn(t, n, topic)).WithholdsVotes)
		}
		c.recovered(behind, topic, raftutil.NoLeader)
		c.equal(topic, 0, 11, 1, 2, 3, 4, 5)
	})
}
