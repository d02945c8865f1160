package metagroup

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// The first byte of a join request says whether a member has relayed it.
const (
	joinDirect  = 0
	joinRelayed = 1
)

// serveJoin serves a node that asks to join, or a member that relays such a request to the leader.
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

// admit registers a broker, as the leader.
func (m *Group) admit(ctx context.Context, in *instance, r *metadata.RegisterBroker) (metadata.Result, error) {
	if err := m.View().TargetLevel().CheckVersion(r.Node, r.Version); err != nil {
		return resultOf(err) // the broker retries forever, which must not fill the log
	}

	r.Replaces = 0
	owner, registered := m.View().Broker(r.Node)
	if registered && owner.Incarnation != r.Incarnation {
		return m.replaceDisk(ctx, in, owner, r)
	}

	if err := m.registering.Acquire(ctx, 1); err != nil {
		return metadata.Result{}, err
	}
	defer m.registering.Release(1)
	return m.applyOwn(ctx, in, r)
}

// replaceDisk registers another disk in place of a node id's owner. That cannot be undone, and the other
// disk may be a folder whose volume was not mounted. So the owner must be dead, and the metadata group
// must be able to do without it.
func (m *Group) replaceDisk(ctx context.Context, in *instance, owner *metadata.Broker, r *metadata.RegisterBroker) (metadata.Result, error) {
	if m.answers(ctx, owner) {
		return metadata.Result{Code: metadata.DuplicateNode,
			Detail: fmt.Sprintf("node id %d belongs to the running broker at %s", r.Node, owner.RPCAddress)}, nil
	}
	if err := m.checkDispensable(in, owner); err != nil {
		return metadata.Result{}, err
	}

	if err := m.registering.Acquire(ctx, allRegistrations); err != nil {
		return metadata.Result{}, err
	}
	defer m.registering.Release(allRegistrations)

	// A leader leads for a while after its majority has gone. The barrier proves the majority, and
	// brings earlier replacements into the view.
	if !planted.EmptyDiskTrusted {
		if err := in.await(ctx, in.raft.Barrier(m.disk.stretch(timing.MajorityCall))); err != nil {
			return metadata.Result{}, m.notLeader()
		}
	}
	if err := m.checkDispensable(in, owner); err != nil {
		return metadata.Result{}, err
	}

	r.Replaces = owner.Incarnation
	return m.applyOwn(ctx, in, r)
}

// checkDispensable returns an error, after which the newcomer asks again, unless a broker is not
// connected and a majority of the voters is. Voters whose disks were replaced do not count.
func (m *Group) checkDispensable(in *instance, owner *metadata.Broker) error {
	if m.connected(brokerID(owner)) {
		return fmt.Errorf("node %d is still connected on its former disk", owner.Node)
	}

	voters := in.voters()
	members := membership{view: m.View()}
	present := 0
	for _, voter := range voters {
		if m.connected(voter) && members.registered(voter) {
			present++
		}
	}

	if present <= len(voters)/2 && !planted.EmptyDiskTrusted {
		return &transport.RemoteError{Code: rpccode.NoMetadataQuorum, Message: m.quorumStatus()}
	}
	return nil
}

// answers reports whether this incarnation of a broker responds now. A broker whose disk was wiped
// responds at its former address, but with another incarnation.
func (m *Group) answers(ctx context.Context, b *metadata.Broker) bool {
	if b.Node == m.node.ID() {
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, claim.HelloTimeout)
	defer cancel()

	// The handshake is enough, even if the peer rejects it.
	peer, _, _ := m.config.Mux.CallAddress(ctx, m.AddressOf(b), transport.MethodFounding, m.hello(b.Node, b.Incarnation).Encode())
	return peer.Node == b.Node && peer.Incarnation == b.Incarnation
}
