package raftgroup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// The error codes of a group's requests. The numbers are part of the protocol.
const (
	// CodeGroupUnknown means that this node has no replica of the group, or that its instance is
	// still starting. It announces GroupUp when it is ready.
	CodeGroupUnknown = transport.FirstGroupCode
	// CodeOtherReplica means that the request is for another incarnation of this replica.
	CodeOtherReplica = transport.FirstGroupCode + 1
	// CodeGroupBusy means that too many requests are waiting for the group's raft instance.
	CodeGroupBusy = transport.FirstGroupCode + 2
	// CodeVotesWithheld means that the replica is on probation.
	CodeVotesWithheld = transport.FirstGroupCode + 3
	// CodeSnapshotRefused means that the group is a partition, which accepts no snapshots with
	// content.
	CodeSnapshotRefused = transport.FirstGroupCode + 4
	// CodeStaleRequest means that a request to campaign is from an earlier term.
	CodeStaleRequest = transport.FirstGroupCode + 5
	// CodeBadEntries means that the entries of an AppendEntries are corrupt or inconsistent. None
	// was stored.
	CodeBadEntries = transport.FirstGroupCode + 6
	// CodeNoSpace means that the replica has no space for the entries. It announces GroupUp when it
	// may have space again.
	CodeNoSpace = transport.FirstGroupCode + 7
)

// maxInbound bounds the requests of one group that wait for raft. Each replica sends one
// AppendEntries, one heartbeat, one commit notice and one vote at a time, and a leader up to
// pipeline.MaxRequests more. Any excess is left over from connections that broke while raft was busy.
const maxInbound = 64

// unknownGroup returns the response for a group that is not here.
func unknownGroup(g transport.GroupID) error {
	return &transport.RemoteError{Code: CodeGroupUnknown, Message: fmt.Sprintf("group %s is not running here", g)}
}

// serve handles a peer's request. It returns when raft has responded, when ctx ends because the
// peer no longer waits, or when the transport closes, since raft may never respond during its
// shutdown.
func (g *Transport) serve(ctx context.Context, class transport.Class, method transport.Method, sender raft.ServerID, r *wireReader) ([]byte, error) {
	if g.inbound.Add(1) > maxInbound {
		g.inbound.Add(-1)
		return nil, &transport.RemoteError{Code: CodeGroupBusy, Message: fmt.Sprintf("%d requests wait for group %s", maxInbound, g.config.Group)}
	}
	defer g.inbound.Add(-1)
	reply, err := g.dispatch(ctx, class, method, sender, r)
	if g.ctx.Err() != nil {
		// Whatever raft responded, the instance may have failed to store it.
		return nil, unknownGroup(g.config.Group)
	}
	return reply, coded(err)
}

// dispatch calls the receiver of a method.
func (g *Transport) dispatch(ctx context.Context, class transport.Class, method transport.Method, sender raft.ServerID, r *wireReader) ([]byte, error) {
	switch method {
	case transport.MethodRaftAppend:
		return g.receiveAppend(ctx, class, sender, r)
	case transport.MethodRaftAppendPipelined:
		return g.receivePipelined(ctx, class, sender, r)
	case transport.MethodRaftVote:
		return g.receiveVote(ctx, sender, r)
	case transport.MethodRaftPreVote:
		return g.receivePreVote(ctx, sender, r)
	case transport.MethodRaftTimeoutNow:
		return g.receiveTimeoutNow(ctx, r)
	case transport.MethodRaftSnapshot:
		return g.receiveSnapshot(ctx, sender, r)
	case transport.MethodRaftHandOver:
		return g.receiveHandOver(ctx, r)
	default:
		return nil, &transport.RemoteError{Code: transport.CodeUnknownMethod, Message: fmt.Sprintf("%s is not raft's", method)}
	}
}

// coded attaches the wire code to an error.
func coded(err error) error {
	for _, known := range []struct {
		err  error
		code transport.Code
	}{
		{ErrMalformed, transport.CodeBadRequest},
		{ErrVotesWithheld, CodeVotesWithheld},
		{ErrSnapshotRefused, CodeSnapshotRefused},
		{ErrStaleTerm, CodeStaleRequest},
		{ErrNotStarted, CodeGroupUnknown},
	} {
		if errors.Is(err, known.err) {
			return &transport.RemoteError{Code: known.code, Message: err.Error()}
		}
	}
	return err
}

