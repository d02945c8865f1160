package host_test

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/repair/offline"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// writeFor produces one value a second from a value on, and returns the next value.
func writeFor(c *hosttest.Cluster, topic *metadata.Topic, from uint64, seconds uint64) uint64 {
	for value := from; value < from+seconds; value++ {
		c.ProduceMany(topic, value, value+1)
		time.Sleep(time.Second)
	}
	return from + seconds
}

func TestRecentCopyJoinsEmpty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := written(t)
		restored := c.Nodes[1]
		before := restored.Host.Node.Incarnation()
		snapshot := restored.FS.Clone(7)
		next := writeFor(c, topic, 10, 12)

		restored.Stop()
		restored.FS = snapshot
		restored.Start()
		c.AwaitReady()

		if restored.Host.Node.Incarnation() == before {
			t.Fatal("a copy from 12 seconds ago passes for the disk")
		}
		c.AwaitEqualLogs(topic, 0, next, 1, 2, 3)
	})
}

func TestIdleClusterDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := written(t)
		time.Sleep(15 * time.Second)
		before := c.Nodes[0].Host.Node.Starts()

		time.Sleep(time.Minute)
		if now := c.Nodes[0].Host.Node.Starts(); now != before {
			t.Errorf("the counter rose from %d to %d without a write", before, now)
		}
	})
}

// forgottenWrites copies the disk of node 2, writes without node 3, and gives node 2 its copy. Only node
// 1 then has the values from 10 to below next. All nodes are stopped, or node 1 is cut off if it runs on.
func forgottenWrites(t *testing.T, firstRunsOn bool) (c *hosttest.Cluster, topic *metadata.Topic, next uint64) {
	c, topic = written(t)
	snapshot := c.Nodes[1].FS.Clone(7)
	c.Nodes[2].Stop()
	next = writeFor(c, topic, 10, 3)

	if firstRunsOn {
		c.Nodes[0].Kill()
	} else {
		c.Nodes[0].Stop()
	}
	c.Nodes[1].Stop()
	c.Nodes[1].FS = snapshot
	return c, topic, next
}

// goOnWithoutTheFirst starts nodes 2 and 3, and lets them count beyond all that node 1 has seen.
func goOnWithoutTheFirst(c *hosttest.Cluster, topic *metadata.Topic) {
	majority := *c
	majority.Nodes = c.Nodes[1:]
	for _, n := range majority.Nodes {
		n.Start()
	}

	for range 10 {
		majority.Produce(topic, 0, 999)
		time.Sleep(time.Second)
	}
}

func TestSurvivorKeepsWhatTheMajorityForgot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, _ := forgottenWrites(t, false)
		goOnWithoutTheFirst(c, topic)

		survivor := c.Nodes[0]
		survivor.Logs = &testutil.LogBuffer{}
		survivor.Start()
		survivor.AwaitWaiting("millrace debug reset-node /data")
		c.Nodes[2].AwaitOutsider(1, claim.OtherHistory)

		// The majority's own restarts are not held up by the broker that waits.
		for _, n := range c.Nodes[1:] {
			n.Stop()
		}
		for _, n := range c.Nodes[1:] {
			n.Start()
		}
		c.Produce(topic, 0, 999)
		survivor.AwaitWaiting("millrace debug reset-node /data")
		if survivor.Logs.Has("metadata replica runs") {
			t.Error("the survivor has run Raft")
		}

		survivor.Stop()
		reset, err := offline.PlanNodeReset(survivor.FS.Mount(), "/data", survivor.ID)
		testutil.Must(t, err)
		testutil.Must(t, reset.Do(), reset.Close())
		survivor.Start()
		c.AwaitReady()
		testutil.Eventually(t, "its replica to be kept", func() bool { return survivor.QuarantinedOf(topic) == 1 })
	})
}

