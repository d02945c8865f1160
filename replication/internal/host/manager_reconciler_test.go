package host

import (
	"bytes"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/replicaset"
	"github.com/millrace/millrace/replication/internal/replicastore"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// A full disk must not keep the broker from opening existing replicas, nor from deleting, which
// frees space.
func TestReplicaThatCannotBeCreatedBlocksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		kept, old := c.create("kept", 1), c.create("old", 1)
		c.produce(kept, 0, 1)
		c.produce(old, 0, 1)
		cancel := n.fs.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: "/topics/new", Err: vfs.ErrNoSpace, Repeat: true})
		added := c.create("new", 1)
		n.stop()
		n.start()
		c.produce(kept, 0, 2)
		c.remove(old)
		testutil.Eventually(t, "the deleted topic's folder to go", func() bool {
			_, err := n.fs.Stat(n.folder(old, 0))
			return err != nil
		})
		cancel.Remove()
		c.produce(added, 0, 1)
		c.ready()
		if names, err := n.fs.List("/data/quarantine"); err == nil && len(names) > 0 {
			t.Errorf("quarantine holds %v, though nothing was unknown", names)
		}
	})
}

// Lack of space does not make a replica lost.
func TestReplicaWithoutSpaceToOpenIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		n.fs.Crash(crashfs.CrashOptions{})
		n.stop()
		testutil.Must(t, n.fs.Remove(n.folder(topic, 0)+"/00000000000000000000.idx"))
		fault := n.fs.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: "00000000000000000000.idx", Err: vfs.ErrNoSpace, Repeat: true})
		n.start()
		testutil.Eventually(t, "a start without space", func() bool { return n.logs.Has("no space left") })
		if err := n.host.ReplicaFailed(topic.ID, 0); err != nil {
			t.Errorf("out of its group for good: %v", err)
		}
		fault.Remove()
		c.produce(topic, 0, 2)
	})
}

// Running out of file descriptors says nothing about a replica, whether it is being created or
// opened. Topics can be deleted meanwhile, which frees descriptors.
func TestReplicaWithoutDescriptorsIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		old, topic := c.create("old", 1), c.create("orders", 1)
		c.produce(old, 0, 1)
		c.produce(topic, 0, 1)
		making := n.fs.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: "/topics/new", Err: syscall.EMFILE, Repeat: true})
		added := c.create("new", 1)
		testutil.Eventually(t, "a creation without descriptors", func() bool { return n.logs.Has("create replica new/0") })
		n.stop()
		making.Remove()
		for _, missing := range []error{syscall.EMFILE, syscall.ENFILE} {
			before := n.logs.Count("open replica orders/0")
			opening := n.fs.Inject(crashfs.Fault{Op: crashfs.OpOpen, PathContains: "/topics/orders", Err: missing, Repeat: true})
			n.start()
			c.produce(added, 0, 1)
			testutil.Eventually(t, "an opening without descriptors", func() bool { return n.logs.Count("open replica orders/0") > before })
			if err := n.host.ReplicaFailed(topic.ID, 0); err != nil {
				t.Errorf("out of its group for good: %v", err)
			}
			if missing == syscall.ENFILE {
				c.remove(old)
				testutil.Eventually(t, "the deleted topic's folder to go", func() bool {
					_, err := n.fs.Stat(n.folder(old, 0))
					return err != nil
				})
			}
			opening.Remove()
			c.produce(topic, 0, 1)
			c.ready()
			n.stop()
		}
		n.start()
		c.ready()
	})
}

// What an operator or a tool left in the topics directory is left alone, and does not keep the
// broker from becoming ready.
func TestForeignFilesInTheTopicsDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		n.stop()
		testutil.Must(t, vfs.WriteFile(n.fs, "/data/topics/notes.txt", []byte("do not touch")))
		testutil.Must(t, n.fs.MkdirAll("/data/topics/lost+found"))
		n.start()
		c.ready()
		if _, err := n.fs.Stat("/data/topics/notes.txt"); err != nil {
			t.Errorf("the file is gone: %v", err)
		}
	})
}

