package metagroup

import (
	"context"
	"encoding/binary"
	"sync"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// AwaitApplied returns when every connected broker has applied an index of the log, or after
// timing.MajorityCall. A broker that is cut off goes by what it knew last, so there is no error.
func (m *Group) AwaitApplied(ctx context.Context, index uint64) {
	view := m.View()
	ctx, cancel := context.WithTimeout(ctx, timing.MajorityCall)
	defer cancel()
	body := binary.BigEndian.AppendUint64(nil, index)
	var calls sync.WaitGroup
	for b := range view.Brokers() {
		switch {
		case b.Node == m.node.ID():
			calls.Go(func() { _, _ = m.serveApplied(ctx, m.node.Identity(), body) })
		case m.connected(brokerID(b)):
			calls.Go(func() { _, _ = m.config.Mux.Call(ctx, b.Node, transport.Control, transport.MethodApplied, body) })
		}
	}
	calls.Wait()
}

// SharesView reports whether another node confirms, before ctx ends, that it has applied all of this
// node's current view.
func (m *Group) SharesView(ctx context.Context, node metadata.NodeID) bool {
	body := binary.BigEndian.AppendUint64(nil, m.View().Index())
	_, err := m.config.Mux.Call(ctx, node, transport.Control, transport.MethodApplied, body)
	return err == nil
}

// serveApplied responds, with no body, once this node has applied the index (u64) of the request.
func (m *Group) serveApplied(ctx context.Context, _ transport.Peer, body []byte) ([]byte, error) {
	if len(body) != 8 {
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: "the request holds no index"}
	}
	index := binary.BigEndian.Uint64(body)
	return nil, m.WaitView(ctx, func(v *metadata.View) bool { return v.Index() >= index })
}
