package raftgroup

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
)

// InstallSnapshot implements raft.Transport. A partition's snapshot has no content; see askToSeed.
// The metadata group's is sent whole, and only once the peer is up, because a failed attempt would
// make raft sleep for up to ten seconds.
func (g *Transport) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return g.leadership.installSnapshot(id, args, resp, data)
}

// installSnapshot implements Transport.InstallSnapshot.
func (l *leadership) installSnapshot(id raft.ServerID, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if l.local.config.Source != nil {
		return l.askToSeed(id, args, resp)
	}
	if args.Size < 0 || args.Size > MaxSnapshotBytes {
		return fmt.Errorf("snapshot of %d bytes, at most %d: %w", args.Size, MaxSnapshotBytes, transport.ErrTooLarge)
	}
	f, err := l.follower(id)
	if err != nil {
		return err
	}
	ctx, err := l.lead(args.Term)
	if err != nil {
		return err
	}
	if _, err := f.hold(ctx, holdReason{}); err != nil {
		return fmt.Errorf("send snapshot to %s: %w", id, err)
	}
	snapshot := make([]byte, args.Size)
	if _, err := io.ReadFull(data, snapshot); err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	reply, err := l.local.config.Network.Call(ctx, f.node, transport.Seed, transport.MethodRaftSnapshot, encodeSnapshot(l.local.envelope(id), args), snapshot)
	if err != nil {
		return fmt.Errorf("send snapshot to %s: %w", id, err)
	}
	return decodeSnapshotReply(reply, id, resp)
}

// receiveSnapshot handles a leader's InstallSnapshot. Raft's own installation must never run on a
// partition, because it truncates and counts entries that it should not
// (docs/internals/raft.md#snapshot-transfer, hashicorp/raft #697).
func (in *receiver) receiveSnapshot(ctx context.Context, sender raft.ServerID, r *wireReader) ([]byte, error) {
	args, data, err := decodeSnapshot(r, sender)
	if err != nil {
		return nil, err
	}
	if in.local.config.Source != nil {
		return in.receiveSeed(ctx, sender, args)
	}
	if err := checkConfiguration(args.Configuration); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	answer, err := in.local.deliver(ctx, raft.RPC{Command: args, Reader: io.Reader(bytes.NewReader(data))})
	if err != nil {
		return nil, err
	}
	resp, ok := answer.(*raft.InstallSnapshotResponse)
	if !ok {
		return nil, fmt.Errorf("raft answered an InstallSnapshot with %T", answer)
	}
	return encodeSnapshotReply(resp), nil
}
