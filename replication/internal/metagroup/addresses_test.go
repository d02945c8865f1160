package metagroup

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// dialer dials from an address, and resolves the names that end in ".svc:1" each time.
func (n *testCluster) dialer(from string) func(context.Context, string) (net.Conn, error) {
	dial := n.network.Dialer(transporttest.Host(from))
	return func(ctx context.Context, address string) (net.Conn, error) {
		if !strings.HasSuffix(address, ".svc:1") {
			return dial(ctx, address)
		}
		if resolved, ok := n.names.Load(address); ok {
			return dial(ctx, resolved.(string))
		}
		return nil, &net.DNSError{Name: transporttest.Host(address), Err: "no such host", IsNotFound: true}
	}
}

func serviceName(id metadata.NodeID) string { return fmt.Sprintf("m%d.svc:1", id) }

// namedNodes returns three nodes whose --join list has names. They advertise their addresses.
func (n *testCluster) namedNodes() (nodes []*testNode) {
	for id := metadata.NodeID(1); id <= 3; id++ {
		nodes = append(nodes, n.add(id, serviceName(1), serviceName(2), serviceName(3)))
		n.names.Store(serviceName(id), nodeAddress(id))
	}
	return nodes
}

// connected waits until every running node is connected to every other.
func (n *testCluster) connected() {
	n.Helper()
	for _, from := range n.nodes {
		for _, to := range n.nodes {
			if from != to && from.group != nil && to.group != nil {
				testutil.Eventually(n.T, fmt.Sprintf("node %d to reach node %d", from.id, to.id), func() bool { return from.mux.Up(to.id) })
			}
		}
	}
}

// TestAllAddressesChange restarts all brokers at new addresses, or at each other's, while their
// registrations hold the old ones.
func TestAllAddressesChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.namedNodes()
		for round := range 7 {
			for i, n := range nodes {
				n.address = fmt.Sprintf("host%d-%d:1", round/3, (i+round)%3)
				net.names.Store(serviceName(n.id), n.address)
				if round == 6 {
					n.advertised = serviceName(n.id)
				}
			}
			for _, n := range nodes {
				n.start()
			}
			net.settled()
			net.connected()
			for _, n := range nodes {
				n.kill()
			}
		}
	})
}

// TestOldRegistrationLeavesALiveConnection replays a registration from before a move.
func TestOldRegistrationLeavesALiveConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		net.sameState()
		old := nodes[0].group.View()
		nodes[1].stop().address = "elsewhere:1"
		nodes[1].start()
		net.settled()
		net.connected()
		before, _ := nodes[0].mux.Status(2)
		testutil.Must(t, newPeerSyncer(&nodes[0].group.addresses).follow(old, true, nodes[0].group.guard.Report().Seen))
		synctest.Wait()
		if now, _ := nodes[0].mux.Status(2); now.Address != "elsewhere:1" || now.Connection != before.Connection {
			t.Errorf("the connection was %+v, and is %+v", before, now)
		}
	})
}

// TestJoinListIsProbedAgain gives every broker wrong addresses for all others, so that only the
// --join list helps.
func TestJoinListIsProbedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.namedNodes()
		for _, n := range nodes {
			n.start()
		}
		net.settled()
		time.Sleep(5 * time.Second) // warnOfForeignClusters has ended
		for _, n := range nodes {
			for _, other := range nodes {
				n.mux.SetAddress(other.id, "gone:1")
			}
		}
		synctest.Wait()
		net.connected()
		nodes[0].create("orders")
	})
}

// TestAdvertisedNameResolvesNowhere has a single node advertise the name of its container, and a
// second one join it through an address that works.
func TestAdvertisedNameResolvesNowhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		first := net.add(1)
		first.advertised = "container.svc:1"
		first.start().serves()
		second := net.add(2, first.address).start()
		net.settled()
		first.stop().start()
		net.settled()
		second.create("orders")
		if !second.logs.Has("correct its --rpc-advertise") {
			t.Error("the log does not say what to correct")
		}
	})
}

// TestOwnNameResolvesLate checks that bootstrap waits for a name and logs that. Each node
// advertises the address at which it reached itself, even if that resolves only after it has
// registered.
func TestOwnNameResolvesLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.namedNodes()
		late := nodes[2]
		net.names.Delete(serviceName(late.id))
		for _, n := range nodes {
			n.advertised = "container.svc:1"
			n.advertise = func(_ context.Context, self string) (rpc, kafka string) { return cmp.Or(self, n.address), "k" + self }
			n.start()
		}
		late.waits("m3.svc:1 does not resolve yet")
		if text := late.group.Waiting(); strings.Contains(text, "--rpc-addr") {
			t.Errorf("the flags are right, and it says: %s", text)
		}
		registeredAt := func(n *testNode, rpc, kafka string) {
			t.Helper()
			testutil.Eventually(t, "a registration at "+rpc, func() bool {
				b, ok := nodes[0].group.View().Broker(n.id)
				return ok && b.RPCAddress == rpc && b.KafkaAddress == kafka
			})
		}
		net.names.Store(serviceName(late.id), late.address)
		net.settled()
		for _, n := range nodes {
			registeredAt(n, serviceName(n.id), "k"+serviceName(n.id))
		}
		net.names.Delete(serviceName(late.id))
		late.stop().start()
		registeredAt(late, late.address, "k")
		net.names.Store(serviceName(late.id), late.address)
		registeredAt(late, "m3.svc:1", "km3.svc:1")
	})
}

// TestComesBackElsewhere checks that addresses come from the metadata and from hellos; the --join
// list is only a starting point.
func TestComesBackElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := newTestCluster(t)
		nodes := net.bootstrapped(3)
		before := nodes[1].node.Incarnation()
		nodes[0].stop() // so that node 2 is needed for a quorum, though node 3 cannot dial it
		nodes[1].stop()
		nodes[1].address, nodes[1].list = "elsewhere:9", nil
		nodes[1].start()
		nodes[1].serves()
		testutil.Eventually(t, "node 3 to learn the address", func() bool {
			b, _ := nodes[2].group.View().Broker(2)
			return b.RPCAddress == "elsewhere:9"
		})
		if nodes[1].node.Incarnation() != before {
			t.Error("a move made another incarnation")
		}
		nodes[0].start()
		net.settled()
	})
}
