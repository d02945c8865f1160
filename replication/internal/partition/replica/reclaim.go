package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// A user who deletes records, to free a disk or because they must not be kept, means all replicas.
// So a requested trim returns only when the in-sync followers have removed its files too, as Kafka
// waits for the live replicas (KIP-107). Replication does not tell the leader that, because a
// follower acknowledges a trim long before it applies it. The leader polls instead:
//
//	MethodReclaimed request:  topic id (16), partition (4), log start (8), big-endian
//	MethodReclaimed response: 1 if done, else 0 (1)

// awaitReclaimed waits until this node and the in-sync followers have removed the files trimmed
// below start. It knows the in-sync set only while this replica leads in term.
func (p *Replica) awaitReclaimed(ctx context.Context, term segment.Term, start segment.Offset) error {
	if p.config.OnReclaimable == nil {
		return nil
	}
	if !p.Reclaimed() {
		p.config.OnReclaimable(p) // an earlier attempt may have failed
	}
	if err := syncutil.Poll(ctx, timing.Poll, p.Reclaimed); err != nil {
		return fmt.Errorf("%w: the log start has moved, and the files are not removed yet: %w", ErrUnknownOutcome, err)
	}
	for _, node := range p.InSyncNodes(p.config.Up) {
		backoff := syncutil.Backoff{Min: timing.Poll, Max: timing.Step}
		for !raftutil.RunsOn(p.config.Local, node) && p.stillHolds(ctx, node, start) {
			if !timeutil.Sleep(ctx, backoff.Next()) {
				return fmt.Errorf("%w: the log start has moved, and broker %d has not removed the files yet: %w", ErrUnknownOutcome, node, ctx.Err())
			}
		}
	}
	if role := p.Leadership(); !role.Leader || role.Term != term {
		return fmt.Errorf("%w: the log start has moved, and leadership too, before all replicas had removed the files", ErrUnknownOutcome)
	}
	return nil
}

// stillHolds reports whether a follower still has the files and is worth waiting for. One that
// lags, is silent, or has no room for the manifest removes its files when it can.
func (p *Replica) stillHolds(ctx context.Context, node metadata.NodeID, start segment.Offset) bool {
	if !slices.Contains(p.InSyncNodes(p.config.Up), node) || p.config.Space.LevelOf(node) == diskspace.Full {
		return false
	}
	call, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()
	request := binary.BigEndian.AppendUint64(raftutil.EncodeGroup(p.config.Group), uint64(start))
	response, err := p.config.Network.Call(call, node, transport.Control, transport.MethodReclaimed, request)
	if err != nil {
		// Without a response nothing is known, and a follower that stays silent leaves the in-sync
		// set. A rejection is final.
		return !errors.As(err, new(*transport.RemoteError))
	}
	return !slices.Equal(response, []byte{1})
}
