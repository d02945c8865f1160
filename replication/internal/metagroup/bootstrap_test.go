package metagroup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

func TestDecide(t *testing.T) {
	list := []string{"a:1", "b:1", "c:1"}
	id := func(node metadata.NodeID, cluster string) transport.Peer {
		return transport.Peer{Node: node, Incarnation: metadata.Incarnation(0x10 + node), Cluster: cluster}
	}
	empty := func(address string, node metadata.NodeID) claim.Probe {
		return claim.Probe{Address: address, Peer: id(node, ""), Hello: claim.Hello{List: list}}
	}
	member := func(address string, node metadata.NodeID, cluster string) claim.Probe {
		return claim.Probe{Address: address, Peer: id(node, cluster), Hello: claim.Hello{List: list, Member: true}}
	}
	dead := func(address string) claim.Probe { return claim.Probe{Address: address, Err: transport.ErrPeerDown} }
	refused := func(address string, peer transport.Peer, text string) claim.Probe {
		return claim.Probe{Address: address, Peer: peer, Err: &transport.RefusedError{Reason: transport.RefusedDuplicate, Text: text, Peer: peer}}
	}
	otherList := claim.Probe{Address: "c:1", Peer: id(3, ""), Hello: claim.Hello{List: []string{"a:1", "c:1"}}}
	reborn := transport.Peer{Node: 1, Incarnation: 0x77}
	rows := []struct {
		name    string
		self    transport.Peer
		without string
		answers []claim.Probe
		found   bool
		cluster string
		via     []string
		trouble string // a substring of the reasons
	}{
		{name: "the lowest id founds", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), empty("c:1", 3)}, found: true},
		{name: "another waits for it", self: id(2, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), empty("c:1", 3)}, trouble: "node 1 at a:1 founds"},
		{name: "one is missing", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), dead("c:1")}, trouble: "c:1 does not answer"},
		{name: "a name does not resolve", self: id(1, ""), answers: []claim.Probe{{Address: "a:1", Err: &net.DNSError{Name: "a"}}, empty("b:1", 2), empty("c:1", 3)}, trouble: "a:1 does not resolve yet"},
		{name: "one has another list", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), otherList}, trouble: "node 3 at c:1 was started with --join a:1,c:1"},
		{name: "two have one id", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), {Address: "c:1", Peer: transport.Peer{Node: 2, Incarnation: 0x99}, Hello: claim.Hello{List: list}}}, trouble: "b:1 and c:1 both have the node id 2"},
		{name: "one has my id", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), refused("c:1", reborn, "two nodes have the id 1")}, trouble: "c:1: two nodes have the id 1"},
		{name: "one machine under two names", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), empty("c:1", 2)}, found: true},
		{name: "I am not in my list", self: id(4, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), empty("c:1", 3)}, trouble: "none of the --join addresses is this node itself"},
		{name: "one belongs to a cluster", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), member("c:1", 3, "C")}, cluster: "C", via: []string{"c:1"}},
		{name: "a cluster, and one that is dead", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), dead("b:1"), member("c:1", 3, "C")}, cluster: "C", via: []string{"c:1"}},
		{name: "a cluster of which nobody is a member", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), {Address: "c:1", Peer: id(3, "C")}}, trouble: "no member of cluster C"},
		{name: "the only one of a cluster has my id", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), refused("c:1", transport.Peer{Node: 1, Incarnation: 0x55, Cluster: "C"}, "two nodes have the id 1")}, trouble: "two nodes have the id 1"},
		{name: "two clusters", self: id(1, ""), answers: []claim.Probe{empty("a:1", 1), member("b:1", 2, "B"), member("c:1", 3, "C")}, trouble: "another address of --join to cluster B"},
		{name: "one that never comes", self: id(1, ""), without: "c:1", answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), dead("c:1")}, found: true},
		{name: "the lowest never comes", self: id(2, ""), without: "a:1", answers: []claim.Probe{dead("a:1"), empty("b:1", 2), empty("c:1", 3)}, found: true},
		{name: "not the lowest of the others", self: id(3, ""), without: "a:1", answers: []claim.Probe{dead("a:1"), empty("b:1", 2), empty("c:1", 3)}, trouble: "node 2 at b:1 founds"},
		{name: "it came after all, with a cluster", self: id(2, ""), without: "a:1", answers: []claim.Probe{member("a:1", 1, "C"), empty("b:1", 2), empty("c:1", 3)}, cluster: "C", via: []string{"a:1"}},
		{name: "without covers one address only", self: id(2, ""), without: "a:1", answers: []claim.Probe{dead("a:1"), empty("b:1", 2), dead("c:1")}, trouble: "c:1 does not answer"},
		{name: "another disk founds nothing", self: id(1, "C"), answers: []claim.Probe{empty("a:1", 1), empty("b:1", 2), empty("c:1", 3)}, trouble: "no broker of cluster C answers"},
		{name: "another disk joins its own", self: id(1, "C"), answers: []claim.Probe{empty("a:1", 1), member("b:1", 2, "B"), member("c:1", 3, "C")}, cluster: "C", via: []string{"c:1"}},
	}
	for _, row := range rows {
		for i, a := range row.answers {
			if a.Peer.Node == row.self.Node && a.Peer.Incarnation == row.self.Incarnation {
				row.answers[i].Peer = row.self
			}
		}
		d := decide(row.self, list, row.without, row.answers)
		trouble := strings.Join(d.reasons, "; ")
		var via []string
		for _, a := range d.via {
			via = append(via, a.Address)
		}
		if d.bootstrap != row.found || d.cluster != row.cluster || !slices.Equal(via, row.via) || !strings.Contains(trouble, row.trouble) {
			t.Errorf("%s: %+v", row.name, d)
		}
		if !d.bootstrap && d.cluster == "" && trouble == "" {
			t.Errorf("%s: waits without a reason", row.name)
		}
	}
}

func TestBootstrapWaitsForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapNodes(3)
		nodes[0].start()
		nodes[1].start()
		nodes[0].waits("host3:1 does not answer")
		nodes[1].waits("host3:1 does not answer")
		testutil.Eventually(t, "the line in the log", func() bool { return nodes[0].logs.Has("waiting: ") && nodes[0].logs.Has("host3:1") })
		nodes[2].list = []string{"host3:1", "host1:1"}
		nodes[2].start()
		nodes[0].waits("node 3 at host3:1 was started with --join host1:1,host3:1")
		nodes[2].stop()
		nodes[2].list = []string{"host3:1", "host2:1", "host1:1"} // the order has no meaning
		nodes[2].start()
		net.settled()
		if !nodes[0].logs.Has("founded a cluster") || nodes[1].logs.Has("founded a cluster") || nodes[2].logs.Has("founded a cluster") {
			t.Error("not exactly node 1 founded the cluster")
		}
		if text := nodes[1].group.Waiting(); text != "" {
			t.Errorf("a serving node says that it waits: %s", text)
		}
	})
}

func TestJoinWithAnotherPortNamesTheCause(t *testing.T) {
	for port, serve := range map[string]func(net.Conn){
		"closes, as Kafka's does":            func(net.Conn) {},
		"waits for a line, as HTTP's does":   func(c net.Conn) { _, _ = io.Copy(io.Discard, c) },
		"rejects the line, as HTTP's may do": func(c net.Conn) { _, _ = io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n") },
	} {
		t.Run(port, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newTestCluster(t)
				nodes := cluster.bootstrapNodes(2)
				nodes[0].start()
				nodes[0].waits("host2:1 does not answer (") // nothing listens yet

				nodes[1].serveOtherProtocol(serve)
				nodes[0].waits("host2:1 does not answer, though it accepts connections: it may be a Kafka or HTTP port")
			})
		})
	}
}

// serveOtherProtocol accepts connections at the node's address until the test ends, and closes each
// after serve.
func (n *testNode) serveOtherProtocol(serve func(net.Conn)) {
	listener, err := n.net.network.Listen(n.address)
	testutil.Must(n.net.T, err)
	n.net.Cleanup(func() { _ = listener.Close() })

	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			serve(c)
			_ = c.Close()
		}
	}()
}

func TestFoundWithout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapNodes(3)
		nodes[1].without = "host1:1"
		nodes[1].start()
		nodes[2].start()
		net.settled()
		cluster := nodes[1].node.ClusterID()
		nodes[0].start() // it came after all
		net.settled()
		for _, n := range nodes {
			if n.node.ClusterID() != cluster {
				t.Errorf("node %d is in cluster %s", n.id, n.node.ClusterID())
			}
		}

		nodes[1].stop()
		nodes[1].start()
		testutil.Eventually(t, "a warning of the flag", func() bool { return nodes[1].logs.Has("remove --found-without") })
	})
}

// emptyBroker responds to hellos like a broker with an empty disk, and sends none.
func (n *testNode) emptyBroker() (stop func()) {
	n.net.Helper()
	listener, err := n.net.network.Listen(n.address)
	testutil.Must(n.net.T, err)
	own := transport.Identity{Node: n.id, Incarnation: datadir.NewIncarnation()}
	mux := transport.New(transport.Config{Listener: listener, Dial: n.net.network.Dialer(transporttest.Host(n.address)),
		Identity: func() transport.Identity { return own }, Logger: testutil.Discard()})
	said, err := json.Marshal(claim.Hello{Address: n.address, List: normalize(n.list)})
	testutil.Must(n.net.T, err)
	mux.Handle(transport.MethodFounding, func(r *transport.Request) { r.Reply(said) })
	mux.Start()
	return func() { _ = mux.Close() }
}

