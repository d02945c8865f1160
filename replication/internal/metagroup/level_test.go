package metagroup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// oldVersion makes a node stand in for a release that supports only the floor. Package compat has
// the same cases with the real one.
var oldVersion = metadata.JoinVersion("old", previous)

const (
	newest     = metadata.NewestLevel
	previous   = metadata.MinLevel
	lacksLevel = "runs a version that supports only up to level"
)

// restartAs restarts the node with a version; "" is that of this build.
func (n *testNode) restartAs(version string) *testNode {
	n.stop().version = version
	return n.start()
}

// upgraded returns a cluster of three at the previous level whose nodes all support the newest level.
func (net *testCluster) upgraded() []*testNode {
	nodes := net.bootstrapNodes(3)
	for _, n := range nodes {
		n.restartAs(oldVersion)
	}
	net.settled()
	for _, n := range nodes {
		n.restartAs("").serves()
	}
	net.settled()
	return nodes
}

// dirLevel reads the level from FORMAT.
func (n *testNode) dirLevel() metadata.Level {
	format, err := datadir.CheckFormat(n.fs, "/data")
	testutil.Must(n.net.T, err)
	level := newest
	for level.Format() != format {
		level--
	}
	return level
}

// wantLevel waits until all running nodes have a level in force, and checks their FORMAT.
func (net *testCluster) wantLevel(level metadata.Level) {
	net.Helper()
	for _, n := range net.nodes {
		if n.group == nil {
			continue
		}
		n.serves()
		testutil.Eventually(net.T, fmt.Sprintf("level %d on node %d", level, n.id), func() bool { return n.group.View().Level() == level })
		if target := n.group.View().TargetLevel(); target != level || n.dirLevel() != level {
			net.Fatalf("node %d has target %d and a FORMAT of level %d, want %d", n.id, target, n.dirLevel(), level)
		}
	}
}

// wantLogOfPreviousLevel fails if a log holds a command that would stop an old release.
func (net *testCluster) wantLogOfPreviousLevel() {
	net.Helper()
	net.wantLevel(previous)
	stores := net.leader().group.current().stores
	last, err := stores.LastIndex()
	testutil.Must(net.T, err)
	var entry raft.Log
	for index := last; index > 0 && stores.GetLog(index, &entry) == nil; index-- {
		_, cmd, _, _ := metadata.DecodeCommand(entry.Data)
		if set, ok := cmd.(*metadata.SetLevel); ok && set.Level > previous {
			net.Fatalf("entry %d sets level %d", index, set.Level)
		}
		if confirm, ok := cmd.(*metadata.ConfirmLevel); ok && confirm.Level > previous {
			net.Fatalf("entry %d confirms level %d", index, confirm.Level)
		}
	}
}

func (n *testNode) setLevel(level metadata.Level) error {
	_, err := n.change(&metadata.SetLevel{Level: level})
	return err
}

func wantRefusal(t *testing.T, err error, code metadata.Code, text string) {
	t.Helper()
	if refusal, ok := errors.AsType[*metadata.Refusal](err); !ok || refusal.Code != code || !strings.Contains(refusal.Detail, text) {
		t.Fatalf("got %v, want %v: %s", err, code, text)
	}
}

func TestNewClusterStartsAtTheLevelOfAllItsBrokers(t *testing.T) {
	for _, tt := range []struct {
		versions []string
		want     metadata.Level
	}{
		{[]string{""}, newest}, {[]string{oldVersion}, previous}, {[]string{"", ""}, newest}, {[]string{"", "", ""}, newest},
		{[]string{"", "", oldVersion}, previous}, {[]string{oldVersion, "", ""}, previous},
	} {
		synctest.Test(t, func(t *testing.T) {
			net := newTestCluster(t)
			nodes := net.bootstrapNodes(len(tt.versions))
			for i, n := range nodes {
				n.restartAs(tt.versions[i])
			}
			var first *metadata.View // in which clients are served
			testutil.Must(t, nodes[0].group.WaitView(t.Context(), func(v *metadata.View) bool {
				first = v
				return v.BrokerCount() > 0 && v.Founders() == 0
			}))
			if first.Level() != tt.want || first.FirstLevel() != tt.want {
				t.Errorf("%q: bootstrap ends at level %d with the first level %d, want %d", tt.versions, first.Level(), first.FirstLevel(), tt.want)
			}
			net.wantLevel(tt.want)
		})
	}
}

func TestSingleNodeKeepsItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		n := net.add(1)
		for _, version := range []string{oldVersion, "", oldVersion, ""} {
			n.restartAs(version)
			net.wantLogOfPreviousLevel()
		}
		testutil.Must(t, n.setLevel(newest))
		net.wantLevel(newest)
	})
}

func TestCrashWhileBootstrappingKeepsTheNewestLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for nth, crashed := 1, true; crashed; nth++ {
			net := newTestCluster(t)
			n := net.add(1)
			crashed = n.crashing(nth)
			n.start()
			net.wantLevel(metadata.NewestLevel)
			n.stop()
		}
	})
}

func TestJoiningBrokerTakesTheLevelOfTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.upgraded()
		fourth := net.add(4, nodes[0].address).start()
		net.wantLogOfPreviousLevel()
		fourth.restartAs(oldVersion).serves()
		fourth.restartAs("").serves()
		net.settled()
		testutil.Must(t, fourth.setLevel(newest))
		net.wantLevel(newest)

		// The fifth learns the level from a snapshot.
		for i := range 70 {
			nodes[0].create(fmt.Sprint("t", i))
		}
		testutil.Must(t, net.leader().group.current().raft.Snapshot().Error())
		fifth := net.add(5, nodes[0].address).start()
		testutil.Must(t, fifth.group.WaitView(t.Context(), func(v *metadata.View) bool { return v.Index() > 0 }))
		if fifth.dirLevel() != newest {
			t.Error("a snapshot of the level was published before FORMAT was raised")
		}
		net.wantLevel(newest)
	})
}

func TestRejectedFinalizationChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.upgraded()
		wantRefusal(t, nodes[0].setLevel(99), metadata.InvalidLevel, "level 99 is unknown")
		wantRefusal(t, nodes[0].setLevel(0), metadata.InvalidLevel, "never falls")
		testutil.Must(t, nodes[0].setLevel(previous))
		_, err := nodes[0].change(&metadata.LogOut{})
		wantRefusal(t, err, metadata.LevelTooLow, "millrace cluster upgrade finalize")

		nodes[2].kill() // at once, while it may still count as connected
		wantRefusal(t, nodes[0].setLevel(newest), metadata.BrokerAway, "no response from broker 3")
		nodes[2].restartAs(oldVersion).serves()
		wantRefusal(t, nodes[0].setLevel(newest), metadata.InvalidLevel, "not supported by broker 3")
		net.wantLogOfPreviousLevel()

		nodes[2].restartAs("").serves()
		net.settled()
		testutil.Must(t, nodes[0].setLevel(newest))
		net.wantLevel(newest)
		testutil.Must(t, nodes[1].setLevel(newest))
		wantRefusal(t, nodes[1].setLevel(previous), metadata.InvalidLevel, "never falls")
		net.wantLevel(newest)
	})
}

// A broker that has gone back is connected before it registers, with the same incarnation.
func TestFinalizationAsksEachBrokerForItsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.upgraded()
		leader := net.leader()
		follower := nodes[leader.id%3].stop()
		follower.version = oldVersion
		follower.fs.Inject(crashfs.Fault{Op: crashfs.OpRename, PathContains: "node.json", Nth: 2, Repeat: true, Err: vfs.ErrNoSpace})
		follower.start()
		testutil.Eventually(t, "the connection", func() bool { return leader.mux.Up(follower.id) })
		wantRefusal(t, leader.setLevel(newest), metadata.BrokerAway, fmt.Sprint("broker ", follower.id))
	})
}

