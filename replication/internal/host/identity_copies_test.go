package host_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

const isACopy = "is a copy of a running broker"

// written returns a cluster of three, with a topic that has the values below 10 on all of them.
func written(t *testing.T) (*hosttest.Cluster, *metadata.Topic) {
	c := hosttest.New(t, 3)
	topic := c.CreateOn("orders", 1, 2, 3)
	c.ProduceMany(topic, 0, 10)
	c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
	return c, topic
}

// incarnations returns those of the running nodes, by id.
func incarnations(c *hosttest.Cluster) map[metadata.NodeID]metadata.Incarnation {
	all := map[metadata.NodeID]metadata.Incarnation{}
	for _, n := range c.Nodes {
		all[n.ID] = n.Host.Node.Incarnation()
	}
	return all
}

// requireUnharmed checks that the nodes are who they were, and that they take and keep more values.
func requireUnharmed(c *hosttest.Cluster, topic *metadata.Topic, before map[metadata.NodeID]metadata.Incarnation, from uint64) {
	c.Helper()
	c.AwaitReady()
	c.ProduceMany(topic, from, from+5)
	c.AwaitEqualLogs(topic, 0, from+5, 1, 2, 3)

	for _, n := range c.Nodes {
		if n.Host.Failed() || n.Host.Node.Incarnation() != before[n.ID] || testutil.IsOnDisk(n.FS, "/data/quarantine") {
			c.Errorf("node %d has stopped, is another incarnation, or has set files aside", n.ID)
		}
	}
}

// startCopies starts copies of the nodes' disks, which join only each other.
func startCopies(nodes ...*hosttest.Node) []*hosttest.Node {
	var join []string
	var copies []*hosttest.Node
	for _, n := range nodes {
		join = append(join, hosttest.CopyAddress(n.ID))
		copies = append(copies, n.Twin(n.FS.Clone(int64(n.ID))))
	}

	for _, twin := range copies {
		twin.StartWithJoin(join...)
	}
	return copies
}

// separate changes the links between all originals and all copies.
func separate(change func(from, to string)) {
	for original := metadata.NodeID(1); original <= 3; original++ {
		for copied := metadata.NodeID(1); copied <= 3; copied++ {
			a, b := transporttest.Host(hosttest.Address(original)), transporttest.Host(hosttest.CopyAddress(copied))
			change(a, b)
			change(b, a)
		}
	}
}

func TestCopiesYieldToRunningBrokers(t *testing.T) {
	for name, count := range map[string]int{"one copy": 1, "all three": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, topic := written(t)
				before := incarnations(c)

				copies := startCopies(c.Nodes[:count]...)
				for _, twin := range copies {
					twin.AwaitWaiting(isACopy)
				}
				c.Nodes[1].AwaitOutsider(1, claim.Copy)
				requireUnharmed(c, topic, before, 10)

				// The copies do not take the chance of a restart, not even of all brokers.
				for _, n := range c.Nodes {
					n.Stop()
				}
				time.Sleep(5 * time.Second)
				for _, n := range c.Nodes {
					n.Start()
				}
				requireUnharmed(c, topic, before, 15)

				for _, twin := range copies {
					twin.AwaitWaiting(isACopy)
					if twin.Logs.Has("metadata replica runs") {
						t.Errorf("the copy of node %d has run Raft", twin.ID)
					}
					twin.Stop()
				}
				testutil.Eventually(t, "the warning to end", func() bool { return len(c.Nodes[1].Host.Meta.Guard().Outsiders()) == 0 })
			})
		})
	}
}

// No peer can tell the copy of the one broker that runs, so it must ask that broker.
func TestCopyAsksItsOwnAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := written(t)
		c.Nodes[1].Stop()
		c.Nodes[2].Stop()

		startCopies(c.Nodes[0])[0].AwaitWaiting(isACopy)
	})
}

