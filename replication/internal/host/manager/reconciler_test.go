package manager_test

import (
	"bytes"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// A full disk must not keep the broker from opening existing replicas, nor from deleting, which
// frees space.
func TestReplicaThatCannotBeCreatedBlocksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		kept, old := c.Create("kept", 1), c.Create("old", 1)
		c.Produce(kept, 0, 1)
		c.Produce(old, 0, 1)
		cancel := n.FS.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: "/topics/new", Err: vfs.ErrNoSpace, Repeat: true})
		added := c.Create("new", 1)
		n.Stop()
		n.Start()
		c.Produce(kept, 0, 2)
		c.Remove(old)
		testutil.Eventually(t, "the deleted topic's folder to go", func() bool {
			_, err := n.FS.Stat(n.ReplicaDir(old, 0))
			return err != nil
		})
		cancel.Remove()
		c.Produce(added, 0, 1)
		c.AwaitReady()
		if names, err := n.FS.List("/data/quarantine"); err == nil && len(names) > 0 {
			t.Errorf("quarantine holds %v, though nothing was unknown", names)
		}
	})
}

// Lack of space does not make a replica lost.
func TestReplicaWithoutSpaceToOpenIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		n.FS.Crash(crashfs.CrashOptions{})
		n.Stop()
		testutil.Must(t, n.FS.Remove(n.ReplicaDir(topic, 0)+"/00000000000000000000.idx"))
		fault := n.FS.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: "00000000000000000000.idx", Err: vfs.ErrNoSpace, Repeat: true})
		n.Start()
		testutil.Eventually(t, "a start without space", func() bool { return n.Logs.Has("no space left") })
		if err := n.Host.ReplicaFailed(topic.ID, 0); err != nil {
			t.Errorf("out of its group for good: %v", err)
		}
		fault.Remove()
		c.Produce(topic, 0, 2)
	})
}

// Running out of file descriptors says nothing about a replica, whether it is being created or
// opened. Topics can be deleted meanwhile, which frees descriptors.
func TestReplicaWithoutDescriptorsIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		old, topic := c.Create("old", 1), c.Create("orders", 1)
		c.Produce(old, 0, 1)
		c.Produce(topic, 0, 1)
		making := n.FS.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: "/topics/new", Err: syscall.EMFILE, Repeat: true})
		added := c.Create("new", 1)
		testutil.Eventually(t, "a creation without descriptors", func() bool { return n.Logs.Has("create replica new/0") })
		n.Stop()
		making.Remove()
		for _, missing := range []error{syscall.EMFILE, syscall.ENFILE} {
			before := n.Logs.Count("open replica orders/0")
			opening := n.FS.Inject(crashfs.Fault{Op: crashfs.OpOpen, PathContains: "/topics/orders", Err: missing, Repeat: true})
			n.Start()
			c.Produce(added, 0, 1)
			testutil.Eventually(t, "an opening without descriptors", func() bool { return n.Logs.Count("open replica orders/0") > before })
			if err := n.Host.ReplicaFailed(topic.ID, 0); err != nil {
				t.Errorf("out of its group for good: %v", err)
			}
			if missing == syscall.ENFILE {
				c.Remove(old)
				testutil.Eventually(t, "the deleted topic's folder to go", func() bool {
					_, err := n.FS.Stat(n.ReplicaDir(old, 0))
					return err != nil
				})
			}
			opening.Remove()
			c.Produce(topic, 0, 1)
			c.AwaitReady()
			n.Stop()
		}
		n.Start()
		c.AwaitReady()
	})
}

// What an operator or a tool left in the topics directory is left alone, and does not keep the
// broker from becoming ready.
func TestForeignFilesInTheTopicsDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		n.Stop()
		testutil.Must(t, vfs.WriteFile(n.FS, "/data/topics/notes.txt", []byte("do not touch")))
		testutil.Must(t, n.FS.MkdirAll("/data/topics/lost+found"))
		n.Start()
		c.AwaitReady()
		if _, err := n.FS.Stat("/data/topics/notes.txt"); err != nil {
			t.Errorf("the file is gone: %v", err)
		}
	})
}

