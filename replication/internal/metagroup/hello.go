package metagroup

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// exchangeHellos sends this node's hello to a connected broker, and returns that one's.
func (m *Group) exchangeHellos(ctx context.Context, to metadata.NodeID, incarnation metadata.Incarnation) (claim.Hello, error) {
	reply, err := m.config.Mux.Call(ctx, to, transport.Control, transport.MethodFounding, m.hello(to, incarnation).Encode())
	if err != nil {
		return claim.Hello{}, err
	}
	return claim.DecodeHello(reply)
}

// hello returns this node's hello for a peer. to is raftutil.NoLeader if the peer is unknown.
func (m *Group) hello(to metadata.NodeID, incarnation metadata.Incarnation) claim.Hello {
	own := m.guard.Introduce(to, incarnation)
	own.Address, _ = m.addresses.advertised()
	own.Version, own.List = m.config.Version, m.config.Join
	own.Restored = m.restored.own.Load()
	own.Voter = slices.Contains(m.knownVoters(), m.serverID())

	in := m.current()
	if in == nil {
		return own
	}
	up, err := in.groupUp()
	if err != nil {
		return own
	}
	own.Up = &claim.ReplicaUp{Replica: string(up.Replica), LastTerm: uint64(up.LastTerm), LastIndex: uint64(up.LastIndex), Leader: string(up.Leader)}

	leader, _ := m.Leader()
	if b, registered := m.View().Broker(leader); registered {
		own.Up.LeaderAddress = m.AddressOf(b)
	}
	return own
}

// serveHello responds to a peer's hello with this node's own.
func (m *Group) serveHello(_ context.Context, peer transport.Peer, body []byte) ([]byte, error) {
	theirs, err := claim.DecodeHello(body)
	if err != nil {
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()}
	}
	if err := m.checkPeerVersion(peer, theirs.Version); err != nil {
		return nil, err
	}

	m.learnFromHello(peer, theirs)
	if !m.node.IsMember() && peer.Node != m.node.ID() {
		m.newcomers.record(peer)
	}
	return m.hello(peer.Node, peer.Incarnation).Encode(), nil
}

// learnFromHello compares histories with a broker, and returns the result. If they agree, it records the
// broker's current address, which may differ from the registered one, and the end of its log.
func (m *Group) learnFromHello(peer transport.Peer, theirs claim.Hello) history.Finding {
	finding, trusted := m.guard.Hear(peer, theirs)
	if !trusted {
		return finding
	}

	if m.current() != nil && m.guard.Believes(claim.Probe{Peer: peer, Hello: theirs, Finding: finding}) {
		m.addresses.dialAt(peer.Node, theirs.Address)
	}

	// A voter that joined after this disk's snapshot says so itself.
	if theirs.Voter || slices.Contains(m.knownVoters(), claim.ServerID(peer)) {
		m.restored.note(theirs.LogEnd())
	}
	m.learnLogEnd(peer, theirs)
	return finding
}

// learnLogEnd records the state of a broker's replica of the metadata group, if that runs.
func (m *Group) learnLogEnd(peer transport.Peer, theirs claim.Hello) {
	if theirs.Up == nil || theirs.Up.Replica != string(raftgroup.ServerID(peer.Node, uint64(peer.Incarnation))) {
		return
	}
	news := m.peers.Record(raftgroup.GroupUp{Replica: raft.ServerID(theirs.Up.Replica), LastTerm: segment.Term(theirs.Up.LastTerm),
		LastIndex: segment.Index(theirs.Up.LastIndex), Leader: raft.ServerID(theirs.Up.Leader)})
	if in := m.current(); in != nil && news {
		in.wakeAnnouncer()
	}
}