// A machine that loses power closes no connection. Its next process is no copy for that.
func TestRestartBehindASilentConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := written(t)
		before := incarnations(c)

		moved := c.Nodes[2]
		moved.ChangeLinks(c.Network.Drop, c.Nodes[:2]...)
		moved.Stop()
		moved.Address = "elsewhere:1"
		moved.Start()

		requireUnharmed(c, topic, before, 10)
	})
}

// Two copies are a majority, and keep dialing the third original. It must not let them in, also when it
// restarts while their originals are down.
func TestHistoriesThatMeetRefuseEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := written(t)
		before := incarnations(c)

		time.Sleep(15 * time.Second) // the originals stay idle, so their counters stand still
		separate(c.Network.Cut)
		rehearsal := *c
		rehearsal.Nodes = startCopies(c.Nodes[1], c.Nodes[2])
		rehearsal.ProduceMany(topic, 10, 11)
		rehearsal.Produce(topic, 0, 999)

		separate(c.Network.Restore)
		c.Nodes[0].AwaitOutsider(2, claim.Copy)
		time.Sleep(time.Second)

		for _, n := range c.Nodes {
			n.Stop()
		}
		c.Nodes[0].Start()
		c.Nodes[0].AwaitOutsider(2, claim.OtherHistory)
		c.Nodes[1].Start()
		c.Nodes[2].Start()
		requireUnharmed(c, topic, before, 10)

		rehearsal.Produce(topic, 0, 1000)
	})
}

func TestEmptyFoldersDoNotReplaceAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := written(t)
		before := incarnations(c)

		leader, _ := c.Nodes[0].Host.Meta.Leader()
		disks := map[*hosttest.Node]*crashfs.FS{}
		for _, n := range c.Nodes {
			if n.ID != leader {
				n.Stop()
				disks[n] = n.FS
			}
		}
		for n := range disks {
			n.Wipe()
			n.Start()
		}
		time.Sleep(5 * time.Second)

		survivor := c.Nodes[leader-1]
		for n := range disks {
			survivor.AwaitOutsider(n.ID, claim.EmptyDisk)
			if survivor.Host.Leaders.Reachable(n.ID) {
				t.Errorf("the empty folder passes for node %d", n.ID)
			}
		}

		// An empty folder that ran on would replace its node as soon as the other's disk gave a majority.
		for n := range disks {
			n.Stop()
		}
		for n, disk := range disks {
			n.FS = disk
			n.Start()
		}
		requireUnharmed(c, topic, before, 10)
	})
}

func TestRefusedEmptyDiskLeavesTheIDToItsOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, topic := written(t)
		before := incarnations(c)

		owner := c.Nodes[0]
		newcomer := owner.Twin(crashfs.New(7))
		newcomer.Start()
		newcomer.AwaitWaiting("node id 1 belongs to the running broker")
		c.Nodes[1].AwaitOutsider(1, claim.IDTaken)

		owner.Stop()
		time.Sleep(10 * time.Second)
		c.Nodes[1].AwaitOutsider(1, claim.IDTaken)
		owner.Start()
		requireUnharmed(c, topic, before, 10)
	})
}

func TestReplacementThatStartedTooEarlyAsksForARestart(t *testing.T) {
	for kind, start := range map[claim.State]func(owner *hosttest.Node) *hosttest.Node{
		claim.Copy: func(owner *hosttest.Node) *hosttest.Node { return startCopies(owner)[0] },
		claim.IDTaken: func(owner *hosttest.Node) *hosttest.Node {
			twin := owner.Twin(crashfs.New(7))
			twin.Start()
			return twin
		},
	} {
		t.Run(string(kind), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := written(t)
				owner, witness := c.Nodes[0], c.Nodes[1]
				second := start(owner)
				witness.AwaitOutsider(1, kind)
				asks := func() bool { return second.Host.Meta.Guard().RestartReason() != "" }

				time.Sleep(3 * time.Second)
				owner.Stop()
				time.Sleep(20 * time.Second)
				if asks() {
					t.Fatal("it asks for a restart while the owner may only be restarting")
				}
				remedy := witness.Host.Meta.Guard().Outsiders()[0].Remedy
				if remedy.Action != tags.ActionRestartBroker {
					t.Errorf("health advises: %v", remedy)
				}

				time.Sleep(20 * time.Second)
				if !asks() {
					t.Fatal("it does not ask for a restart, although the owner stays away")
				}

				// By now it has waited for 45 s beside the owner, so an absence of 40 s says nothing.
				owner.Start()
				time.Sleep(5 * time.Second)
				owner.Stop()
				time.Sleep(40 * time.Second)
				if asks() {
					t.Error("a stranger asks for a restart")
				}
			})
		})
	}
}