// A node that stops before it has opened its replicas knows nothing about their tails. With a
// clean-stop mark, the next start would mistake a write torn by an earlier crash for corruption.
func TestStopBeforeRecoveryIsNotClean(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		for _, n := range c.Nodes {
			n.FS.Crash(crashfs.CrashOptions{})
		}
		for _, n := range c.Nodes {
			n.Stop()
		}
		alone := c.Nodes[0]
		alone.Start() // no majority: its replicas stay closed
		testutil.Must(t, alone.Host.Shutdown(t.Context()))
		alone.Host = nil
		node, err := datadir.Open(alone.FS, "/data", alone.ID)
		testutil.Must(t, err)
		if node.CleanStop() {
			t.Error("the stop counts as clean")
		}
		testutil.Must(t, node.Close())
		for _, n := range c.Nodes {
			n.Start()
		}
		c.AwaitReady()
		c.Produce(topic, 0, 2)
		testutil.Must(t, alone.Host.Shutdown(t.Context()))
		alone.Host = nil
		node, err = datadir.Open(alone.FS, "/data", alone.ID)
		testutil.Must(t, err)
		if !node.CleanStop() {
			t.Error("a graceful stop of a node that had recovered everything does not count as clean")
		}
		testutil.Must(t, node.Close())
	})
}

// What was truncated may have been acknowledged, so the replica does not vote until another leader
// has caught it up. After that it is like any other, also at later starts.
func TestUncertainTailIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		n := c.Nodes[1]
		n.AwaitReplica(topic, 0)
		n.Stop()
		testutil.Must(t, vfs.WriteFile(n.FS, n.ReplicaDir(topic, 0)+"/00000000000000000000-100.torn", []byte("cut")))
		for range 2 {
			n.Start()
			n.AwaitReplica(topic, 0)
			p, _ := n.Host.Partition(topic.ID, 0)
			c.Produce(topic, 0, 2)
			testutil.Eventually(t, "the end of the probation", func() bool { return !replica.Inspect(p).OnProbation() })
			if _, err := n.FS.Stat(n.ReplicaDir(topic, 0) + "/00000000000000000000-100.torn.kept"); err != nil {
				t.Errorf("what was cut is not kept: %v", err)
			}
			n.Stop()
		}
	})
}

// The operator learns that the vote file is corrupt rather than missing, and where the truncated
// part is kept. The replica is replaced once, and the new one stays.
func TestVoteInDoubtIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 3)
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 5)
		n := c.Nodes[1]
		n.AwaitReplica(topic, 0)
		old := c.Incarnation(topic, 2)
		n.Stop()
		data, err := vfs.ReadFile(n.FS, "/data/votes.log", 64<<20)
		testutil.Must(t, err)
		end := len(bytes.TrimRight(data, "\x00")) // of the last round
		testutil.Must(t, n.FS.FlipBit("/data/votes.log", int64(end-1)*8))
		n.Start()
		testutil.Eventually(t, "another replica", func() bool { return c.Incarnation(topic, 2) != old })
		if !n.Logs.Has(replicastore.ErrVotesInDoubt.Error()) || !n.Logs.Has("kept as votes.log.torn") {
			t.Error("it was not said that the votes are in doubt, and where they are")
		}
		if _, err := n.FS.Stat("/data/votes.log.torn"); err != nil {
			t.Errorf("what was cut is not there: %v", err)
		}
		c.AwaitAssignment(topic, 1, 2, 3)
		now := c.Incarnation(topic, 2)
		n.Stop()
		c.ProduceMany(topic, 5, 10)
		n.Start()
		c.AwaitReady()
		c.AwaitAssignment(topic, 1, 2, 3)
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
		if c.Incarnation(topic, 2) != now {
			t.Error("it was replaced again")
		}
	})
}

// A retry after a failed sync could make the index seem durable when it is not. A replica that has
// acknowledged records would then be created again.
func TestIndexThatCannotBeRaisedStopsTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		n.FS.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "node.json"})
		c.Create("orders", 1)
		testutil.Eventually(t, "the end of the process", func() bool { return n.Logs.Has("storage failed") })
	})
}

