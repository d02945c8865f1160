package leaders

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// newReceiver returns the tracker of node 2, and a function that sends it gossip from node 1 over a
// network in memory.
func newReceiver(t *testing.T) (*Tracker, func(...report) error) {
	network := transporttest.New()
	newMux := func(id metadata.NodeID) *transport.Mux {
		host := fmt.Sprintf("n%d", id)
		listener, err := network.Listen(host + ":1")
		testutil.Must(t, err)
		identity := transport.Identity{Cluster: "c", Node: id, Incarnation: metadata.Incarnation(id)}
		mux := transport.New(transport.Config{Listener: listener, Dial: network.Dialer(host),
			Identity: func() transport.Identity { return identity }, Logger: testutil.Discard()})
		t.Cleanup(func() { mux.Close() })
		return mux
	}
	from, to := newMux(1), newMux(2)
	tracker := New(Config{
		Node: 2, Peers: to,
		Deleted:   func(segment.TopicID) bool { return false },
		NotLeader: func(transport.GroupID, metadata.NodeID, segment.Term) {},
		Elected:   func(transport.GroupID, segment.Term) {},
	})
	from.Start()
	to.Start()
	from.SetAddress(2, "n2:1")
	return tracker, func(reports ...report) error {
		_, err := from.Call(t.Context(), 2, transport.Control, transport.MethodGossip, encodeReports(reports))
		return err
	}
}

// A report in another node's name would send clients to a broker that does not lead, until the term
// has passed.
func TestNodeReportsOnlyItsOwnLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker, send := newReceiver(t)
		group := transport.GroupID{}
		for name, invalid := range map[string]report{
			"names a third node":           {group, Info{Node: 3, Term: 100}, 1},
			"in-sync set without a leader": {group, Info{Node: raftutil.NoLeader, Term: 100, InSync: []metadata.NodeID{1}}, 1},
		} {
			valid := report{transport.GroupID{Partition: 9}, Info{Node: 1, Term: 1}, 1}
			var remote *transport.RemoteError
			if err := send(valid, invalid); !errors.As(err, &remote) || remote.Code != transport.CodeBadRequest {
				t.Errorf("%s: %v, want a rejection", name, err)
			}
			if info, known := tracker.table.get(group); known {
				t.Errorf("%s: learned %+v", name, info)
			}
			if _, known := tracker.table.get(valid.group); known {
				t.Errorf("%s: learned the rest of a rejected message", name)
			}
		}
	})
}

// A peer repeats its reports after every reconnection. Only new ones wake the watchers.
func TestRepeatedGossipWakesNoWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker, send := newReceiver(t)
		for i, want := range []int{1, 0} {
			changed := make(chan struct{}, 1)
			cancel := tracker.Watch(changed)
			testutil.Must(t, send(report{transport.GroupID{Partition: 9}, Info{Node: 1, Term: 1}, 1}))
			cancel()
			if len(changed) != want {
				t.Errorf("message %d: %d notifications, want %d", i, len(changed), want)
			}
		}
	})
}

// The table drops the earlier leader's report that it has stepped down, so its followers need this.
func TestALaterLeaderIsPassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker, send := newReceiver(t)
		elected := map[transport.GroupID]segment.Term{}
		tracker.config.Elected = func(group transport.GroupID, term segment.Term) { elected[group] = term }

		group := transport.GroupID{Partition: 9}
		testutil.Must(t, send(report{group, Info{Node: 1, Term: 3}, 1}))
		if elected[group] != 3 {
			t.Errorf("passed on %v, want term 3", elected)
		}
	})
}