func TestRunningSurvivorKeepsWhatTheMajorityForgot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, next := forgottenWrites(t, true)
		survivor := c.Nodes[0]
		before := testutil.Values(t, hosttest.PartitionOn(t, survivor, topic).Log())
		if uint64(len(before)) < next {
			t.Fatalf("the survivor has only %d values", len(before))
		}
		goOnWithoutTheFirst(c, topic)

		c.Network.RestoreAll()
		c.Nodes[2].AwaitOutsider(1, claim.OtherHistory)
		time.Sleep(time.Minute)
		hosttest.RequireExtends(t, before, testutil.Values(t, hosttest.PartitionOn(t, survivor, topic).Log()))
	})
}

// If the survivor is there in time, nothing is lost and nobody has to act.
func TestSurvivorThatStartsInTimeRepairsTheRestore(t *testing.T) {
	for _, order := range [][]int{{0, 1, 2}, {1, 0, 2}, {2, 0, 1}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, topic, next := forgottenWrites(t, false)
				for _, i := range order {
					c.Nodes[i].Start()
					time.Sleep(time.Second)
				}

				c.AwaitReady()
				c.AwaitEqualLogs(topic, 0, next, 1, 2, 3)
			})
		})
	}
}

func TestAllDisksAreRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := written(t)
		before := incarnations(c)

		next := uint64(10)
		var snapshots []*crashfs.FS
		var latest *metadata.Topic // only the newest snapshot has it
		for _, n := range c.Nodes {
			latest = c.CreateOn(fmt.Sprint("before-", n.ID), 1, 2, 3)
			c.ProduceMany(latest, 0, 3)
			next = writeFor(c, topic, next, 12)
			c.AwaitEqualLogs(topic, 0, next, 1, 2, 3)
			snapshots = append(snapshots, n.FS.Clone(7))
		}
		writeFor(c, topic, next, 3)

		for i, n := range c.Nodes {
			n.Stop()
			n.FS = snapshots[i]
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		older, newest := c.Nodes[:2], c.Nodes[2]
		for _, n := range older {
			n.AwaitWaiting("millrace debug accept-restore /data")
		}

		// The two older disks are a majority, but must not go on without the newest.
		newest.Stop()
		for _, n := range older {
			acceptRestore(n)
		}
		time.Sleep(10 * time.Second)
		for _, n := range older {
			n.AwaitWaiting("start node 3")
		}

		// Its replicas start late, as after a long recovery of their logs.
		slow := newest.FS.Inject(crashfs.Fault{Op: crashfs.OpOpen, PathContains: "/topics/before-3", Err: syscall.EMFILE, Repeat: true})
		newest.Start()
		time.Sleep(40 * time.Second)
		slow.Remove()

		c.AwaitReady()
		c.AwaitEqualLogs(latest, 0, 3, 1, 2, 3)
		c.AwaitEqualLogs(topic, 0, next, 1, 2, 3)
		requireUnharmed(c, topic, before, next)

		// The acceptance is used up: the next start waits for no third broker.
		time.Sleep(time.Second) // the replicas end their probation
		for _, n := range c.Nodes {
			n.Stop()
		}
		for _, n := range older {
			n.Start()
		}
		c.Produce(topic, 0, next+5)
	})
}

// Two restored disks must not wipe themselves for a leader whose majority they were a moment ago.
func TestOldCopiesWaitForAConfirmedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := written(t)
		before := incarnations(c)

		leader, _ := c.Nodes[0].Host.Meta.Leader()
		snapshots := map[*hosttest.Node]*crashfs.FS{}
		for _, n := range c.Nodes {
			if n.ID != leader {
				snapshots[n] = n.FS.Clone(7)
			}
		}
		writeFor(c, topic, 10, 12)

		for n := range snapshots {
			n.Stop()
		}
		for n, snapshot := range snapshots {
			n.FS = snapshot
			n.Start()
		}
		time.Sleep(10 * time.Second)

		for n := range snapshots {
			n.AwaitWaiting("accept-restore")
			if n.Host.Node.Incarnation() != before[n.ID] {
				t.Errorf("node %d has given up its identity", n.ID)
			}
		}
	})
}

func TestGivenUpDisksThatStartFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := written(t)
		before := incarnations(c)
		survivor, givenUp := c.Nodes[0], c.Nodes[1:]
		for _, n := range c.Nodes {
			n.Stop()
		}
		testutil.Must(t, survivor.RecoverMetadata(2, 3))

		for _, n := range givenUp {
			n.Start()
		}
		c.AwaitReady()
		survivor.Start()

		for _, n := range givenUp {
			testutil.Eventually(t, "a given-up broker to stop", n.Host.Failed)
			if n.Host.Node.Incarnation() != before[n.ID] || testutil.IsOnDisk(n.FS, "/data/quarantine") {
				t.Errorf("node %d has changed its disk while it ran", n.ID)
			}
		}
		for _, n := range givenUp {
			n.Stop()
			n.Start()
		}

		testutil.Eventually(t, "three voters", func() bool { return countVoters(t, survivor) == 3 })
		c.MustRecover(survivor, topic, survivor.ID, 2, 3)
		c.AwaitReady()
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
	})
}

func TestOneOfTwoBrokersStartsWithoutTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		c.Join()
		topic := c.CreateOn("orders", 1)
		next := writeFor(c, topic, 0, 3)

		for _, n := range c.Nodes {
			n.Stop()
		}
		c.Nodes[0].Start()
		next = writeFor(c, topic, next, 3)

		c.Nodes[1].Start()
		c.AwaitReady()
		c.AwaitEqualLogs(topic, 0, next, 1)
	})
}

// acceptRestore stops a node, accepts its disk, and starts it again.
func acceptRestore(n *hosttest.Node) {
	n.Stop()
	_, err := offline.AcceptRestore(n.FS.Mount(), "/data", hosttest.ModelStores)
	testutil.Must(n.Cluster, err)
	n.Start()
}

func TestTwoSnapshotsAndAnEmptyDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := written(t)
		older := c.Nodes[0].FS.Clone(7)
		next := writeFor(c, topic, 10, 12)
		c.AwaitEqualLogs(topic, 0, next, 1, 2, 3)

		for _, n := range c.Nodes {
			n.Stop()
		}
		c.Nodes[0].FS = older
		c.Nodes[2].Wipe()
		for _, n := range c.Nodes {
			n.Start()
		}
		c.Nodes[0].AwaitWaiting("accept-restore")
		acceptRestore(c.Nodes[0])

		testutil.Eventually(t, "the empty disk to join", c.Nodes[2].Host.Node.IsMember)
		c.Nodes[1].AwaitReplica(topic, 0)
		c.Nodes[0].AwaitReplica(topic, 0)
		testutil.Eventually(t, "health to name the partition", func() bool { return len(c.Nodes[2].Host.States.Offline()) == 1 })
		c.MustRecover(c.Nodes[1], topic, raftutil.NoLeader, 3)
		c.AwaitEqualLogs(topic, 0, next, 1, 2, 3)
	})
}

// As an empty broker, it would take away the majority of each partition that the two share.
func TestOldCopyOfOneOfTwoBrokersWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		second := c.Join()
		topic := c.CreateOn("orders", 1, 2)
		c.ProduceMany(topic, 0, 5)
		snapshot := second.FS.Clone(7)
		next := writeFor(c, topic, 5, 12)

		second.Stop()
		second.FS = snapshot
		second.Start()
		time.Sleep(5 * time.Second)
		second.AwaitWaiting("accept-restore")

		acceptRestore(second)
		c.AwaitEqualLogs(topic, 0, next, 1, 2)
	})
}

// The broker that was away learns from the survivor how far the lost disk had come.
func TestBrokerThatCaughtUpNoticesTheRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic, next := forgottenWrites(t, false)
		c.Nodes[0].Start()
		c.Nodes[2].Start()
		c.AwaitEqualLogs(topic, 0, next, 1, 3)

		c.Nodes[0].Stop()
		c.Nodes[1].Start()
		c.Nodes[1].AwaitWaiting("this disk is an old copy")

		c.Nodes[0].Start()
		c.AwaitReady()
		c.AwaitEqualLogs(topic, 0, next, 1, 2, 3)
	})
}
