package floor_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Nodes that announce these levels stand in for earlier releases. Package compat runs the real ones.
const (
	oldLevel      = metadata.MinLevel - 1
	previousLevel = metadata.MinLevel
)

// stored is how many records a cluster has before its upgrade.
const stored = 5

// aWhile is long enough for a wait to be logged, and for many attempts to end it.
const aWhile = 5 * time.Second

const rollThrough = "roll through " + metadata.MinRelease + ", beginning with this broker, or stop all brokers and start all"

// supporting lets a node stand in for the release of a level.
func supporting(level metadata.Level) func(*host.Config) {
	return func(c *host.Config) { c.Version = metadata.JoinVersion("earlier", level) }
}

// without is --upgrade-without.
func without(nodes ...metadata.NodeID) func(*host.Config) {
	return func(c *host.Config) { c.UpgradeWithout = nodes }
}

// cluster is a cluster with one partition, of which each node has a replica.
type cluster struct {
	*hosttest.Cluster
	topic        *metadata.Topic
	incarnations []metadata.Incarnation
}

// newOldCluster returns a running cluster that a release of a level has founded and filled.
func newOldCluster(t *testing.T, count int, level metadata.Level) *cluster {
	var disks []*crashfs.FS
	for seed := range count {
		disks = append(disks, crashfs.New(int64(seed)))
	}

	c := &cluster{Cluster: hosttest.NewOnVolumes(t, 1<<20, disks...)}
	c.restart(c.Nodes, supporting(level))
	c.AwaitReady()

	c.topic = c.Create("orders", 1)
	c.ProduceMany(c.topic, 0, stored)
	for _, n := range c.Nodes {
		c.AwaitRecords(c.topic, n.ID, stored)
		c.incarnations = append(c.incarnations, n.Host.Node.Incarnation())
	}
	return c
}

// copyOf returns a stopped cluster on copies of the disks of a stopped one.
func copyOf(t *testing.T, original *cluster) *cluster {
	var disks []*crashfs.FS
	for _, n := range original.Nodes {
		disks = append(disks, n.FS.Clone(int64(n.ID)))
	}
	return &cluster{Cluster: hosttest.NewOnVolumes(t, 1<<20, disks...), topic: original.topic, incarnations: original.incarnations}
}

func (c *cluster) stop(nodes ...*hosttest.Node) {
	for _, n := range nodes {
		n.Stop()
	}
}

// restart stops some nodes, and then starts them all.
func (c *cluster) restart(nodes []*hosttest.Node, changes ...func(*host.Config)) {
	c.Helper()
	c.stop(nodes...)
	for _, n := range nodes {
		testutil.Must(c, n.TryStart(changes...))
	}
}

// wantWhole expects the running nodes to serve all records at exactly a level, as who they were.
func (c *cluster) wantWhole(level metadata.Level, records uint64) {
	c.Helper()
	c.AwaitReady()

	for i, n := range c.Nodes {
		if n.Host == nil {
			continue
		}
		c.AwaitEqualLogs(c.topic, 0, records, n.ID)

		view := n.Host.Meta.View()
		if view.Level() != level || view.TargetLevel() != level || c.format(n) != level.Format() {
			c.Errorf("node %d has level %d, target %d and format %d, want level %d", n.ID, view.Level(), view.TargetLevel(), c.format(n), level)
		}
		if n.Host.Node.Incarnation() != c.incarnations[i] || testutil.IsOnDisk(n.FS, "/data/quarantine") {
			c.Errorf("node %d has given up its disk or a replica", n.ID)
		}
		if reason := n.Host.Meta.BelowFloor(); reason != "" {
			c.Errorf("node %d serves, and says: %s", n.ID, reason)
		}
	}
}

