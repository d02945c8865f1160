package metagroup

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/network/transport"
)

// notLeader returns the error response of a node that cannot act as the leader.
func (m *Group) notLeader() error {
	if node, known := m.liveLeader(); known && node != m.node.ID() {
		return &transport.RemoteError{Code: rpccode.NotMetadataLeader, Message: fmt.Sprintf("node %d does not lead the metadata group, node %d does", m.node.ID(), node)}
	}
	return &transport.RemoteError{Code: rpccode.NoMetadataQuorum, Message: m.quorumStatus()}
}

// serveFunc returns the response to a sender's request.
type serveFunc func(ctx context.Context, sender transport.Peer, body []byte) ([]byte, error)

// serve returns the handler that replies with what f returns. f's context ends after timing.MajorityCall
// or when the group closes.
func (m *Group) serve(f serveFunc) transport.Handler {
	return func(r *transport.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), m.disk.stretch(timing.MajorityCall))
		defer cancel()
		defer context.AfterFunc(m.ctx, cancel)()

		reply, err := f(ctx, r.Peer, r.Body)
		if err != nil {
			r.ReplyError(err)
			return
		}
		r.Reply(reply)
	}
}

// Handlers returns the RPC handlers that Open registers with the mux. Tests wrap them to hold
// requests back.
func (m *Group) Handlers() map[transport.Method]transport.Handler {
	return map[transport.Method]transport.Handler{
		transport.MethodFounding:     m.serve(m.serveHello),
		transport.MethodStartCounter: m.serve(m.counter.Serve),
		transport.MethodJoin:         m.serve(m.serveJoin),
		transport.MethodMetaChange:   m.serve(m.applyChange),
		transport.MethodReadIndex:    m.serve(m.serveReadIndex),
		transport.MethodQuorum:       m.serve(m.serveQuorum),
		transport.MethodApplied:      m.serve(m.serveApplied),
	}
}