// deliver hands a request to raft and returns its response.
func (g *Transport) deliver(ctx context.Context, rpc raft.RPC) (any, error) {
	answers := make(chan raft.RPCResponse, 1) // raft must not wait for us
	rpc.RespChan = answers
	if ctx.Err() != nil { // if raft were ready too, select would choose at random
		return nil, ctx.Err()
	}
	if err := g.acquire(ctx); err != nil {
		return nil, err
	}
	defer g.release()

	select {
	case g.consumer <- rpc:
	case <-g.ctx.Done():
		return nil, ErrGroupClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case answer := <-answers:
		return answer.Response, answer.Error
	case <-g.ctx.Done():
		return nil, ErrGroupClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// receiveAppend handles a leader's AppendEntries or heartbeat.
func (g *Transport) receiveAppend(ctx context.Context, class transport.Class, sender raft.ServerID, r *wireReader) ([]byte, error) {
	args, err := g.readAppend(sender, r)
	if err != nil {
		return nil, err
	}

	resp, err := g.storeAppend(ctx, class, args)
	if err != nil {
		return nil, err
	}
	return encodeAppendReply(resp), nil
}

// readAppend decodes an AppendEntries, and verifies its entries.
func (g *Transport) readAppend(sender raft.ServerID, r *wireReader) (*raft.AppendEntriesRequest, error) {
	args, form, err := decodeAppend(r, sender)
	if err != nil {
		return nil, err
	}
	if form != g.form() {
		return nil, fmt.Errorf("%w: entries of form %d, this group has %d", ErrMalformed, form, g.form())
	}

	check := checkData
	if form == formFrames {
		check = checkFrames
	}
	if err := check(args.Entries); err != nil {
		g.config.Logger.Warn("entries refused", "raft_group", g.config.Group.String(), "from", string(sender), "err", err)
		return nil, &transport.RemoteError{Code: CodeBadEntries, Message: err.Error()}
	}
	return args, nil
}

// storeAppend handles a verified AppendEntries, and tells the pipelined requests that may wait for it.
func (g *Transport) storeAppend(ctx context.Context, class transport.Class, args *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	deliver := g.deliverAppend
	if class == transport.Seed {
		deliver = g.deliverCatchup
	}

	hasEntries := len(args.Entries) > 0
	resp, err := deliver(ctx, args)
	if hasEntries {
		g.arrivals.NoteAppend(args.Term, err == nil && resp.Success)
	}
	return resp, err
}

// deliverAppend hands an AppendEntries to raft, if there is space for it, and returns the response
// for the leader.
func (g *Transport) deliverAppend(ctx context.Context, args *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	if resp := g.acceptForSuspended(args); resp != nil {
		return resp, nil
	}
	if err := g.admitLeader(ctx, args); err != nil {
		return nil, err
	}
	if g.config.Admit != nil && len(args.Entries) > 0 {
		last, _ := lastEntry(args)
		stored, ok := g.config.Admit(args.Entries, last <= args.LeaderCommitIndex)
		if !ok {
			return nil, &transport.RemoteError{Code: CodeNoSpace, Message: "the volume is full"}
		}
		defer stored()
	}
	if err := g.awaitSync(ctx, args); err != nil {
		return nil, err
	}

	clampCommit(args)
	g.skipBelowBase(args)
	answer, err := g.deliverToRaft(ctx, args)
	if err != nil {
		return nil, err
	}

	resp, ok := answer.(*raft.AppendEntriesResponse)
	if !ok {
		return nil, fmt.Errorf("raft answered an AppendEntries with %T", answer)
	}
	g.noteCommitted(args, resp)
	g.hint(args, resp)
	return resp, nil
}

// noteCommitted reports what an accepted request proves to be committed: its clamped commit index.
// Raft applies entries in another goroutine, and until then the log would not know which
// truncations to reject. A rejected request proves nothing, not even if its term's leader and this
// log agree. And what a silenced instance accepts may depend on entries that it no longer has.
func (g *Transport) noteCommitted(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	if g.config.OnCommitted == nil || g.ctx.Err() != nil || !resp.Success || resp.Term != args.Term || args.LeaderCommitIndex == 0 {
		return
	}
	g.config.OnCommitted(segment.Index(args.LeaderCommitIndex))
}

// clampCommit bounds a request's commit index by what the request proves. Raft applies up to
// min(commit index, its own last index) (raft.go:1591), but its entries after prev+len(entries) may
// be ones that the leader never had. Without the clamp a follower applies a divergent suffix; this
// has been reproduced.
func clampCommit(args *raft.AppendEntriesRequest) {
	if planted.NoCommitClamp {
		return
	}
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, args.PrevLogEntry+uint64(len(args.Entries)))
}

// hint replaces the last index in a rejection by one up to which the logs certainly agree, unless
// the leader's previous entry is past the end of our log. The leader's raft then jumps there,
// instead of stepping back one entry per round trip (replication.go:256).
func (g *Transport) hint(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	instance := g.instance()
	if resp.Success || resp.Term != args.Term || args.PrevLogEntry > resp.LastLog || instance == nil {
		return
	}
	agreed := max(instance.CommitIndex(), instance.AppliedIndex())
	if g.config.LastKnownCommitted != nil {
		agreed = max(agreed, uint64(g.config.LastKnownCommitted()))
	}
	resp.LastLog = min(resp.LastLog, agreed)
}

// receiveVote handles a candidate's RequestVote.
func (g *Transport) receiveVote(ctx context.Context, sender raft.ServerID, r *wireReader) ([]byte, error) {
	args, err := decodeVote(r, sender)
	if err != nil {
		return nil, err
	}
	defer g.campaigned(sender)
	g.admitVote(args, sender)
	answer, err := g.deliverVote(ctx, args, args)
	if err != nil {
		return nil, err
	}
	resp, ok := answer.(*raft.RequestVoteResponse)
	if !ok {
		return nil, fmt.Errorf("raft answered a RequestVote with %T", answer)
	}
	if !resp.Granted {
		g.refusals.note(sender, args.Term)
	}
	return encodeVoteReply(resp.Term, resp.Granted), nil
}

// receivePreVote handles a RequestPreVote.
func (g *Transport) receivePreVote(ctx context.Context, sender raft.ServerID, r *wireReader) ([]byte, error) {
	vote, err := decodeVote(r, sender)
	if err != nil {
		return nil, err
	}
	args := &raft.RequestPreVoteRequest{RPCHeader: vote.RPCHeader, Term: vote.Term, LastLogIndex: vote.LastLogIndex, LastLogTerm: vote.LastLogTerm}
	g.admitPreVote(args, sender)
	answer, err := g.deliverVote(ctx, vote, args)
	if err != nil {
		return nil, err
	}
	resp, ok := answer.(*raft.RequestPreVoteResponse)
	if !ok {
		return nil, fmt.Errorf("raft answered a RequestPreVote with %T", answer)
	}
	return encodeVoteReply(resp.Term, resp.Granted), nil
}

// deliverVote is deliver for a candidate's requests, which probation may withhold.
func (g *Transport) deliverVote(ctx context.Context, from *raft.RequestVoteRequest, command any) (any, error) {
	if g.withholds(from.LastLogTerm, from.LastLogIndex) {
		return nil, ErrVotesWithheld
	}
	answer, err := g.deliver(ctx, raft.RPC{Command: command})
	if g.withholds(from.LastLogTerm, from.LastLogIndex) {
		return nil, ErrVotesWithheld
	}
	return answer, err
}

// receiveSnapshot handles a leader's InstallSnapshot. Raft's own installation must never run on a
// partition, because it truncates and counts entries that it should not
// (docs/internals/raft.md#snapshot-transfer, hashicorp/raft #697).
func (g *Transport) receiveSnapshot(ctx context.Context, sender raft.ServerID, r *wireReader) ([]byte, error) {
	args, data, err := decodeSnapshot(r, sender)
	if err != nil {
		return nil, err
	}
	if g.config.Source != nil {
		return g.receiveSeed(ctx, sender, args)
	}
	if err := checkConfiguration(args.Configuration); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	answer, err := g.deliver(ctx, raft.RPC{Command: args, Reader: io.Reader(bytes.NewReader(data))})
	if err != nil {
		return nil, err
	}
	resp, ok := answer.(*raft.InstallSnapshotResponse)
	if !ok {
		return nil, fmt.Errorf("raft answered an InstallSnapshot with %T", answer)
	}
	return encodeSnapshotReply(resp), nil
}

// The interfaces between a Transport and raft.
var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
	_ Instance         = (*raft.Raft)(nil)
)