// A topic's directory cannot be created, for example because a file has its name. Later topics are
// served, and the topic is neither taken for lost nor created twice.
func TestTopicThatCannotBeCreatedBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		fault := n.FS.Inject(crashfs.Fault{Op: crashfs.OpMkdir, PathContains: "/topics/bad", Err: fs.ErrPermission, Repeat: true})
		bad := c.Create("bad", 2)
		good := c.Create("good", 1)
		c.Produce(good, 0, 1)
		if n.Host.Node.MetadataIndex() < good.Index || !n.Host.Node.MayMake(bad.Index) || n.Host.Node.MayMake(good.Index) {
			t.Errorf("after topics %d, which failed, and %d: %+v", bad.Index, good.Index, n.Host.Node.State())
		}
		for range 2 {
			n.FS.Crash(crashfs.CrashOptions{})
			n.Stop()
			n.Start()
			n.AwaitFailure(bad, 0, fs.ErrPermission)
			c.AwaitReady()
			c.Produce(good, 0, 2)
		}
		late := c.Create("late", 1)
		c.Produce(late, 0, 1)
		fault.Remove()
		c.Produce(bad, 0, 1)
		c.Produce(bad, 1, 1)
		if n.Host.Node.MayMake(bad.Index) || n.Host.Node.MetadataIndex() < late.Index {
			t.Errorf("after topic %d was made: %+v", bad.Index, n.Host.Node.State())
		}
		n.FS.Crash(crashfs.CrashOptions{})
		n.Stop()
		testutil.Must(t, n.FS.RemoveAll(n.ReplicaDir(bad, 0)))
		n.Start()
		n.AwaitFailure(bad, 0, replicaset.ErrLostReplica) // once
		c.Produce(bad, 1, 2)
		c.Produce(good, 0, 3)
	})
}

// A deleted topic that cannot be removed does not block others.
func TestTopicThatCannotBeRemovedBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		stuck, old := c.Create("stuck", 1), c.Create("old", 1)
		c.Produce(stuck, 0, 1)
		c.Produce(old, 0, 1)
		fault := n.FS.Inject(crashfs.Fault{Op: crashfs.OpRemove, PathContains: "/topics/stuck", Err: fs.ErrPermission, Repeat: true})
		c.Remove(stuck)
		c.Remove(old)
		gone := func(topic *metadata.Topic) func() bool {
			return func() bool {
				_, err := n.FS.Stat(n.ReplicaDir(topic, 0))
				return err != nil
			}
		}
		testutil.Eventually(t, "the other topic's folder to go", gone(old))
		n.Stop()
		n.Start()
		c.AwaitReady()
		fault.Remove()
		testutil.Eventually(t, "the folder to go", gone(stuck))
	})
}

// A quarantine name that cannot be checked is not used, and does not cause an endless search for
// another.
func TestQuarantineThatCannotBeReadIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		topic := c.Create("orders", 1)
		c.Produce(topic, 0, 1)
		n.Stop()
		folder := "7-" + segment.NewTopicID().String()
		testutil.Must(t, n.FS.MkdirAll("/data/topics/orders/"+folder))
		testutil.Must(t, n.FS.MkdirAll("/data/quarantine/orders-"+folder)) // the name is taken
		fault := n.FS.Inject(crashfs.Fault{Op: crashfs.OpStat, PathContains: "/data/quarantine/", Err: syscall.EIO, Repeat: true})
		n.Start()
		testutil.Eventually(t, "a word about it", func() bool { return n.Logs.Has("set unknown folders aside") })
		if _, err := n.FS.Stat("/data/topics/orders/" + folder); err != nil {
			t.Errorf("the folder was moved somewhere: %v", err)
		}
		fault.Remove()
		c.AwaitReady()
		if _, err := n.FS.Stat("/data/quarantine/orders-" + folder + ".1"); err != nil {
			t.Errorf("the folder is not in the quarantine under the next name: %v", err)
		}
		c.Produce(topic, 0, 2)
	})
}

// Otherwise votes.log would grow with every topic that ever existed.
func TestVotesOfADeletedReplicaAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		n := c.Nodes[0]
		topic := c.Create("orders", 2)
		c.Produce(topic, 0, 1)
		c.Produce(topic, 1, 1)
		if got := len(n.Host.Votes.Groups()); got != 2 {
			t.Fatalf("%d groups have votes, want 2", got)
		}
		c.Remove(topic)
		testutil.Eventually(t, "the topic's folder to go", func() bool {
			_, err := n.FS.Stat(n.ReplicaDir(topic, 1))
			return err != nil
		})
		testutil.Eventually(t, "the confirmation", func() bool {
			_, there := n.Host.Meta.View().Deletion(topic.ID)
			return !there
		})
		if left := n.Host.Votes.Groups(); len(left) != 0 {
			t.Errorf("votes of %v are left", left)
		}
	})
}