// TestCrashWhileFinalizing cuts the power of the leader, and then of a follower, at each change of
// its disk.
func TestCrashWhileFinalizing(t *testing.T) {
	for _, offset := range []metadata.NodeID{0, 1} {
		for nth, crashed := 1, true; crashed; nth++ {
			synctest.Test(t, func(t *testing.T) {
				net := newTestCluster(t)
				nodes := net.upgraded()
				leader := net.leader().id - 1
				victim, other := nodes[(leader+offset)%3], nodes[(leader+2)%3]
				disk, incarnation := victim.fs, victim.node.Incarnation()
				cut := make(chan struct{})
				fault := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() {
					disk.Crash(crashfs.CrashOptions{})
					close(cut)
				}})
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				_, _, _ = other.group.Change(ctx, &metadata.SetLevel{Level: newest})
				_ = other.group.WaitView(ctx, func(v *metadata.View) bool { return v.Level() == newest })
				synctest.Wait()
				fault.Remove()
				select {
				case <-cut:
				default:
					crashed = false
				}
				published := victim.group.View()
				victim.kill()
				view := other.group.View()
				b, _ := view.Broker(victim.id)
				if relied := published.TargetLevel() == newest || view.TargetLevel() == newest && view.Confirmed(b); relied && victim.dirLevel() != newest {
					t.Fatalf("change %d: the level was published or confirmed before FORMAT was durable", nth)
				}

				victim.start()
				net.settled()
				if other.group.View().TargetLevel() == previous { // else it goes on by itself
					testutil.Must(t, other.setLevel(newest))
				}
				net.wantLevel(newest)
				net.sameState()
				if victim.node.Incarnation() != incarnation {
					t.Fatalf("change %d: node %d has given up its incarnation", nth, victim.id)
				}
			})
		}
	}
}

func TestFormatWaitsForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.upgraded()
		leader := net.leader()
		full := nodes[leader.id%3]
		fault := full.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "FORMAT", Repeat: true, Err: vfs.ErrNoSpace})
		testutil.Must(t, leader.setLevel(newest))
		testutil.Eventually(t, "the reason in the log", func() bool { return full.logs.Has("cannot be raised to cluster level") })
		if leader.group.View().Level() != previous || full.group.View().TargetLevel() != previous || full.fatalError() != nil {
			t.Fatalf("the level did not wait for FORMAT, or the node ended: %v", full.fatalError())
		}
		fault.Remove()
		net.wantLevel(newest)
	})
}

// TestFinalizationRacesABrokerThatGoesBack: either nothing is proposed, or the broker cannot take
// part and the level waits for it.
func TestFinalizationRacesABrokerThatGoesBack(t *testing.T) {
	outcomes := map[string]int{}
	for step := range 16 {
		synctest.Test(t, func(t *testing.T) {
			net := newTestCluster(t)
			nodes := net.upgraded()
			leader := net.leader()
			back := nodes[leader.id%3]
			incarnation := back.node.Incarnation()
			for _, n := range nodes {
				net.network.Delay(transporttest.Host(leader.address), transporttest.Host(n.address), 2*time.Millisecond)
			}
			finalized := make(chan error)
			go func() {
				time.Sleep(4 * time.Millisecond)
				finalized <- leader.setLevel(newest)
			}()
			time.Sleep(time.Duration(step) * time.Millisecond)
			back.kill().restartAs(oldVersion)
			if err := <-finalized; err != nil {
				outcomes["rejected"]++
				net.wantLogOfPreviousLevel()
				return
			}
			testutil.Eventually(t, "the old release to stop or wait", func() bool {
				return back.logs.Has(lacksLevel) || strings.Contains(fmt.Sprint(back.fatalError()), lacksLevel)
			})
			if back.stop().dirLevel() == previous {
				outcomes["waited"]++
				if leader.group.View().Level() != previous {
					t.Fatal("the level is in force without the broker that went back")
				}
			}
			back.restartAs("")
			net.wantLevel(newest)
			if back.node.Incarnation() != incarnation {
				t.Fatal("the broker has given up its incarnation")
			}
		})
	}
	if outcomes["rejected"] == 0 || outcomes["waited"] == 0 {
		t.Errorf("the race did not go both ways: %v", outcomes)
	}
}

func TestOldReleaseCannotJoinAFinalizedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.upgraded()
		third := nodes[2].stop()
		backup := third.fs.Clone(3)
		third.start().serves()
		incarnation := third.node.Incarnation()
		net.settled()
		testutil.Must(t, nodes[0].setLevel(newest))
		net.wantLevel(newest)

		finalized := third.stop().fs
		third.fs = backup
		fourth := net.add(4, nodes[0].address)
		for _, n := range []*testNode{third, fourth} {
			n.restartAs(oldVersion)
			testutil.Eventually(t, "the reason in the log", func() bool { return n.logs.Count(lacksLevel) > 1 })
			if n.group.current() != nil || n.dirLevel() > previous {
				t.Errorf("node %d runs raft, or has raised FORMAT", n.id)
			}
		}
		if third.node.Incarnation() != incarnation {
			t.Error("the backup has given up its incarnation")
		}

		// The leader rejects a registration that gets past the hello, without writing to its log.
		leader := net.leader().group
		before := leader.current().raft.LastIndex()
		result, err := leader.admit(t.Context(), leader.current(), fourth.group.registration())
		testutil.Must(t, err)
		wantRefusal(t, result.Err(), metadata.Malformed, lacksLevel)
		if leader.current().raft.LastIndex() != before {
			t.Error("the rejected registration is in the log")
		}
		fourth.stop()
		third.stop().fs = finalized
		third.restartAs("")
		net.wantLevel(newest)
	})
}

func TestRecoveryOfTheMetadataKeepsTheLevel(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(nodes []*testNode)
		want    metadata.Level
	}{
		"not finalized": {func([]*testNode) {}, previous},
		"finalized": {func(nodes []*testNode) {
			testutil.Must(nodes[0].net.T, nodes[0].setLevel(newest))
			nodes[0].net.wantLevel(newest)
		}, newest},
		"a confirmation is missing": {func(nodes []*testNode) {
			leader := nodes[0].net.leader()
			for _, n := range nodes[1:] {
				if n != leader {
					n.fs.Inject(crashfs.Fault{Op: crashfs.OpWrite, PathContains: "FORMAT", Repeat: true, Err: vfs.ErrNoSpace})
				}
			}
			testutil.Must(nodes[0].net.T, nodes[0].setLevel(newest))
		}, newest},
		"only FORMAT knows": {func(nodes []*testNode) {
			nodes[1].restartAs(oldVersion).serves()
			nodes[0].serves()
			testutil.Must(nodes[0].net.T, nodes[0].node.RaiseLevel(newest))
		}, newest},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := newTestCluster(t)
				nodes := net.upgraded()
				tt.prepare(nodes)
				gone := nodes[1].node.Incarnation()
				for _, n := range nodes {
					n.stop()
				}
				s, err := OpenMetadataSurvivor(nodes[0].fs.Mount(), "/data", modelStores)
				testutil.Must(t, err)
				testutil.Must(t, errors.Join(s.Recover([]metadata.NodeID{2, 3}), s.Close()))
				nodes[0].start()
				net.wantLevel(tt.want)
				if b, _ := nodes[0].group.View().Broker(2); b.Incarnation == gone {
					t.Error("the disk that was given up is still registered")
				}
			})
		})
	}
}

func TestLostFormatIsRaisedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		n := net.add(1).start()
		net.wantLevel(newest)
		testutil.Must(t, n.stop().fs.Remove("/data/FORMAT"))
		n.start()
		net.wantLevel(newest)
	})
}
