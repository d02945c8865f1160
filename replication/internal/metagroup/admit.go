package metagroup

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
)

// aliveTimeout is how long the leader waits for the current owner of a node id to respond.
const aliveTimeout = time.Second

// The first byte of a join request says whether a member has relayed it.
const (
	joinDirect  = 0
	joinRelayed = 1
)

// handleJoin serves a node that asks to join, or a member that relays such a request to the leader.
func (m *Group) handleJoin(r *transport.Request) {
	m.serve(r, func(ctx context.Context, body []byte) ([]byte, error) { return m.serveJoin(ctx, r.Peer, body) })
}

func (m *Group) serveJoin(ctx context.Context, peer transport.Peer, body []byte) ([]byte, error) {
	if len(body) < 1 || body[0] > joinRelayed {
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: "a malformed request to join"}
	}
	relayed, command := body[0] == joinRelayed, body[1:]
	_, cmd, _, err := metadata.DecodeCommand(command)
	newcomer, ok := cmd.(*metadata.RegisterBroker)
	switch {
	case err != nil || !ok:
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: "a request to join that registers no broker"}
	case !relayed && (newcomer.Node != peer.Node || newcomer.Incarnation != peer.Incarnation):
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: fmt.Sprintf("node %d asks to take node %d in", peer.Node, newcomer.Node)}
	}
	leader, known := m.liveLeader()
	switch {
	case !known:
		return nil, m.notLeader()
	case leader == m.node.ID():
		return m.applyChange(ctx, transport.Peer{Node: newcomer.Node, Incarnation: newcomer.Incarnation}, command)
	case relayed:
		return nil, m.notLeader()
	}
	return m.config.Mux.Call(ctx, leader, transport.Control, transport.MethodJoin, []byte{joinRelayed}, command)
}

// admit registers a broker, as the leader. A new incarnation takes over a node id only if the
// current owner is dead: not connected to this node, and not responding at its address. A broker
// whose disk was wiped responds at its former address, but with another incarnation.
func (m *Group) admit(ctx context.Context, in *instance, r *metadata.RegisterBroker) ([]byte, error) {
	if err := m.View().TargetLevel().CheckVersion(r.Node, r.Version); err != nil {
		return encodeRefusal(err) // the broker retries forever, which must not fill the log
	}
	r.Replaces = 0
	if owner, ok := m.View().Broker(r.Node); ok && owner.Incarnation != r.Incarnation {
		if m.alive(ctx, owner) {
			return metadata.EncodeResult(metadata.Result{Code: metadata.DuplicateNode,
				Detail: fmt.Sprintf("node id %d belongs to the running broker at %s", r.Node, owner.RPCAddress)}), nil
		}
		r.Replaces = owner.Incarnation
	}
	command, err := m.View().EncodeCommand(metadata.Origin{}, r)
	if err != nil {
		return nil, err
	}
	if err := m.registering.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer m.registering.Release(1)
	result, err := m.apply(ctx, in, command)
	if err != nil {
		return nil, err
	}
	return metadata.EncodeResult(result), nil
}

// alive reports whether this incarnation of a broker runs.
func (m *Group) alive(ctx context.Context, b *metadata.Broker) bool {
	if b.Node == m.node.ID() || m.connected(brokerID(b)) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, aliveTimeout)
	defer cancel()
	own, err := m.encodeHello(b.Node, b.Incarnation)
	if err != nil {
		return false
	}
	// The handshake is enough, even if the peer rejects it.
	peer, _, _ := m.config.Mux.CallAddress(ctx, b.RPCAddress, transport.MethodFounding, own)
	return peer.Node == b.Node && peer.Incarnation == b.Incarnation
}