// wantWaiting expects a node to stay below the floor, and to say why.
func (c *cluster) wantWaiting(n *hosttest.Node, reason string) {
	c.Helper()
	n.AwaitWaiting(reason)

	ctx, cancel := context.WithTimeout(c.Context(), aWhile)
	defer cancel()
	if n.Host.WaitReady(ctx) == nil || n.Host.Replicas.Len() > 0 {
		c.Fatalf("node %d is ready, or runs a replica", n.ID)
	}
	if !n.Logs.Has(reason) {
		c.Errorf("the log of node %d lacks %q", n.ID, reason)
	}
}

func (c *cluster) format(n *hosttest.Node) segment.Format {
	format, err := datadir.CheckFormat(n.FS, "/data")
	testutil.Must(c, err)
	return format
}

// contents returns the files below a directory, without those that the metadata group writes, and
// without the votes, which each start rewrites in the format of the base level.
func (c *cluster) contents(disk *crashfs.FS, dir string) map[string]string {
	names, err := disk.List(dir)
	testutil.Must(c, err)

	files := map[string]string{}
	for _, name := range names {
		full := path.Join(dir, name)
		info, err := disk.Stat(full)
		testutil.Must(c, err)

		switch {
		case name == datadir.MetadataName || name == datadir.NodeFileName || strings.Contains(name, "vote"):
		case info.IsDir():
			maps.Copy(files, c.contents(disk, full))
		default:
			data, err := vfs.ReadFile(disk, full, 1<<30)
			testutil.Must(c, err)
			files[full] = string(data)
		}
	}
	return files
}

func TestAllBrokersStartAtExactlyTheFloor(t *testing.T) {
	for _, count := range []int{1, 3} {
		for _, level := range []metadata.Level{metadata.BaseLevel, oldLevel} {
			synctest.Test(t, func(t *testing.T) {
				c := newOldCluster(t, count, level)
				c.restart(c.Nodes)
				c.wantWhole(metadata.MinLevel, stored)

				c.restart(c.Nodes, supporting(previousLevel))
				c.wantWhole(metadata.MinLevel, stored)
			})
		}
	}
}

func TestBrokerWaitsBesideOldOnesAndCanGoBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOldCluster(t, 3, oldLevel)
		first := c.Nodes[0]
		first.Stop()
		before := c.contents(first.FS, "/data")

		first.Start()
		c.wantWaiting(first, "an older version runs on brokers 2, 3: "+rollThrough)
		c.ProduceMany(c.topic, stored, 2*stored)

		ctx, cancel := context.WithTimeout(t.Context(), aWhile)
		defer cancel()
		_, _, err := first.Host.Meta.Change(ctx, &metadata.DeleteTopic{ID: c.topic.ID})
		if !errors.Is(err, metagroup.ErrMetadataUnavailable) {
			t.Errorf("a change below the floor: %v", err)
		}

		ctx, cancel = context.WithTimeout(t.Context(), aWhile)
		defer cancel()
		if first.Host.Meta.CaughtUp(ctx) == nil {
			t.Error("the metadata may be served below the floor")
		}

		testutil.Must(t, first.Host.Shutdown(t.Context()))
		if after := c.contents(first.FS, "/data"); !maps.Equal(before, after) {
			t.Errorf("files have changed: there were %q, and there are %q", slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after)))
		}
		if first.Host.Node.State().Clean {
			t.Error("a stop without recovered replicas is marked as clean")
		}

		c.restart(c.Nodes[:1], supporting(oldLevel))
		c.wantWhole(oldLevel, 2*stored)
	})
}

func TestWaitingBrokerLeavesTheMetadataToOldOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOldCluster(t, 3, oldLevel)
		waiting, old := c.Nodes[:2], c.Nodes[2:]

		// Without the old broker, one of the others must lead.
		c.stop(old...)
		c.restart(waiting)
		c.wantWaiting(waiting[0], "no response from broker 3")

		c.restart(old, supporting(oldLevel))
		time.Sleep(time.Minute)
		if leader, _ := waiting[0].Host.Meta.Leader(); leader != old[0].ID {
			t.Errorf("broker %d leads the metadata, and serves no client", leader)
		}
	})
}

