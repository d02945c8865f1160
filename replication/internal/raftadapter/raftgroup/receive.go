package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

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

// receiver is the receiving side of a transport. It checks each request of a peer, hands it to raft or
// to the elections, and responds. It is safe for concurrent use.
type receiver struct {
	local      *localReplica
	elections  *elections
	timekeeper *timekeeper

	admittedTerm  atomic.Uint64 // the last whose leader has passed Config.AdmitLeader
	arrivals      arrivalQueue
	pace          catchupPace
	lastHeartbeat atomic.Pointer[knownHeartbeat]
}

// unknownGroup returns the response for a group that is not here.
func unknownGroup(g transport.GroupID) error {
	return &transport.RemoteError{Code: CodeGroupUnknown, Message: fmt.Sprintf("group %s is not running here", g)}
}

// serve handles a peer's request. It returns when raft has responded, when ctx ends because the
// peer no longer waits, or when the transport closes, since raft may never respond during its
// shutdown.
func (in *receiver) serve(ctx context.Context, class transport.Class, method transport.Method, sender raft.ServerID, r *wireReader) ([]byte, error) {
	if in.local.inbound.Add(1) > maxInbound {
		in.local.inbound.Add(-1)
		return nil, &transport.RemoteError{Code: CodeGroupBusy, Message: fmt.Sprintf("%d requests wait for group %s", maxInbound, in.local.config.Group)}
	}
	defer in.local.inbound.Add(-1)
	reply, err := in.dispatch(ctx, class, method, sender, r)
	if in.local.ctx.Err() != nil {
		// Whatever raft responded, the instance may have failed to store it.
		return nil, unknownGroup(in.local.config.Group)
	}
	return reply, coded(err)
}

// dispatch calls the receiver of a method.
func (in *receiver) dispatch(ctx context.Context, class transport.Class, method transport.Method, sender raft.ServerID, r *wireReader) ([]byte, error) {
	switch method {
	case transport.MethodRaftAppend:
		return in.receiveAppend(ctx, class, sender, r)
	case transport.MethodRaftAppendPipelined:
		return in.receivePipelined(ctx, class, sender, r)
	case transport.MethodRaftVote:
		return in.elections.receiveVote(ctx, sender, r)
	case transport.MethodRaftPreVote:
		return in.elections.receivePreVote(ctx, sender, r)
	case transport.MethodRaftSnapshot:
		return in.receiveSnapshot(ctx, sender, r)
	case transport.MethodRaftHandOver:
		return in.elections.receiveHandOver(ctx, r)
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

// receiveAppend handles a leader's AppendEntries or heartbeat.
func (in *receiver) receiveAppend(ctx context.Context, class transport.Class, sender raft.ServerID, r *wireReader) ([]byte, error) {
	args, err := in.readAppend(sender, r)
	if err != nil {
		return nil, err
	}

	resp, err := in.storeAppend(ctx, class, args)
	if err != nil {
		return nil, err
	}
	return encodeAppendReply(resp), nil
}

// readAppend decodes an AppendEntries, and verifies its entries.
func (in *receiver) readAppend(sender raft.ServerID, r *wireReader) (*raft.AppendEntriesRequest, error) {
	args, form, err := decodeAppend(r, sender)
	if err != nil {
		return nil, err
	}
	if form != in.local.form() {
		return nil, fmt.Errorf("%w: entries of form %d, this group has %d", ErrMalformed, form, in.local.form())
	}

	check := checkData
	if form == formFrames {
		check = checkFrames
	}
	if err := check(args.Entries); err != nil {
		in.local.config.Logger.Warn("entries refused", "raft_group", in.local.config.Group.String(), "from", string(sender), "err", err)
		return nil, &transport.RemoteError{Code: CodeBadEntries, Message: err.Error()}
	}
	return args, nil
}

// storeAppend handles a verified AppendEntries, and tells the pipelined requests that may wait for it.
func (in *receiver) storeAppend(ctx context.Context, class transport.Class, args *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	deliver := in.deliverAppend
	if class == transport.Seed {
		deliver = in.deliverCatchup
	}

	hasEntries := len(args.Entries) > 0
	resp, err := deliver(ctx, args)
	if hasEntries {
		in.arrivals.NoteAppend(args.Term, err == nil && resp.Success)
	}
	return resp, err
}

// deliverAppend hands an AppendEntries to raft, if there is space for it, and returns the response
// for the leader.
func (in *receiver) deliverAppend(ctx context.Context, args *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	if resp := in.acceptForSuspended(args); resp != nil {
		return resp, nil
	}
	if err := in.admitLeader(ctx, args); err != nil {
		return nil, err
	}
	if in.local.config.Admit != nil && len(args.Entries) > 0 {
		last, _ := lastEntry(args)
		stored, ok := in.local.config.Admit(args.Entries, last <= args.LeaderCommitIndex)
		if !ok {
			return nil, &transport.RemoteError{Code: CodeNoSpace, Message: "the volume is full"}
		}
		defer stored()
	}
	if err := in.local.awaitSync(ctx, args); err != nil {
		return nil, err
	}

	clampCommit(args)
	in.skipBelowBase(args)
	answer, err := in.deliverToRaft(ctx, args)
	if err != nil {
		return nil, err
	}

	resp, ok := answer.(*raft.AppendEntriesResponse)
	if !ok {
		return nil, fmt.Errorf("raft answered an AppendEntries with %T", answer)
	}
	in.noteCommitted(args, resp)
	in.hint(args, resp)
	return resp, nil
}

// noteCommitted reports what an accepted request proves to be committed: its clamped commit index.
// Raft applies entries in another goroutine, and until then the log would not know which
// truncations to reject. A rejected request proves nothing, not even if its term's leader and this
// log agree. And what a silenced instance accepts may depend on entries that it no longer has.
func (in *receiver) noteCommitted(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	if in.local.config.OnCommitted == nil || args.LeaderCommitIndex == 0 {
		return
	}

	isAccepted := resp.Success && resp.Term == args.Term
	isSilenced := in.local.ctx.Err() != nil
	if isAccepted && !isSilenced {
		in.local.config.OnCommitted(segment.Index(args.LeaderCommitIndex))
	}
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
func (in *receiver) hint(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	instance := in.local.instance()
	if resp.Success || resp.Term != args.Term || args.PrevLogEntry > resp.LastLog || instance == nil {
		return
	}
	agreed := max(instance.CommitIndex(), instance.AppliedIndex())
	if in.local.config.LastKnownCommitted != nil {
		agreed = max(agreed, uint64(in.local.config.LastKnownCommitted()))
	}
	resp.LastLog = min(resp.LastLog, agreed)
}

// The interfaces between a Transport and raft.
var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
	_ Instance         = (*raft.Raft)(nil)
)
