package metagroup

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// hang makes every write and sync of the node's metadata log hang until release.
func (n *testNode) hang() (release func()) {
	return testutil.Stall(n.net.T, n.fs, "raft.model")
}

// newSlowTrio is newTrio with timeouts so long that only requested elections take place.
func newSlowTrio(t *testing.T) (net *testCluster, leader *testNode, others []*testNode) {
	net = newTestCluster(t)
	net.timings.Heartbeat = testutil.LongTimings.Heartbeat
	return net.trio()
}

// createSoon starts to create a topic through the node, and delivers the result on the channel.
func (n *testNode) createSoon(ctx context.Context, name string) <-chan error {
	done := make(chan error, 1)
	replica := metadata.Replica{Node: n.id, Incarnation: 7, NodeIncarnation: n.node.Incarnation()}
	go func() {
		_, _, err := n.group.Change(ctx, &metadata.CreateTopic{Name: name, ID: segment.NewTopicID(), Partitions: []metadata.Partition{{Replicas: []metadata.Replica{replica}}}})
		done <- err
	}()
	return done
}

// replacedIn waits for another leader, and returns it with the time that took.
func (net *testCluster) replacedIn(old *testNode) (next *testNode, took time.Duration) {
	began := time.Now()
	testutil.Eventually(net.T, "the next metadata leader", func() bool {
		for _, n := range net.nodes {
			if in := n.group.current(); n != old && in.leads() {
				next = n
			}
		}
		return next != nil
	})
	return next, time.Since(began)
}

// TestLeaderWithHungDiskIsReplaced (D15) checks that such a leader resigns. Its heartbeats
// would otherwise keep it leader forever, and block all metadata changes in the cluster.
func TestLeaderWithHungDiskIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, old, others := newSlowTrio(t)
		term := old.group.current().raft.CurrentTerm()
		release, began := old.hang(), time.Now()
		first, second := others[0].createSoon(t.Context(), "first"), old.createSoon(t.Context(), "second")
		<-time.After(testutil.StuckReplaced - timing.MajorityCall)
		late := others[1].createSoon(t.Context(), "late")
		next, _ := net.replacedIn(old)
		if took := time.Since(began); took >= testutil.StuckReplaced || took < timing.Hang {
			t.Errorf("the leader with the hung disk was replaced after %v", took)
		}
		if err := <-second; !errors.Is(err, ErrControllerResigned) {
			t.Errorf("a change through the node whose disk hung: %v, want that another is asked", err)
		}
		if err := errors.Join(<-first, <-late); err != nil {
			t.Errorf("changes that the leader with the hung disk had: %v", err)
		}
		if took := time.Since(began); took >= testutil.StuckReplaced {
			t.Errorf("the changes that the leader with the hung disk had took %v", took)
		}
		if _, known := old.group.liveLeader(); known || old.group.current().leads() {
			t.Error("the node whose disk hangs knows a leader, which can be none but itself")
		}
		if up, err := old.group.current().groupUp(); err != nil || up.Leader != "" {
			t.Errorf("the node whose disk hangs tells its peers that %s leads, %v", up.Leader, err)
		}
		began = time.Now()
		if err := <-old.createSoon(t.Context(), "third"); !errors.Is(err, ErrControllerResigned) || time.Since(began) > 0 {
			t.Errorf("a change through the node whose disk hangs: %v after %v", err, time.Since(began))
		}
		<-time.After(time.Minute)
		if in := next.group.current(); !in.leads() || in.raft.CurrentTerm() != term+1 {
			t.Errorf("while one disk hangs there was more than one election: term %d after %d", in.raft.CurrentTerm(), term)
		}
		release()
		net.settled()
		net.sameState()
		for _, name := range []string{"first", "late"} {
			if _, ok := old.group.View().TopicNamed(name); !ok {
				t.Errorf("the node whose disk hung does not know topic %s", name)
			}
		}
		for _, n := range net.nodes {
			if err := n.fatalError(); err != nil {
				t.Errorf("node %d stopped: %v", n.id, err)
			}
		}
	})
}

// TestHungLeaderWaitsForVoters checks that the leader resigns only once enough other voters are
// up to elect a successor.
func TestHungLeaderWaitsForVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, old, others := newSlowTrio(t)
		host := func(n *testNode) string { return transporttest.Host(n.address) }
		net.network.Isolate(host(others[1]), host(old), host(others[0]))
		testutil.Eventually(t, "the follower to be gone", func() bool { return !old.mux.Up(others[1].id) })
		release := old.hang()
		change := others[0].createSoon(t.Context(), "orders")
		<-time.After(2 * testutil.StuckReplaced)
		if !old.group.current().leads() {
			t.Error("the leader gave up, and no other can be elected")
		}
		net.network.RestoreAll()
		net.replacedIn(old) // later than otherwise, if the others reach each other last
		if err := <-change; err != nil {
			t.Error(err)
		}
		release()
		net.settled()
		net.sameState()
	})
}

// TestSuccessors checks that the next voter is asked to campaign if the first one fails.
func TestSuccessors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, old, others := newSlowTrio(t)
		in := old.group.current()
		testutil.Eventually(t, "both followers to have acknowledged everything", func() bool {
			matches, last := in.transport.Matches(segment.Term(in.raft.CurrentTerm())), segment.Index(in.raft.LastIndex())
			return matches[others[0].group.serverID()].Index == last && matches[others[1].group.serverID()].Index == last
		})
		deaf, voters := others[0], raftutil.VoterIDs(in.raft.GetConfiguration().Configuration().Servers)
		if slices.Index(voters, deaf.group.serverID()) > slices.Index(voters, others[1].group.serverID()) {
			deaf = others[1]
		}
		asked := 0
		deaf.mux.Handle(transport.MethodRaftHandOver, func(r *transport.Request) {
			asked++
			r.ReplyError(errors.New("deaf"))
		})
		release := old.hang()
		change := old.createSoon(t.Context(), "orders")
		next, took := net.replacedIn(old)
		if next == deaf || asked == 0 || took >= testutil.StuckReplaced {
			t.Errorf("node %d leads after %v, node %d was asked %d times", next.id, took, deaf.id, asked)
		}
		release()
		if err := <-change; !errors.Is(err, ErrControllerResigned) {
			t.Error(err)
		}
		net.settled()
	})
}

// TestHungStore checks that both calls that store entries are watched, for any stores.
func TestHungStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hung := 0
		s := &failStop{MetaStores: slowStores{}, watch: raftutil.NewStoreWatch(nil, func() uint64 { return 0 }, func() { hung++ })}
		testutil.Must(t, s.StoreLog(&raft.Log{}))
		if hung == 0 {
			t.Error("StoreLog hung, and nobody noticed")
		}
		hung = 0
		testutil.Must(t, s.StoreLogs(nil))
		if hung == 0 {
			t.Error("StoreLogs hung, and nobody noticed")
		}
	})
}

// slowStores store entries in twice the time that is allowed.
type slowStores struct{ datadir.MetaStores }

func (slowStores) StoreLog(*raft.Log) error {
	<-time.After(2 * timing.Hang)
	return nil
}

func (s slowStores) StoreLogs([]*raft.Log) error { return s.StoreLog(nil) }
