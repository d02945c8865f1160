package raftgroup

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// A leader's raft falls back to InstallSnapshot when a follower needs a trimmed entry, and a
// Transport sends the same request to an empty follower. For a partition the request carries
// only an index, S. The follower fetches the segments up to S with other requests (package
// seeding), and responds when it has them. The follower's raft never sees the request, because its
// own installation truncates and counts entries that it should not
// (docs/internals/raft.md#snapshot-transfer, hashicorp/raft #697).

// SeedRequest is a leader's request that a follower fetch a snapshot.
type SeedRequest struct {
	// Leader sent the request, and has the segments.
	Leader raft.ServerID
	// Node is the leader's node.
	Node metadata.NodeID
	// Term is the term in which it leads.
	Term segment.Term
	// Index is S, a committed entry. The follower must come to hold everything up to it.
	Index segment.Index
	// IndexTerm is the term of entry S.
	IndexTerm segment.Term
}

// seedFirst makes an empty follower copy the sealed segments, and reports whether it did. Raft
// starts at entry 1 with a new replica. (With an old replica it does so only if the two logs share
// nothing that either knows to be committed; that replica responds at once if it holds S anyway.)
// Sealed segments are committed, so copying them as files spares both sides the work per entry, and
// the copy resumes after a crash.
//
// Raft is told that its entries were accepted. As always it reads args.Entries after the call, and
// finds S there. The follower holds everything up to S, which is exactly what accepting entry S
// means.
func (f *follower) seedFirst(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (asked bool, err error) {
	if f.local.config.SeedEnd == nil || args.PrevLogEntry > 0 || len(args.Entries) == 0 {
		return false, nil
	}
	index, term, found := f.local.config.SeedEnd()
	if !found {
		return false, nil // the log is short
	}
	var seeded raft.InstallSnapshotResponse
	err = f.leadership.askToSeed(f.id, &raft.InstallSnapshotRequest{RPCHeader: args.RPCHeader, SnapshotVersion: raft.SnapshotVersionMax, Term: args.Term,
		LastLogIndex: uint64(index), LastLogTerm: uint64(term)}, &seeded)
	if err != nil {
		return true, err
	}
	*resp = raft.AppendEntriesResponse{RPCHeader: seeded.RPCHeader, Term: seeded.Term, Success: seeded.Success}
	if seeded.Success {
		args.Entries = []*raft.Log{{Index: uint64(index), Term: uint64(term)}}
		resp.LastLog = uint64(index)
	}
	return true, nil
}

// askToSeed sends a partition's InstallSnapshot and waits for the response as long as the copy
// takes, for days if necessary. Meanwhile raft sends this follower only heartbeats. The follower
// may disappear during the call, as it always does when it restarts its raft instance on the new
// data. The request is then repeated, and the new instance finds the work done.
func (l *leadership) askToSeed(id raft.ServerID, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse) error {
	if args.Size != 0 {
		return ErrSnapshotRefused
	}
	f, err := l.follower(id)
	if err != nil {
		return err
	}
	ctx, err := l.lead(args.Term)
	if err != nil {
		return err
	}
	body := encodeSnapshot(l.local.envelope(id), args)
	for failures := 0; ; {
		known := f.announcements()
		reply, err := l.local.config.Network.Call(ctx, f.node, transport.Seed, transport.MethodRaftSnapshot, body)
		if err == nil {
			err = decodeSnapshotReply(reply, id, resp)
			if err == nil && resp.Success && resp.Term == args.Term {
				f.advance(args.Term, args.LastLogIndex, args.LastLogTerm, 0)
			}
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		gone, ok := holdReasonOf(err, known)
		if !ok {
			// After a rejection raft retries by itself, with backoff. After an error it would wait
			// for the next write or its CommitTimeout.
			l.local.config.Logger.Debug("a follower was not seeded", "raft_group", l.local.config.Group.String(), "replica", string(id), "err", err)
			*resp = raft.InstallSnapshotResponse{RPCHeader: rpcHeader(id), Term: args.Term}
			return nil
		}
		waited, err := f.hold(ctx, gone)
		if err != nil {
			return fmt.Errorf("seed %s: %w", id, err)
		}
		if failures++; waited {
			failures = 0
		}
		pause(ctx, failures)
	}
}

// receiveSeed handles a leader's request to seed from it. A request from an earlier term is
// rejected with the current term, so that its sender steps down. That is checked both before and
// after the copy, which may take long. Success only says that the log holds the committed entry S,
// so raft's term need not be raised first; the leader's next heartbeat does that.
func (in *receiver) receiveSeed(ctx context.Context, sender raft.ServerID, args *raft.InstallSnapshotRequest) ([]byte, error) {
	if args.Size != 0 || in.local.config.Seed == nil {
		return nil, ErrSnapshotRefused
	}
	if args.LastLogIndex == 0 || args.LastLogTerm == 0 || args.LastLogTerm > args.Term {
		return nil, fmt.Errorf("%w: a seed up to entry %d of term %d, in term %d", ErrMalformed, args.LastLogIndex, args.LastLogTerm, args.Term)
	}
	node, _, err := ParseServerID(sender)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}

	instance := in.local.instance()
	if instance == nil {
		return nil, ErrNotStarted
	}
	if term := instance.CurrentTerm(); term > args.Term {
		return encodeSnapshotReply(&raft.InstallSnapshotResponse{Term: term}), nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(in.local.ctx, cancel)()
	err = in.local.config.Seed(ctx, SeedRequest{Leader: sender, Node: node, Term: segment.Term(args.Term),
		Index: segment.Index(args.LastLogIndex), IndexTerm: segment.Term(args.LastLogTerm)})
	if errors.Is(err, context.Canceled) && in.local.ctx.Err() != nil {
		return nil, ErrGroupClosed
	}
	if err != nil {
		return nil, err
	}

	if term := instance.CurrentTerm(); term > args.Term {
		return encodeSnapshotReply(&raft.InstallSnapshotResponse{Term: term}), nil
	}
	return encodeSnapshotReply(&raft.InstallSnapshotResponse{Term: args.Term, Success: true}), nil
}