// A release that ignores seals may have run between two starts, and taken writes for any time.
func TestSealSurvivesTheFloorOnlyIfNoOtherReleaseCanHaveRun(t *testing.T) {
	const levelOfBothKinds = metadata.IdentityLevel - 1

	for _, ranBetween := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newOldCluster(t, 1, levelOfBothKinds)
			n := c.Nodes[0]
			b, _ := n.Host.Meta.View().Broker(n.ID)
			c.Change(c.topic.Seal(metadata.Starts{n.ID: b.Start}))

			if ranBetween {
				c.restart(c.Nodes, supporting(levelOfBothKinds))
				c.AwaitReady()
			}
			c.restart(c.Nodes)
			c.AwaitReady()

			topic, _ := n.Host.Meta.View().Topic(c.topic.ID)
			if topic.Sealed() == ranBetween {
				t.Errorf("another release ran: %t; the topic is sealed: %t", ranBetween, topic.Sealed())
			}
		})
	}
}

// An operator rolls on although the first broker is not ready. The last restart ends the outage.
func TestRollPastTheWaitingBrokersEndsAtTheFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOldCluster(t, 3, oldLevel)
		for i, n := range c.Nodes[:2] {
			c.restart(c.Nodes[i : i+1])
			c.wantWaiting(n, rollThrough)
		}

		c.restart(c.Nodes[2:])
		c.wantWhole(metadata.MinLevel, stored)
		synctest.Wait()
		if !c.Nodes[0].Logs.Has("can go back to " + metadata.MinRelease + ", but no further") {
			t.Error("the log does not say that the way back has changed")
		}
	})
}

func TestBrokerThatIsGoneKeepsItsReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOldCluster(t, 3, oldLevel)
		running, gone := c.Nodes[:2], c.Nodes[2]
		gone.Stop()

		c.restart(running)
		c.wantWaiting(running[0], "--upgrade-without 3")

		c.restart(running, without(3))
		c.wantWhole(metadata.MinLevel, stored)
		c.ProduceMany(c.topic, stored, 2*stored)
		if !running[0].Logs.Has("remove --upgrade-without") {
			t.Error("the log does not ask to remove the flag")
		}

		// The others start from snapshots in which one registration lacks the level.
		for _, n := range running {
			n.LengthenMetadata(3)
			n.SnapshotMetadata()
		}
		c.restart(running)
		c.AwaitReady()

		c.restart(c.Nodes[2:], supporting(oldLevel))
		c.wantWaiting(gone, fmt.Sprintf("broker 3 runs a version that supports only up to level %d", oldLevel))

		c.restart(c.Nodes[2:])
		c.wantWhole(metadata.MinLevel, 2*stored)
	})
}

func TestFlagDoesNotPassOverOtherBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOldCluster(t, 3, oldLevel)
		running, third := c.Nodes[:2], c.Nodes[2]

		c.restart(running, without(3))
		for _, n := range running {
			c.wantWaiting(n, "--upgrade-without 3 is ignored, since that broker runs")
		}

		// A broker that has been seen may only be pausing.
		third.Stop()
		c.wantWaiting(running[0], "--upgrade-without 3 is ignored, since that broker ran")

		c.stop(running...)
		c.restart(running[:1], without(2, 3))
		c.wantWaiting(running[0], "recover-metadata")

		c.restart(running, without(7))
		c.wantWaiting(running[0], "--upgrade-without 7 is ignored, since no such broker is registered")

		c.restart(c.Nodes, supporting(oldLevel))
		c.wantWhole(oldLevel, stored)
	})
}

func TestRecoveryOfTheMetadataImpliesTheFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOldCluster(t, 3, oldLevel)
		c.topic = c.CreateOn("alone", 1)
		c.ProduceMany(c.topic, 0, stored)
		c.stop(c.Nodes...)

		survivor := c.Nodes[0]
		testutil.Must(t, survivor.RecoverMetadata(2, 3))
		if c.format(survivor) != oldLevel.Format() {
			t.Error("the recovery has closed the way back")
		}

		survivor.Start()
		testutil.Must(t, survivor.Host.Meta.CaughtUp(c.BoundedContext()))
		c.AwaitEqualLogs(c.topic, 0, stored, 1)
		if level := survivor.Host.Meta.View().Level(); level != metadata.MinLevel {
			t.Errorf("the level is %d", level)
		}
	})
}