// A node that stops before it has opened its replicas knows nothing about their tails. With a
// clean-stop mark, the next start would mistake a write torn by an earlier crash for corruption.
func TestStopBeforeRecoveryIsNotClean(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		for _, n := range c.nodes {
			n.fs.Crash(crashfs.CrashOptions{})
		}
		for _, n := range c.nodes {
			n.stop()
		}
		alone := c.nodes[0]
		alone.start() // no majority: its replicas stay closed
		testutil.Must(t, alone.host.Shutdown(t.Context()))
		alone.host = nil
		node, err := datadir.Open(alone.fs, "/data", alone.id)
		testutil.Must(t, err)
		if node.CleanStop() {
			t.Error("the stop counts as clean")
		}
		testutil.Must(t, node.Close())
		for _, n := range c.nodes {
			n.start()
		}
		c.ready()
		c.produce(topic, 0, 2)
		testutil.Must(t, alone.host.Shutdown(t.Context()))
		alone.host = nil
		node, err = datadir.Open(alone.fs, "/data", alone.id)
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
		c := newHosts(t, 3)
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		n := c.nodes[1]
		n.hasReplica(topic, 0)
		n.stop()
		testutil.Must(t, vfs.WriteFile(n.fs, n.folder(topic, 0)+"/00000000000000000000-100.torn", []byte("cut")))
		for range 2 {
			n.start()
			n.hasReplica(topic, 0)
			p, _ := n.host.Partition(topic.ID, 0)
			c.produce(topic, 0, 2)
			testutil.Eventually(t, "the end of the probation", func() bool { return !replica.Inspect(p).OnProbation() })
			if _, err := n.fs.Stat(n.folder(topic, 0) + "/00000000000000000000-100.torn.kept"); err != nil {
				t.Errorf("what was cut is not kept: %v", err)
			}
			n.stop()
		}
	})
}

// The operator learns that the vote file is corrupt rather than missing, and where the truncated
// part is kept. The replica is replaced once, and the new one stays.
func TestVoteInDoubtIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 3)
		topic := c.createOn("orders", 1, 2, 3)
		c.produceMany(topic, 0, 5)
		n := c.nodes[1]
		n.hasReplica(topic, 0)
		old := c.incarnation(topic, 2)
		n.stop()
		data, err := vfs.ReadFile(n.fs, "/data/votes.log", 64<<20)
		testutil.Must(t, err)
		end := len(bytes.TrimRight(data, "\x00")) // of the last round
		testutil.Must(t, n.fs.FlipBit("/data/votes.log", int64(end-1)*8))
		n.start()
		testutil.Eventually(t, "another replica", func() bool { return c.incarnation(topic, 2) != old })
		if !n.logs.Has(replicastore.ErrVotesInDoubt.Error()) || !n.logs.Has("kept as votes.log.torn") {
			t.Error("it was not said that the votes are in doubt, and where they are")
		}
		if _, err := n.fs.Stat("/data/votes.log.torn"); err != nil {
			t.Errorf("what was cut is not there: %v", err)
		}
		c.settledOn(topic, 1, 2, 3)
		now := c.incarnation(topic, 2)
		n.stop()
		c.produceMany(topic, 5, 10)
		n.start()
		c.ready()
		c.settledOn(topic, 1, 2, 3)
		c.equal(topic, 0, 10, 1, 2, 3)
		if c.incarnation(topic, 2) != now {
			t.Error("it was replaced again")
		}
	})
}

// A retry after a failed sync could make the index seem durable when it is not. A replica that has
// acknowledged records would then be created again.
func TestIndexThatCannotBeRaisedStopsTheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		n.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "node.json"})
		c.create("orders", 1)
		testutil.Eventually(t, "the end of the process", func() bool { return n.logs.Has("storage failed") })
	})
}

