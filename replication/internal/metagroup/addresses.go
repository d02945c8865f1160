package metagroup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
)

// An address is text, and a name in it is resolved at each dial. Safety does not depend on
// addresses: every handshake checks cluster, node id and incarnation, so a wrong address only costs
// time. A node learns addresses in three ways:
//
//   - From a broker's hello. That is current, and replaces the address that the mux has.
//   - From its registration in the metadata. That may be old, since every start replays the log,
//     so it never replaces the address of a live connection.
//   - While a broker is not connected, this node probes the --join list and the registered address
//     again (findPeers). That corrects the other two, and needs no quorum.

// addressBook holds the addresses that neither the metadata nor the mux has, and tells the mux where to dial.
type addressBook struct {
	node      *datadir.Node
	mux       *transport.Mux
	logger    *slog.Logger
	join      []string
	advertise func(ctx context.Context, self string) (rpc, kafka string) // Config.Advertise

	mu sync.Mutex // guards the fields below
	// rpc and kafka are what this node advertises. With Config.Advertise they are empty until the
	// first round of probes.
	rpc, kafka string
	// self is the address of the --join list at which this node has reached itself.
	self string
	// unreachable holds the advertised address of each broker that responded only at another
	// address, which is dialed instead.
	unreachable map[metadata.NodeID]string
}

// advertised returns this node's addresses for brokers and for clients.
func (b *addressBook) advertised() (rpc, kafka string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rpc, b.kafka
}

// known returns the --join list and the addresses of the peers saved in node.json.
func (b *addressBook) known() []string {
	addresses := slices.Clone(b.join)
	for _, p := range b.node.KnownPeers() {
		addresses = append(addresses, p.Address)
	}
	return normalize(addresses)
}

// findSelf lets Config.Advertise choose this node's addresses after a round of probes.
func (b *addressBook) findSelf(ctx context.Context, results []claim.Probe) {
	if b.advertise == nil {
		return
	}
	var own []string
	for _, a := range results {
		if a.Err == nil && a.Peer.Node == b.node.ID() && slices.Contains(b.join, a.Address) {
			own = append(own, a.Address)
		}
	}
	b.mu.Lock()
	self := b.self
	b.mu.Unlock()
	if self != "" && (len(own) == 0 || slices.Contains(own, self)) {
		return
	}
	if len(own) > 0 {
		self = own[0]
	}
	rpc, kafka := b.advertise(ctx, self) // it may resolve names: no lock is held
	b.mu.Lock()
	changed := rpc != b.rpc || kafka != b.kafka
	b.self, b.rpc, b.kafka = self, rpc, kafka
	b.mu.Unlock()
	if changed {
		b.logger.Info("advertised addresses", "rpc", rpc, "kafka", kafka)
	}
}

// dialAt makes the mux dial a broker at the address that it advertises, unless that is known to be
// unreachable.
func (b *addressBook) dialAt(node metadata.NodeID, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.unreachable[node] != address {
		delete(b.unreachable, node)
		b.mux.SetAddress(node, address)
	}
}

// dialRegistered is dialAt for a registered address. It leaves a live connection alone.
func (b *addressBook) dialRegistered(broker *metadata.Broker) {
	status, _ := b.mux.Status(broker.Node)
	if !status.Up || status.Peer.Cluster == "" || slices.Contains(broker.Retired, status.Peer.Incarnation) {
		b.dialAt(broker.Node, broker.RPCAddress)
	}
}

