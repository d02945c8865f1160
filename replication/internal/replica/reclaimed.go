package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/diskspace"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// Who deletes records to free a disk, or because they must not be kept, means all replicas. So a
// trim that was asked for is answered when the followers in sync have removed its files too, as
// Kafka waits for the replicas that are alive (KIP-107). The log does not tell a leader that: a
// follower acknowledges a trim long before it has applied it.
//
//	MethodReclaimed: topic id (16), partition (4), log start (8), big-endian <──> 1 if done, else 0 (1)

// reclaimedPoll is the longest pause between two questions to a follower.
const reclaimedPoll = 100 * time.Millisecond

// awaitReclaimed waits until this node's retainer, and those of the followers in sync, have removed
// what was trimmed below start. Who is in sync it knows only while it leads in that term.
func (p *Replica) awaitReclaimed(ctx context.Context, term segment.Term, start segment.Offset) error {
	if p.config.Tidy == nil {
		return nil
	}
	if !p.Log().Reclaimed() {
		p.config.Tidy(p) // an earlier try may have failed
	}
	if err := syncutil.Poll(ctx, trimPoll, func() bool { return p.Log().Reclaimed() }); err != nil {
		return fmt.Errorf("%w: the log start has moved, and the files are not removed yet: %w", ErrUnknownOutcome, err)
	}
	for _, node := range p.InSyncNodes(p.config.Up) {
		for pause := trimPoll; !raftutil.RunsOn(p.config.Local, node) && p.stillHolds(ctx, node, start); pause = min(2*pause, reclaimedPoll) {
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return fmt.Errorf("%w: the log start has moved, and broker %d has not removed the files yet: %w", ErrUnknownOutcome, node, ctx.Err())
			}
		}
	}
	if role := p.Leadership(); !role.Leader || role.Term != term {
		return fmt.Errorf("%w: the log start has moved, and leadership too, before all replicas had removed the files", ErrUnknownOutcome)
	}
	return nil
}

// stillHolds reports whether a follower is worth waiting for. One that has fallen behind or silent,
// or has no room for the manifest, removes its files when it can.
func (p *Replica) stillHolds(ctx context.Context, node metadata.NodeID, start segment.Offset) bool {
	if !slices.Contains(p.InSyncNodes(p.config.Up), node) || p.config.Space.LevelOf(node) == diskspace.Full {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	question := binary.BigEndian.AppendUint64(raftutil.EncodeGroup(p.config.Group), uint64(start))
	answer, err := p.config.Network.Call(asking, node, transport.Control, transport.MethodReclaimed, question)
	if err != nil {
		// Without an answer nothing is known, and one that stays silent leaves the in-sync set.
		// A refusal is final: a broker of an earlier build does not know the question.
		return !errors.As(err, new(*transport.RemoteError))
	}
	return !slices.Equal(answer, []byte{1})
}
