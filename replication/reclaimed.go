package replication

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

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
func (p *Partition) awaitReclaimed(ctx context.Context, term segment.Term, start segment.Offset) error {
	if p.tidy == nil {
		return nil
	}
	if !p.Log().Reclaimed() {
		p.tidy(p) // an earlier try may have failed
	}
	if err := poll(ctx, trimPoll, func() bool { return p.Log().Reclaimed() }); err != nil {
		return fmt.Errorf("%w: the log start has moved, and the files are not removed yet: %w", ErrUnknownOutcome, err)
	}
	for _, node := range p.inSync(p.up) {
		for pause := trimPoll; !runsOn(p.local, node) && p.stillHolds(ctx, node, start); pause = min(2*pause, reclaimedPoll) {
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
func (p *Partition) stillHolds(ctx context.Context, node metadata.NodeID, start segment.Offset) bool {
	if !slices.Contains(p.inSync(p.up), node) || p.space.levelOf(node) == spaceFull {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, gossipTimeout)
	defer cancel()
	question := binary.BigEndian.AppendUint64(encodeGroup(p.group), uint64(start))
	answer, err := p.network.Call(asking, node, transport.Control, transport.MethodReclaimed, question)
	if err != nil {
		// Without an answer nothing is known, and one that stays silent leaves the in-sync set.
		// A refusal is final: a broker of an earlier build does not know the question.
		return !errors.As(err, new(*transport.RemoteError))
	}
	return !slices.Equal(answer, []byte{1})
}

// handleReclaimed tells a leader whether a replica has applied a trim and removed its files.
func (h *Host) handleReclaimed(r *transport.Request) {
	if len(r.Body) != groupSize+8 {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: fmt.Sprintf("a question about a trim of %d bytes, not %d", len(r.Body), groupSize+8)})
		return
	}
	group, _ := decodeGroup(r.Body[:groupSize]) // it checks only the length
	start := segment.Offset(binary.BigEndian.Uint64(r.Body[groupSize:]))
	if p, ok := h.Partition(group.Topic, group.Partition); ok && (p.Log().StartOffset() < start || !p.Log().Reclaimed()) {
		r.Reply([]byte{0})
		return
	}
	r.Reply([]byte{1})
}