// untried returns the addresses at which a missing broker, or this node itself, may be
// found and which the mux does not dial anyway. A broker that is merely down has none.
func (b *addressBook) untried(view *metadata.View, nodes map[metadata.NodeID]bool) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	missing := b.advertise != nil && b.self == ""
	addresses := slices.Clone(b.join)
	var tried []string
	if b.advertise == nil { // else findSelf needs this node's own response
		tried = append(tried, b.rpc)
	}
	for node := range nodes {
		status, _ := b.mux.Status(node)
		if !errors.As(status.Err, new(*transport.RefusedError)) { // else another broker may be there
			tried = append(tried, status.Address)
		}
		if status.Up {
			continue
		}
		missing = true
		addresses = append(addresses, b.unreachable[node])
		if broker, ok := view.Broker(node); ok {
			addresses = append(addresses, broker.RPCAddress)
		}
	}
	if !missing {
		return nil
	}
	return slices.DeleteFunc(normalize(addresses), func(a string) bool { return slices.Contains(tried, a) })
}

// describeVoter names a missing voter for an operator.
func (b *addressBook) describeVoter(id raft.ServerID) string {
	node, _, err := raftgroup.ParseServerID(id)
	if err != nil {
		return string(id)
	}
	if status, ok := b.mux.Status(node); ok {
		if status.Up {
			return fmt.Sprintf("node %d as %s (%s has another disk)", node, id, status.Address)
		}
		if errors.As(status.Err, new(*net.DNSError)) {
			return fmt.Sprintf("node %d at %s (the name does not resolve)", node, status.Address)
		}
		if refused, ok := errors.AsType[*transport.RefusedError](status.Err); ok {
			return fmt.Sprintf("node %d at %s (%s)", node, status.Address, refused.Text)
		}
		return fmt.Sprintf("node %d at %s", node, status.Address)
	}
	return fmt.Sprintf("node %d at %s", node, b.node.SavedAddress(node))
}

// registrationOutdated reports whether this process is registered with other addresses than
// it advertises now, as when its own name began to resolve after it had joined.
func (m *Group) registrationOutdated() bool {
	view := m.View()
	b, ok := view.Broker(m.node.ID())
	rpc, kafka := m.addresses.advertised()
	return ok && m.registeredIn(view) && (b.RPCAddress != rpc || b.KafkaAddress != kafka)
}

// AddressOf returns the address at which a broker is connected, or else its registered one.
func (m *Group) AddressOf(b *metadata.Broker) string {
	if status, _ := m.config.Mux.Status(b.Node); status.Up && status.Peer.Incarnation == b.Incarnation {
		return status.Address
	}
	return b.RPCAddress
}

// findPeers looks for the brokers that are not connected while Raft runs, until Close. Before Raft
// runs, bootstrapOrJoin and checkDiskWithPeers send the probes.
func (m *Group) findPeers() {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-tick.C:
		}
		if m.current() == nil {
			continue
		}
		var work sync.WaitGroup
		for _, a := range m.probeAll(m.addresses.untried(m.View(), m.otherNodes(nil))) {
			if m.guard.Believes(a) && !m.config.Mux.Up(a.Peer.Node) {
				work.Go(func() { m.chooseAddress(a) })
			}
		}
		work.Wait()
	}
}

// chooseAddress makes the mux dial a broker that responded to a probe. It prefers the advertised
// address, because an address of the --join list may be that of a load balancer.
func (m *Group) chooseAddress(a claim.Probe) {
	node, direct := a.Peer.Node, a
	if a.Hello.Address != a.Address {
		direct = m.probe(a.Hello.Address)
	}
	m.addresses.mu.Lock()
	defer m.addresses.mu.Unlock()
	if direct.Peer == a.Peer {
		delete(m.addresses.unreachable, node)
		m.config.Mux.SetAddress(node, a.Hello.Address)
		return
	}
	if m.ctx.Err() != nil || m.config.Mux.Up(node) {
		return
	}
	m.addresses.unreachable[node] = a.Hello.Address
	m.config.Mux.SetAddress(node, a.Address)
	m.logger.Warn("a broker does not answer at its advertised address and is dialled at another one; "+
		"if this recurs, correct its --rpc-advertise",
		"peer", node, "advertised", a.Hello.Address, "address", a.Address, "err", direct.Err)
}