// A topic's directory cannot be created, for example because a file has its name. Later topics are
// served, and the topic is neither taken for lost nor created twice.
func TestTopicThatCannotBeCreatedBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		fault := n.fs.Inject(crashfs.Fault{Op: crashfs.OpMkdir, PathContains: "/topics/bad", Err: fs.ErrPermission, Repeat: true})
		bad := c.create("bad", 2)
		good := c.create("good", 1)
		c.produce(good, 0, 1)
		if n.host.Node.MetadataIndex() < good.Index || !n.host.Node.MayMake(bad.Index) || n.host.Node.MayMake(good.Index) {
			t.Errorf("after topics %d, which failed, and %d: %+v", bad.Index, good.Index, n.host.Node.State())
		}
		for range 2 {
			n.fs.Crash(crashfs.CrashOptions{})
			n.stop()
			n.start()
			n.failedWith(bad, 0, fs.ErrPermission)
			c.ready()
			c.produce(good, 0, 2)
		}
		late := c.create("late", 1)
		c.produce(late, 0, 1)
		fault.Remove()
		c.produce(bad, 0, 1)
		c.produce(bad, 1, 1)
		if n.host.Node.MayMake(bad.Index) || n.host.Node.MetadataIndex() < late.Index {
			t.Errorf("after topic %d was made: %+v", bad.Index, n.host.Node.State())
		}
		n.fs.Crash(crashfs.CrashOptions{})
		n.stop()
		testutil.Must(t, n.fs.RemoveAll(n.folder(bad, 0)))
		n.start()
		n.failedWith(bad, 0, replicaset.ErrLostReplica) // once
		c.produce(bad, 1, 2)
		c.produce(good, 0, 3)
	})
}

// A deleted topic that cannot be removed does not block others.
func TestTopicThatCannotBeRemovedBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		stuck, old := c.create("stuck", 1), c.create("old", 1)
		c.produce(stuck, 0, 1)
		c.produce(old, 0, 1)
		fault := n.fs.Inject(crashfs.Fault{Op: crashfs.OpRemove, PathContains: "/topics/stuck", Err: fs.ErrPermission, Repeat: true})
		c.remove(stuck)
		c.remove(old)
		gone := func(topic *metadata.Topic) func() bool {
			return func() bool {
				_, err := n.fs.Stat(n.folder(topic, 0))
				return err != nil
			}
		}
		testutil.Eventually(t, "the other topic's folder to go", gone(old))
		n.stop()
		n.start()
		c.ready()
		fault.Remove()
		testutil.Eventually(t, "the folder to go", gone(stuck))
	})
}

// A quarantine name that cannot be checked is not used, and does not cause an endless search for
// another.
func TestQuarantineThatCannotBeReadIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		topic := c.create("orders", 1)
		c.produce(topic, 0, 1)
		n.stop()
		folder := "7-" + segment.NewTopicID().String()
		testutil.Must(t, n.fs.MkdirAll("/data/topics/orders/"+folder))
		testutil.Must(t, n.fs.MkdirAll("/data/quarantine/orders-"+folder)) // the name is taken
		fault := n.fs.Inject(crashfs.Fault{Op: crashfs.OpStat, PathContains: "/data/quarantine/", Err: syscall.EIO, Repeat: true})
		n.start()
		testutil.Eventually(t, "a word about it", func() bool { return n.logs.Has("set unknown folders aside") })
		if _, err := n.fs.Stat("/data/topics/orders/" + folder); err != nil {
			t.Errorf("the folder was moved somewhere: %v", err)
		}
		fault.Remove()
		c.ready()
		if _, err := n.fs.Stat("/data/quarantine/orders-" + folder + ".1"); err != nil {
			t.Errorf("the folder is not in the quarantine under the next name: %v", err)
		}
		c.produce(topic, 0, 2)
	})
}

// Otherwise votes.log would grow with every topic that ever existed.
func TestVotesOfADeletedReplicaAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newHosts(t, 1)
		n := c.nodes[0]
		topic := c.create("orders", 2)
		c.produce(topic, 0, 1)
		c.produce(topic, 1, 1)
		if got := len(n.host.Votes.Groups()); got != 2 {
			t.Fatalf("%d groups have votes, want 2", got)
		}
		c.remove(topic)
		testutil.Eventually(t, "the topic's folder to go", func() bool {
			_, err := n.fs.Stat(n.folder(topic, 1))
			return err != nil
		})
		testutil.Eventually(t, "the confirmation", func() bool {
			_, there := n.host.Meta.View().Deletion(topic.ID)
			return !there
		})
		if left := n.host.Votes.Groups(); len(left) != 0 {
			t.Errorf("votes of %v are left", left)
		}
	})
}

// isBeingDeleted reports whether the view has a delete record for a topic.
func isBeingDeleted(view *metadata.View, id segment.TopicID) bool {
	_, ok := view.Deletion(id)
	return ok
}
