package metagroup

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

var strictest = metadata.Switches{Authorizer: metadata.AuthorizerEnforce, RPCTLSRequired: true}

// setSwitches returns once all connected nodes have applied the switches.
func (n *testNode) setSwitches(s metadata.Switches) {
	n.net.Helper()
	result, err := n.change(&metadata.SetSwitches{Switches: s})
	testutil.Must(n.net.T, err)
	n.group.AwaitApplied(n.net.Context(), result.Index)
}

func (n *testNode) wantSwitches(want metadata.Switches) {
	n.net.Helper()
	if got := n.group.Switches(); got != want {
		n.net.Fatalf("node %d has the switches %v, want %v", n.id, got, want)
	}
}

// Trap 12: a broker that restarts has the switches before it has any metadata.
func TestSwitchesHoldBeforeTheMetadataIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, leader, others := newTrio(t)
		leader.setSwitches(strictest)
		lowered := metadata.Switches{Authorizer: metadata.AuthorizerLog, RPCTLSRequired: true}
		leader.setSwitches(metadata.Switches{Authorizer: metadata.AuthorizerLog})
		for _, n := range net.nodes {
			n.wantSwitches(lowered)
		}
		for _, n := range net.nodes {
			n.kill()
		}
		if view := others[0].start().group.View(); view.Index() != 0 {
			t.Fatalf("a node without a quorum has applied index %d", view.Index())
		}
		others[0].wantSwitches(lowered)

		// Replaying the stricter switches of before does not bring them back.
		others[1].start()
		leader.start()
		net.settled()
		time.Sleep(time.Second)
		for _, n := range net.nodes {
			n.wantSwitches(lowered)
		}
	})
}

// Trap 12: the survivor of a recovery has not heard of the last switches, and another broker has.
func TestSwitchesHoldAfterARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, leader, others := newTrio(t)
		survivor, informed := others[0].stop(), others[1]
		leader.setSwitches(strictest)
		leader.stop()
		informed.stop()
		s, err := OpenMetadataSurvivor(survivor.fs.Mount(), "/data", modelStores)
		testutil.Must(t, err)
		testutil.Must(t, s.Recover([]metadata.NodeID{leader.id, informed.id}))
		testutil.Must(t, s.Close())
		survivor.start().serves()
		survivor.wantSwitches(metadata.Switches{})

		informed.start().wantSwitches(strictest)
		testutil.Eventually(t, "the switches to be restored", func() bool { return survivor.group.View().Switches() == strictest })
		informed.serves()
		survivor.setSwitches(metadata.Switches{})
		informed.wantSwitches(metadata.Switches{RPCTLSRequired: true})
	})
}

func TestClusterBootstrapsWithItsSwitches(t *testing.T) {
	configure := func(c *Config) { c.BootstrapSwitches = strictest }
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapNodes(3)
		for _, n := range nodes {
			n.configure = configure
			n.start()
		}
		var first *metadata.View
		testutil.Must(t, nodes[0].group.WaitView(t.Context(), func(v *metadata.View) bool { first = v; return v.BrokerCount() > 0 }))
		if first.Switches() != strictest {
			t.Errorf("the first broker has registered under the switches %v", first.Switches())
		}
		net.settled()
		net.wantLevel(newest)
	})
	synctest.Test(t, func(t *testing.T) {
		for nth, crashed := 1, true; crashed; nth++ {
			n := newTestCluster(t).add(1)
			n.configure = configure
			crashed = n.crashing(nth)
			n.start().serves()
			n.wantSwitches(strictest)
			n.stop()
		}
	})
	synctest.Test(t, func(t *testing.T) { // a cluster that exists stays as it is
		n := newTestCluster(t).add(1)
		n.start().serves()
		n.configure = configure
		n.stop().start().serves()
		n.wantSwitches(metadata.Switches{})
	})
}

func TestAwaitApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, leader, others := newTrio(t)
		slow := others[0]
		fault := slow.fs.Inject(crashfs.Fault{Op: crashfs.OpSync, PathContains: "node.json", Do: func() { time.Sleep(100 * time.Millisecond) }})
		others[1].setSwitches(strictest)
		slow.wantSwitches(strictest)
		fault.Remove()

		net.network.Cut(transporttest.Host(leader.address), transporttest.Host(slow.address))
		net.network.Cut(transporttest.Host(slow.address), transporttest.Host(leader.address))
		began := time.Now()
		others[1].setSwitches(metadata.Switches{})
		if took := time.Since(began); took > timing.MajorityCall+time.Second {
			t.Errorf("a broker that is cut off has delayed a change by %v", took)
		}
	})
}

func TestListenersArePublishedAtTheFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		n := net.add(1)
		belowFloor := metadata.JoinVersion("old", metadata.MinLevel-1)
		n.restartAs(belowFloor).serves()
		own := []metadata.Listener{{Name: "OUT", Protocol: "SSL", Address: "a:1"}}
		n.configure = func(c *Config) { c.Listeners = func() []metadata.Listener { return own } }
		n.restartAs(belowFloor).serves()
		if !n.group.ListenersPublished() || n.group.View().Listeners(1) != nil {
			t.Fatal("below the floor the listeners were written, or are waited for")
		}
		n.restartAs("").serves()
		testutil.Eventually(t, "the listeners", func() bool { return slices.Equal(n.group.View().Listeners(1), own) })
		n.configure = nil
		n.restartAs("").serves()
		testutil.Eventually(t, "the listeners to be withdrawn", func() bool { return n.group.View().Listeners(1) == nil })
	})
}