// The metadata of a new disk passes through the old levels of a cluster that has left them.
func TestBrokerThatIsBehindDoesNotTakeTheClusterForOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newOldCluster(t, 3, oldLevel)
		c.restart(c.Nodes)
		c.AwaitReady()

		fourth := c.Join()
		defer fourth.Stop()
		if fourth.Logs.Has("this version serves") {
			t.Error("the new broker has judged the cluster by an old view")
		}
	})
}

func TestNewClusterIsNeverBelowTheFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{Cluster: hosttest.NewOnVolumes(t, 1<<20, crashfs.New(1), crashfs.New(2), crashfs.New(3))}
		c.restart(c.Nodes[:2])
		c.restart(c.Nodes[2:], supporting(oldLevel))

		c.Nodes[2].AwaitWaiting(fmt.Sprintf("supports only up to level %d", oldLevel))
		testutil.Must(t, c.Nodes[0].Host.Meta.CaughtUp(c.BoundedContext()))
		if view := c.Nodes[0].Host.Meta.View(); view.Level() != metadata.MinLevel || view.Founders() == 0 {
			t.Errorf("the level is %d, and the bootstrap waits for %d founders", view.Level(), view.Founders())
		}

		c.restart(c.Nodes[2:])
		c.AwaitReady()
		if level := c.Nodes[0].Host.Meta.View().Level(); level != metadata.NewestLevel {
			t.Errorf("the bootstrap ends at level %d", level)
		}
	})
}

// TestCrashAtEachStep cuts the power of one broker at each change of its disk, from its first start with
// this version until the floor is in force.
func TestCrashAtEachStep(t *testing.T) {
	for name, tt := range map[string]struct {
		brokers, running int
		gone             []metadata.NodeID
	}{
		"a single broker":    {brokers: 1, running: 1},
		"three brokers":      {brokers: 3, running: 3},
		"one of three, gone": {brokers: 3, running: 2, gone: []metadata.NodeID{3}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var old *cluster
			synctest.Test(t, func(t *testing.T) {
				old = newOldCluster(t, tt.brokers, oldLevel)
				old.stop(old.Nodes...)
			})

			steps := 0
			for victim := range min(tt.running, 2) {
				for nth, crashed := 1, true; crashed; nth++ {
					synctest.Test(t, func(t *testing.T) {
						crashed = copyOf(t, old).upgradeWithCrash(tt.running, victim, nth, without(tt.gone...))
					})
					steps++
				}
			}
			if steps < 10 {
				t.Errorf("the migration has only %d steps", steps)
			}
		})
	}
}

// upgradeWithCrash starts the first nodes with this version, and crashes one of them at a change of its
// disk. It reports whether that change came before the floor.
func (c *cluster) upgradeWithCrash(running, victim, nth int, flag func(*host.Config)) (crashed bool) {
	n := c.Nodes[victim]
	disk := n.FS

	ctx, cut := context.WithCancel(c.BoundedContext())
	defer cut()
	fault := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() {
		disk.Crash(crashfs.CrashOptions{})
		cut()
	}})

	for _, other := range c.Nodes[:running] {
		if err := other.TryStart(flag); err != nil && (other != n || ctx.Err() == nil) {
			c.Fatal(err)
		}
	}
	if n.Host != nil {
		_ = n.Host.Meta.AwaitFloor(ctx) // it fails after the crash
	}
	fault.Remove()
	synctest.Wait()

	crashed = errors.Is(ctx.Err(), context.Canceled)
	if crashed {
		fmt.Fprintf(n.Logs, "crashed at change %d\n", nth)
		c.restart([]*hosttest.Node{n}, flag)
	}

	c.wantWhole(metadata.MinLevel, stored)
	return crashed
}