// twoOfThreeJoined bootstraps a cluster whose third broker has an empty disk and never joins; stop
// ends that broker.
func twoOfThreeJoined(t *testing.T) (net *testCluster, nodes []*testNode, stop func()) {
	t.Helper()
	net = newTestCluster(t)
	nodes = net.bootstrapNodes(3)
	stop = nodes[2].emptyBroker()
	nodes[0].start()
	nodes[1].start()
	net.settled()
	return net, nodes, stop
}

// wantBootstrapProgress waits until a node sees this progress of the bootstrap. An empty text
// stands for its end, when all registered brokers vote.
func (n *testNode) wantBootstrapProgress(want string) {
	n.net.Helper()
	testutil.Eventually(n.net.T, fmt.Sprintf("node %d to see the founding: %q", n.id, want), func() bool {
		progress, _ := n.group.View().Bootstrapping()
		return n.group.View().ClusterID() != "" && progress == want
	})
	if voters, _ := n.voters(); want == "" && len(voters) < n.group.View().BrokerCount() {
		n.net.Errorf("node %d: the cluster is founded, and only %v vote: it would have no quorum without the first", n.id, voters)
	}
}

// TestBootstrapLastsUntilAllHaveJoined checks that bootstrap waits for the third broker, even if
// the other two restart meanwhile.
func TestBootstrapLastsUntilAllHaveJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, nodes, stop := twoOfThreeJoined(t)
		for _, n := range nodes[:2] {
			n.wantBootstrapProgress("2 of 3 founding brokers have joined")
		}
		stop()
		for _, n := range nodes[:2] {
			n.kill()
		}
		for _, n := range nodes[:2] {
			n.start()
		}
		net.settled()
		for _, n := range nodes[:2] {
			n.wantBootstrapProgress("2 of 3 founding brokers have joined")
		}
		own := metadata.Replica{Node: 2, Incarnation: 7, NodeIncarnation: nodes[1].node.Incarnation()}
		_, err := nodes[1].change(&metadata.CreateTopic{Name: "early", ID: segment.NewTopicID(), Partitions: []metadata.Partition{{Replicas: []metadata.Replica{own}}}})
		var refused *metadata.Refusal
		if !errors.As(err, &refused) || refused.Code != metadata.BeingFounded {
			t.Errorf("a topic in a cluster that is being founded: %v", err)
		}
		testutil.Eventually(t, "the line in the log", func() bool {
			return nodes[0].logs.Has("is being founded: 2 of 3 founding brokers have joined (node 1 at host1:1, node 2 at host2:1)")
		})
		nodes[2].start()
		net.settled()
		for _, n := range nodes {
			n.wantBootstrapProgress("")
		}
		nodes[2].stop()
		nodes[0].kill().start().serves()
		nodes[0].wantBootstrapProgress("")
		nodes[1].create("later")
	})
}

// TestBrokerWipedDuringBootstrap wipes the second broker before the third has joined. It comes
// back as a new incarnation, and the bootstrap completes.
func TestBrokerWipedDuringBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes, stop := twoOfThreeJoined(t)
		nodes[1].kill().wipe()
		nodes[1].start()
		stop()
		nodes[2].start()
		for _, n := range nodes {
			n.serves()
			n.wantBootstrapProgress("")
		}
		nodes[1].create("kept")
	})
}

// TestALoneFounderEndsTheBootstrapAtItsLevel gives up the second of two founders. The first clients, and a
// crash, must not find the cluster founded at the floor.
func TestALoneFounderEndsTheBootstrapAtItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapNodes(2)
		stop := nodes[1].emptyBroker()
		lone := nodes[0].start()
		lone.wantBootstrapProgress("1 of 2 founding brokers have joined")
		stop()

		lone.stop()
		lone.without = nodes[1].address
		lone.start()

		var founded *metadata.View
		testutil.Must(t, lone.group.WaitView(t.Context(), func(v *metadata.View) bool {
			founded = v
			return v.BrokerCount() > 0 && v.Founders() == 0
		}))
		if founded.TargetLevel() != newest || founded.FirstLevel() != newest {
			t.Errorf("the bootstrap ends at level %d with the first level %d, want %d", founded.TargetLevel(), founded.FirstLevel(), newest)
		}
		net.wantLevel(newest)
	})
}

// TestBootstrapWithoutABrokerThatNeverJoined checks that any broker may be given --found-without,
// even one that is a member already.
func TestBootstrapWithoutABrokerThatNeverJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes, stop := twoOfThreeJoined(t)
		stop()
		nodes[0].wantBootstrapProgress("2 of 3 founding brokers have joined")
		nodes[1].stop()
		nodes[1].without = "host3:1"
		nodes[1].start()
		for _, n := range nodes[:2] {
			n.wantBootstrapProgress("")
		}
		nodes[0].create("kept")
	})
}