func TestRestartedReplacementIsNoOutsider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := written(t)
		owner, witness := c.Nodes[0], c.Nodes[1]
		replacement := owner.Twin(crashfs.New(7))
		replacement.Start()
		witness.AwaitOutsider(1, claim.IDTaken)
		owner.Stop()

		replacement.Stop()
		replacement.Start()
		time.Sleep(2 * time.Second)

		if outsiders := witness.Host.Meta.Guard().Outsiders(); len(outsiders) > 0 {
			t.Errorf("health still says: %s", outsiders[0].Text)
		}
	})
}

func TestFirstBrokerOnANewDiskFoundsNoSecondCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		c.Join()
		c.Join()
		topic := c.CreateOn("orders", 1, 2, 3)
		c.ProduceMany(topic, 0, 10)
		testutil.Eventually(t, "three voters", func() bool { return countVoters(t, c.Nodes[1]) == 3 })

		first := c.Nodes[0]
		first.Stop()
		first.Wipe()
		time.Sleep(time.Minute) // the peers dial as seldom as they ever will
		withoutJoin := func(config *host.Config) { config.Join = nil }
		for range 3 {
			err := first.TryStart(withoutJoin)
			if err == nil || !strings.Contains(err.Error(), "--join") {
				t.Fatalf("a start without --join: %v", err)
			}
		}

		first.Start()
		c.AwaitReady()
		c.AwaitEqualLogs(topic, 0, 10, 1, 2, 3)
	})
}

func TestLoneBrokerStopsWhenItsPeersReturn(t *testing.T) {
	for name, alone := range map[string]bool{"by default": false, "but not with --alone": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := hosttest.New(t, 3)
				first := c.Nodes[0]
				first.ChangeLinks(c.Network.Cut, c.Nodes[1:]...)
				first.Stop()
				first.Wipe()
				testutil.Must(t, first.TryStart(func(config *host.Config) { config.Join, config.Alone = nil, alone }))
				testutil.Must(t, first.Host.WaitReady(c.BoundedContext()))

				c.Network.RestoreAll()
				time.Sleep(time.Second)
				if stopped := first.Logs.Has("second cluster"); stopped == alone {
					t.Errorf("stopped: %t", stopped)
				}

				// The folder holds the second cluster, whatever --join says.
				first.Stop()
				err := first.TryStart(func(config *host.Config) { config.Alone = alone })
				if started := err == nil; started != alone {
					t.Errorf("a start with --join on the same folder: %v", err)
				}
			})
		})
	}
}

// All brokers start once without their volumes, and one gets its volume back.
func TestTwoClustersNameEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := written(t)
		first, volume := c.Nodes[0], c.Nodes[0].FS
		for _, n := range c.Nodes {
			n.Stop()
			n.Wipe()
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		c.AwaitReady()

		first.Stop()
		first.FS = volume
		first.Start()
		c.Nodes[1].AwaitOutsider(1, claim.OtherCluster)
		testutil.Eventually(t, "advice in its log", func() bool { return first.Logs.Has("check that each broker has its volume mounted") })
	})
}

// countVoters returns how many brokers vote in the metadata group.
func countVoters(t *testing.T, at *hosttest.Node) int {
	quorum, err := at.Host.Meta.Quorum(t.Context())
	testutil.Must(t, err)

	voters := 0
	for _, member := range quorum.Members {
		if member.Voter {
			voters++
		}
	}
	return voters
}
