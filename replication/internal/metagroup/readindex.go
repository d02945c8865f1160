package metagroup

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// CaughtUp returns once this node's view holds every change that was acknowledged before the call,
// and the cluster has reached the floor.
func (m *Group) CaughtUp(ctx context.Context) error {
	if err := m.awaitSkippedIDs(ctx); err != nil {
		return err
	}
	if err := m.catchUp(ctx); err != nil {
		return err
	}
	return m.AwaitFloor(ctx)
}

// catchUp does the work of CaughtUp, also below the floor.
func (m *Group) catchUp(ctx context.Context) error {
	var index uint64
	err := m.retry(ctx, func(ctx context.Context) error {
		reply, err := m.callLeader(ctx, transport.MethodReadIndex, nil, m.serveReadIndex)
		if err != nil {
			return err
		}
		if len(reply) != 8 {
			return fmt.Errorf("read index of %d bytes", len(reply))
		}
		index = binary.BigEndian.Uint64(reply)
		return nil
	})
	if err != nil {
		return err
	}
	return m.WaitView(ctx, func(v *metadata.View) bool { return v.Index() >= index })
}

// serveReadIndex responds with the index of the leader's view (Raft thesis, section 6.4). A change
// is acknowledged only after its leader has applied it, and a leader that has passed its barrier
// has applied all entries of earlier terms. So the view holds every acknowledged change, provided
// that this node still led when it read the view, which a majority confirms afterwards. Raft's
// commit index would not do: entries that the state machine never sees advance it too.
func (m *Group) serveReadIndex(ctx context.Context, _ transport.Peer, _ []byte) ([]byte, error) {
	in := m.current()
	if in == nil || !in.leads() {
		return nil, m.notLeader()
	}
	term := segment.Term(in.readyTerm.Load())
	index := m.View().Index()
	if err := in.transport.Confirm(ctx, term); err != nil || !in.leads() {
		return nil, m.notLeader()
	}
	return binary.BigEndian.AppendUint64(nil, index), nil
}