// TestOneWipedBrokerJoinsAgain checks that a node that lost its disk, even the one that
// bootstrapped, joins as a new incarnation, and that the old one is removed.
func TestOneWipedBrokerJoinsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, victim := range []int{0, 2} {
			net := newTestCluster(t)
			nodes := net.bootstrapped(3)
			nodes[1].create("kept")
			cluster, before := nodes[victim].node.ClusterID(), nodes[victim].group.serverID()
			nodes[victim].stop().wipe()
			nodes[victim].start()
			net.settled()
			net.sameState()
			if got := nodes[victim].node.ClusterID(); got != cluster {
				t.Errorf("the wiped node is in cluster %s, not %s", got, cluster)
			}
			after := nodes[victim].group.serverID()
			voters, others := net.leader().voters()
			if before == after || !slices.Contains(voters, after) || slices.Contains(append(voters, others...), before) {
				t.Errorf("before %s, after %s, voters %v, others %v", before, after, voters, others)
			}
			if _, ok := nodes[victim].group.View().TopicNamed("kept"); !ok {
				t.Error("the wiped node did not get the metadata")
			}
		}
	})
}

// TestTwoWipedBrokersDoNotBootstrap restarts two of three initial brokers on empty disks with the
// same flags. They must not bootstrap a second cluster beside the third one's.
func TestTwoWipedBrokersDoNotBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		cluster := nodes[2].node.ClusterID()
		for _, n := range nodes {
			n.stop()
		}
		nodes[0].wipe()
		nodes[1].wipe()
		nodes[0].start()
		nodes[1].start()
		nodes[0].waits("host3:1 does not answer") // the third is not up yet
		nodes[2].start()
		for _, n := range nodes[:2] {
			n.waits("no quorum")
		}
		nodes[2].waits("no quorum: 1 of 3 voters are up")
		testutil.Eventually(t, "the third node's line about the quorum", func() bool { return nodes[2].logs.Has("waiting: the metadata group of cluster") })
		for _, n := range nodes[:2] {
			testutil.Eventually(t, "the line about the quorum", func() bool { return n.logs.Has("no quorum") })
			if n.node.ClusterID() != "" || n.node.IsMember() || n.group.current() != nil {
				t.Errorf("node %d entered cluster %q without a quorum", n.id, n.node.ClusterID())
			}
		}
		if nodes[2].node.ClusterID() != cluster {
			t.Error("the third node left its cluster")
		}
	})
}

// crashing starts the node so that its nth change of the disk is the last before a power cut, and
// then stops it. It returns false if the node served after fewer changes.
func (n *testNode) crashing(nth int) bool {
	cut := make(chan struct{})
	disk := n.fs
	fault := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() {
		disk.Crash(crashfs.CrashOptions{})
		close(cut)
	}})
	defer fault.Remove()
	if err := n.tryStart(); err != nil {
		return true // the power cut came during Open
	}
	served := make(chan struct{})
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	group := n.group
	go func() {
		defer close(served)
		_ = group.WaitView(ctx, group.registeredIn)
	}()
	select {
	case <-cut:
		n.stop()
		<-served
		return true
	case <-served:
		n.stop()
		return false
	}
}

// TestCrashWhileBootstrapping cuts the power at each change that bootstrap makes on the disk. The
// next start must serve, and an acknowledged change must survive.
func TestCrashWhileBootstrapping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for nth := 1; ; nth++ {
			net := newTestCluster(t)
			n := net.add(1)
			crashed := n.crashing(nth)
			n.start().serves()
			n.create("kept")
			n.kill().start().serves()
			if _, ok := n.group.View().TopicNamed("kept"); !ok {
				t.Fatalf("crash at change %d: a topic was lost", nth)
			}
			n.stop()
			if !crashed {
				t.Logf("%d changes", nth-1)
				return
			}
		}
	})
}

// Two brokers have started without their volumes, and the only one with its own restarts.
func TestBrokersThatHaveHeardOfAClusterFoundNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		for _, n := range nodes[1:] {
			n.stop()
			n.wipe()
			n.without = nodes[0].address
		}
		for _, n := range nodes[1:] {
			n.start()
		}

		time.Sleep(5 * time.Second)
		nodes[0].stop()
		time.Sleep(10 * time.Second)

		for _, n := range nodes[1:] {
			if n.node.ClusterID() != "" || !strings.Contains(n.group.Waiting(), "has its volume mounted") {
				t.Errorf("node %d is in cluster %q, and waits for: %s", n.id, n.node.ClusterID(), n.group.Waiting())
			}
		}
	})
}
