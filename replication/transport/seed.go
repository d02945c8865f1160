package transport

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// A leader's raft falls back to an InstallSnapshot when a follower needs an entry that was trimmed,
// and a facade asks for the same where a follower holds nothing yet. For a partition that carries
// nothing but an index, S: the follower gets the segments up to S over other requests (package
// seeding), and answers when it has them. Raft of the follower never sees it: its own way to
// install cuts and counts what it should not (docs/internals/raft.md#snapshot-transfer,
// hashicorp/raft #697).

// SeedRequest is what a leader asks of a follower.
type SeedRequest struct {
	// Leader asks, and has the segments.
	Leader raft.ServerID
	// Node is the leader's node.
	Node metadata.NodeID
	// Term is the term in which it leads.
	Term segment.Term
	// Index is S, an entry that is committed: the follower is to hold everything up to
	// it.
	Index segment.Index
	// IndexTerm is the term of entry S.
	IndexTerm segment.Term
}

// seedFirst has a follower that holds nothing copy what is sealed, and reports whether it
// did: raft begins with entry 1 at a replica that is new. (At an old one only where the two
// logs agree on nothing that either knows to be committed; it answers at once if it holds S
// all the same.) Sealed segments are committed, so as files they cost neither side the work
// of entries, and the copy goes on where it was after a crash.
//
// Raft hears that its entries were accepted. It looks at args.Entries after the call, as
// always, and finds S there: the follower holds everything up to it, which is what an
// accepted entry S says.
func (g *GroupTransport) seedFirst(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (asked bool, err error) {
	if g.config.SeedEnd == nil || args.PrevLogEntry > 0 || len(args.Entries) == 0 {
		return false, nil
	}
	index, term, found := g.config.SeedEnd()
	if !found {
		return false, nil // the log is short
	}
	var seeded raft.InstallSnapshotResponse
	err = g.askToSeed(id, &raft.InstallSnapshotRequest{RPCHeader: args.RPCHeader, SnapshotVersion: raft.SnapshotVersionMax, Term: args.Term,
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

// askToSeed sends a partition's InstallSnapshot, and waits for the answer for as long as
// the copy takes: for days, if need be. Raft sends heartbeats meanwhile by itself, and
// nothing else to this follower. The follower may go away on the way, as it always does
// when it starts a new raft instance on what it got; the same request, again, to the new
// instance finds it done.
func (g *GroupTransport) askToSeed(id raft.ServerID, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse) error {
	if args.Size != 0 {
		return ErrSnapshotRefused
	}
	p, err := g.replica(id)
	if err != nil {
		return err
	}
	ctx, err := g.lead(args.Term)
	if err != nil {
		return err
	}
	body := encodeSnapshot(g.envelope(id), args)
	for failures := 0; ; {
		known := g.announcements(p)
		reply, err := g.config.Network.Call(ctx, p.node, Seed, MethodRaftSnapshot, body)
		if err == nil {
			err = decodeSnapshotReply(reply, id, resp)
			if err == nil && resp.Success && resp.Term == args.Term {
				g.advance(p, args.Term, args.LastLogIndex, args.LastLogTerm, 0)
			}
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		gone, ok := holdReasonOf(err, known)
		if !ok {
			// After a refusal raft tries again by itself, less and less often; after an error it
			// waits until something is written, or for its CommitTimeout.
			g.config.Logger.Debug("a follower was not seeded", "raft_group", g.config.Group.String(), "replica", string(id), "err", err)
			*resp = raft.InstallSnapshotResponse{RPCHeader: rpcHeader(id), Term: args.Term}
			return nil
		}
		waited, err := g.hold(ctx, p, gone)
		if err != nil {
			return fmt.Errorf("seed %s: %w", id, err)
		}
		if failures++; waited {
			failures = 0
		}
		pause(ctx, failures)
	}
}

// receiveSeed is a leader's request to be seeded by it. One of an earlier term is
// refused with the present one, so that who sent it steps down; before the copy and
// after it, which may take long. Success says no more than that the log holds S, which
// is committed, so raft's term need not be raised for it first: the leader's next
// heartbeat does that.
func (g *GroupTransport) receiveSeed(ctx context.Context, sender raft.ServerID, args *raft.InstallSnapshotRequest) ([]byte, error) {
	if args.Size != 0 || g.config.Seed == nil {
		return nil, ErrSnapshotRefused
	}
	if args.LastLogIndex == 0 || args.LastLogTerm == 0 || args.LastLogTerm > args.Term {
		return nil, fmt.Errorf("%w: a seed up to entry %d of term %d, in term %d", ErrMalformed, args.LastLogIndex, args.LastLogTerm, args.Term)
	}
	node, _, err := ParseServerID(sender)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	instance := g.instance()
	if instance == nil {
		return nil, ErrNotStarted
	}
	if term := instance.CurrentTerm(); term > args.Term {
		return encodeSnapshotReply(&raft.InstallSnapshotResponse{Term: term}), nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.ctx, cancel)()
	err = g.config.Seed(ctx, SeedRequest{Leader: sender, Node: node, Term: segment.Term(args.Term),
		Index: segment.Index(args.LastLogIndex), IndexTerm: segment.Term(args.LastLogTerm)})
	if errors.Is(err, context.Canceled) && g.ctx.Err() != nil {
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
