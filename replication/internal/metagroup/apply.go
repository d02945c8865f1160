package metagroup

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// applyChange validates and commits a command as the leader, and returns the encoded result. sender
// is the identity from the handshake, or this node's own.
func (m *Group) applyChange(ctx context.Context, sender transport.Peer, command []byte) ([]byte, error) {
	in := m.current()
	if in == nil || !in.leads() {
		return nil, m.notLeader()
	}
	// A command that cannot be decoded must not enter the log: it would stop every node.
	origin, cmd, _, err := metadata.DecodeCommand(command)
	if err == nil {
		err = checkSender(sender, origin, cmd)
	}
	if err != nil {
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()}
	}

	var result metadata.Result
	switch cmd := cmd.(type) {
	case *metadata.RegisterBroker:
		result, err = m.admit(ctx, in, cmd)
	case *metadata.SetLevel:
		result, err = m.serveSetLevel(ctx, in, cmd.Level)
	default:
		result, err = m.apply(ctx, in, command)
	}
	if err != nil {
		return nil, err
	}
	return metadata.EncodeResult(result), nil
}

// checkSender rejects a command that a node sends on behalf of another: in the other's session, as
// the other's registration, or as a statement about the other, such as that it removed its
// replicas.
func checkSender(sender transport.Peer, origin metadata.Origin, cmd metadata.Command) error {
	about := origin.Node
	switch c := cmd.(type) {
	case *metadata.BootstrapCluster:
		return fmt.Errorf("node %d sends the founding of cluster %s, which only its first leader writes", sender.Node, c.ClusterID)
	case *metadata.RegisterBroker:
		if c.Node != sender.Node || c.Incarnation != sender.Incarnation {
			return fmt.Errorf("node %d (incarnation %s) registers node %d (incarnation %s)", sender.Node, sender.Incarnation, c.Node, c.Incarnation)
		}
		if origin != (metadata.Origin{}) {
			return fmt.Errorf("node %d registers in session %d of node %d: a registration belongs to none", sender.Node, origin.Session, origin.Node)
		}
		return nil
	case *metadata.ConfirmDelete:
		about = c.Node
	case *metadata.ConfirmLevel:
		about = c.Node
	case *metadata.SetListeners:
		about = c.Node
	case *metadata.AllocateProducerIDs:
		about = c.Node
	case *metadata.ReplicaStopped:
		about = c.End.Node
	}
	switch {
	case origin.Node != sender.Node:
		return fmt.Errorf("node %d sends a change (%T) of node %d", sender.Node, cmd, origin.Node)
	case about != sender.Node:
		return fmt.Errorf("node %d sends a change (%T) on behalf of node %d", sender.Node, cmd, about)
	case origin.Session == 0 || origin.Sequence == 0:
		return fmt.Errorf("node %d sends a change (%T) outside of any session: a second copy could not be told", sender.Node, cmd)
	}
	return nil
}

// apply appends a command to the log and waits until this node has applied it.
func (m *Group) apply(ctx context.Context, in *instance, command []byte) (metadata.Result, error) {
	if !m.changes.enter() {
		return metadata.Result{}, m.notLeader()
	}
	defer m.changes.leave()
	var future raft.ApplyFuture
	err := in.awaitCall(ctx, func() error {
		future = in.raft.Apply(command, m.disk.stretch(timing.MajorityCall))
		raftutil.EndFutureWith(future, in.abandoned)
		return future.Error()
	})
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return metadata.Result{}, m.notLeader()
	case err != nil:
		return metadata.Result{}, &transport.RemoteError{Code: rpccode.MetadataOutcomeUnknown, Message: "metadata change: " + err.Error()}
	}
	response, ok := future.Response().(applyResponse)
	if !ok {
		return metadata.Result{}, fmt.Errorf("metadata change: the state machine answered with a %T", future.Response())
	}
	return response.result, response.err
}

// applyOwn appends a command outside of any session, where the state machine cannot fence it. A second
// copy of it must do no harm.
func (m *Group) applyOwn(ctx context.Context, in *instance, cmd metadata.Command) (metadata.Result, error) {
	command, err := m.View().EncodeCommand(metadata.Origin{}, cmd)
	if err != nil {
		return metadata.Result{}, err
	}
	return m.apply(ctx, in, command)
}

// commitOwn is applyOwn for a caller to which a rejection is an error.
func (m *Group) commitOwn(ctx context.Context, in *instance, cmd metadata.Command) error {
	result, err := m.applyOwn(ctx, in, cmd)
	if err != nil {
		return err
	}
	return result.Err()
}
