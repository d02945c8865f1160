package metagroup

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
)

// TestRolledBackDisk checks that an old copy of a disk, which has forgotten votes, does not come
// back as the same voter.
func TestRolledBackDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		victim := nodes[2]
		before := victim.group.serverID()
		old := victim.stop().fs.Clone(77)
		victim.start()
		net.settled()
		victim.stop()
		victim.fs, victim.logs = old, &testutil.LogBuffer{}
		victim.start()
		net.settled()
		after := victim.group.serverID()
		voters, others := net.leader().voters()
		if before == after || !slices.Contains(voters, after) || slices.Contains(append(voters, others...), before) {
			t.Errorf("before %s, after %s, voters %v, others %v", before, after, voters, others)
		}
		if victim.ranAs(before) {
			t.Errorf("raft ran as %s on the old copy", before)
		}
		if names, err := victim.fs.List("/data/quarantine"); err != nil || len(names) != 1 {
			t.Errorf("set aside: %v, %v", names, err)
		}
		net.sameState()
	})
}

// A handshake of an old copy may end after the node has given that disk up.
func TestLateHandshakeSaysNothingOfANewIncarnation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		joining := net.add(2, "host1:1").start().group
		own := joining.guard.Report().Disk
		tellOld := func(disk history.Disk) claim.State {
			joining.guard.Met(history.Meeting{Kind: history.Compared, Node: 1, Own: disk, Finding: history.Finding{Outcome: history.OwnIsOld}})
			return joining.guard.Standing().State
		}

		if doubt := tellOld(history.Disk{Node: own.Node, Incarnation: own.Incarnation + 1}); doubt != "" {
			t.Errorf("a finding about another incarnation has led to the doubt %q", doubt)
		}
		if doubt := tellOld(own); doubt != claim.OldCopy {
			t.Errorf("a finding about this incarnation has led to the doubt %q", doubt)
		}
	})
}

// TestEveryProbeIsCheckedBeforeTheStart covers a probed peer that knows less than another.
func TestEveryProbeIsCheckedBeforeTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		victim := nodes[2]
		before := victim.group.serverID()
		old := victim.stop().fs.Clone(77)
		victim.start()
		net.settled()
		testutil.Eventually(t, "the last start at the one who is to tell", func() bool {
			return nodes[1].group.View().HasSession(victim.id, victim.group.Session())
		})
		victim.stop()
		testutil.ForgetRegistrations(nodes[0].mux, nodes[0].address) // whose address comes first
		victim.fs, victim.logs = old, &testutil.LogBuffer{}
		victim.start()
		testutil.Eventually(t, "another incarnation", func() bool { return victim.group.serverID() != before })
		if victim.ranAs(before) {
			t.Errorf("raft ran as %s on the old copy", before)
		}
	})
}

// TestSavedRegistrationCounts covers the stale view just after a start.
func TestSavedRegistrationCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(2)
		other, _ := nodes[0].group.View().Broker(nodes[1].id)
		saved := []datadir.Peer{{Node: other.Node, Incarnation: other.Incarnation, Address: other.RPCAddress, Starts: other.Start + 5}}
		testutil.Eventually(t, "what was saved", func() bool { // a change of the view saves what that has
			testutil.Must(t, nodes[0].node.SetPeers(saved))
			return nodes[0].group.guard.Introduce(other.Node, other.Incarnation).Receiver.Starts == other.Start+5
		})
	})
}

// TestOldDiskIsRejectedOnce restores the directory of a former incarnation. The brokers reject it,
// and those rejections must not count against the disk's next incarnation.
func TestOldDiskIsRejectedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		victim := nodes[2]
		old := victim.stop().fs.Clone(77)
		victim.wipe()
		victim.start()
		net.settled()
		victim.stop()
		victim.fs, victim.logs = old, &testutil.LogBuffer{}
		victim.start()
		net.settled()
		if n := victim.logs.Count("this disk is no longer the broker it was"); n != 1 {
			t.Errorf("the disk became another one %d times", n)
		}
		b, _ := nodes[0].group.View().Broker(3)
		if b.Incarnation != victim.node.Incarnation() || len(b.Retired) != 2 {
			t.Errorf("incarnation %s, before it %v", b.Incarnation, b.Retired)
		}
	})
}

// TestRejectionOfAFormerIncarnation checks that a rejection of an earlier incarnation
// does not affect the current one.
func TestRejectionOfAFormerIncarnation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		n := net.add(1).start()
		n.serves()
		former := n.node.Identity()
		former.Incarnation++
		refusal := func(of transport.Peer) error {
			return fmt.Errorf("handshake: %w", &transport.RefusedError{Reason: transport.RefusedRetired, Text: "replaced", ByPeer: true, Own: of})
		}
		if err := n.group.guard.CheckRefusals(refusal(former)); err != nil {
			t.Errorf("a refusal of the former incarnation: %v", err)
		}
		if err := n.group.guard.CheckRefusals(refusal(n.node.Identity())); !errors.Is(err, claim.ErrStaleDisk) {
			t.Errorf("a refusal of the present incarnation: %v", err)
		}
		if d := n.group.guard.Decide(nil, 0, []claim.Probe{{Err: refusal(former)}}); d.Action == claim.Rejoin {
			t.Errorf("an answer to the former incarnation: %s", d.Reason)
		}
		n.create("still-the-same")
		if n.logs.Has("this disk is no longer the broker it was") {
			t.Error("the disk became another one for what its former self was told")
		}
	})
}

func TestLostMetadataDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		for _, victim := range nodes[:2] {
			before := victim.group.serverID()
			victim.stop()
			victim.logs = &testutil.LogBuffer{}
			if err := victim.fs.RemoveAll("/data/metadata"); err != nil {
				t.Fatal(err)
			}
			victim.start()
			net.settled()
			voters, _ := net.leader().voters()
			if after := victim.group.serverID(); before == after || !slices.Contains(voters, after) || slices.Contains(voters, before) {
				t.Errorf("before %s, after %s, voters %v", before, after, voters)
			}
			if victim.ranAs(before) {
				t.Errorf("node %d ran as %s on an empty log before it became another", victim.id, before)
			}
		}
		net.sameState()
	})
}
