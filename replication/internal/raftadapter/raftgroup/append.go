package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// AppendEntries implements raft.Transport. It shortens args.Entries in place to MaxEntriesBytes;
// raft's bookkeeping follows, because it reads the slice after the call. A call to a peer that is
// down, or does not know the group yet, is held (see hold). There is no timeout. The call ends when
// the peer responds, when the peer is disconnected and has left the group, when this instance no
// longer leads in the request's term, or when the transport closes.
func (g *Transport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return g.leadership.appendEntries(id, args, resp)
}

// appendEntries implements Transport.AppendEntries.
func (l *leadership) appendEntries(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	f, err := l.follower(id)
	if err != nil {
		return err
	}
	ctx, err := l.lead(args.Term)
	if err != nil {
		return err
	}
	if !isHeartbeat(args) {
		if f.respondForIdle(args, resp) {
			return nil
		}
		f.beginAppend()
		defer f.endAppend()
	}
	if len(args.Entries) == 0 || l.local.config.Source == nil { // clients read the metadata from followers
		return f.appendWithRetries(ctx, args, resp)
	}
	return f.replicate(ctx, args, resp)
}

// replicate brings a partition's entries to a follower, unless pipelined requests have done so. It
// returns when raft may see the outcome, which is later for a follower that is deferred.
func (f *follower) replicate(ctx context.Context, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	f.leadership.deferrals.beginRound(f, args)

	requested := len(args.Entries)
	outcome, err := f.runRound(ctx, args, resp)

	outcome.partial = len(args.Entries) < requested || requested >= pipeline.MaxEntries
	f.leadership.deferrals.endRound(ctx, f, args, outcome)
	return err
}

// runRound gets the follower's response to raft's request, from the window or by sending it.
func (f *follower) runRound(ctx context.Context, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (roundOutcome, error) {
	accepted, pipelined := f.respondFromWindow(ctx, args, resp)
	if pipelined {
		return roundOutcome{accepted: true, bytes: accepted.Bytes, took: accepted.Took}, nil
	}

	begun := time.Now()
	err := f.appendWithRetries(ctx, args, resp)
	return roundOutcome{accepted: err == nil && resp.Success, bytes: f.sentBytes.Load(), took: time.Since(begun)}, err
}

// appendWithRetries sends a request until the follower responds, or raft has to see an error.
func (f *follower) appendWithRetries(ctx context.Context, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	id := f.id
	if asked, err := f.seedFirst(args, resp); asked || err != nil {
		return err
	}
	for failures := 0; ; {
		known := f.announcements()
		err := f.sendAppend(ctx, args, resp)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if errors.Is(err, ErrTrimmed) {
			// After a rejection raft rereads its log at once, from the first entry, and finds that
			// the follower needs a snapshot. After an error it would only wait.
			*resp = raft.AppendEntriesResponse{RPCHeader: rpcHeader(id), Term: args.Term, NoRetryBackoff: true}
			return nil
		}
		gone, ok := holdReasonOf(err, known)
		if !ok && failures >= maxAttempts {
			return fmt.Errorf("append to %s: %w", id, err)
		}
		if !ok { // retry here: raft would wait for its long CommitTimeout
			failures++
			pause(ctx, failures+1)
			continue
		}
		f.missed(gone)
		waited, err := f.hold(ctx, gone)
		if err != nil {
			return fmt.Errorf("append to %s: %w", id, err)
		}
		if failures++; waited {
			failures = 0
		}
		pause(ctx, failures)
	}
}

// isHeartbeat recognizes raft's heartbeat as raft's own transport does (net_transport.go:673). A
// heartbeat announces the leader and proves nothing about a log.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && len(args.Entries) == 0 && args.LeaderCommitIndex == 0
}

// sendAppend sends one AppendEntries and records what the response proves.
func (f *follower) sendAppend(ctx context.Context, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if !f.isUp() {
		return transport.ErrPeerDown // before anything is read from the log
	}

	body := make([][]byte, 1, 2) // the first part is for the head
	class := transport.Control
	var table []entryMeta
	if len(args.Entries) > 0 {
		data, entries, way, err := f.takeEntries(ctx, args)
		if err != nil {
			return fmt.Errorf("read entries: %w", err)
		}
		defer way.release()

		body = append(body, data...)
		table, class = entries, way.class
		f.sentBytes.Store(transport.TotalLength(data))
	}

	body[0] = encodeAppend(f.local.envelope(f.id), args, f.local.form(), table)
	if isHeartbeat(args) && f.local.config.Heartbeats != nil {
		if reply := f.local.config.Heartbeats.send(ctx, f.node, f.local.config.Group, body[0]); reply != nil {
			err := decodeAppendReply(reply, f.id, resp)
			if err == nil {
				f.noteContact(args.Term, resp)
			}
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if len(args.Entries) > 0 {
		return f.callWithWindow(ctx, class, args, resp, body)
	}
	return f.callAppend(ctx, class, args, resp, body)
}

// callWithWindow is callAppend for entries that pipelined requests may follow.
func (f *follower) callWithWindow(ctx context.Context, class transport.Class, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, body [][]byte) error {
	last, lastTerm := lastEntry(args)
	request := pipeline.Request{Last: last, LastTerm: lastTerm, Bytes: f.sentBytes.Load(), SentAt: time.Now()}
	window := f.openWindow(args, request)

	err := f.callAppend(ctx, class, args, resp, body)
	if window != nil {
		f.recordFirstResponse(window, request, err == nil && resp.Success && resp.Term == args.Term)
	}
	return err
}

// callAppend sends an encoded AppendEntries, and records what the response proves.
func (f *follower) callAppend(ctx context.Context, class transport.Class, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, body [][]byte) error {
	f.mark()
	begun := time.Now()
	reply, err := f.local.config.Network.Call(ctx, f.node, class, transport.MethodRaftAppend, body...)
	if err != nil {
		return err
	}
	if class == transport.Bulk && f.local.config.Source != nil {
		f.link.NoteResponse(f.sentBytes.Load(), begun, time.Now())
	}

	if err := decodeAppendReply(reply, f.id, resp); err != nil {
		return err
	}
	if err := f.local.awaitSync(ctx, args); err != nil {
		return err
	}

	f.acknowledge(args, resp)
	f.keepToBase(args, resp)
	return nil
}

// keepToBase raises the hint in a follower's rejection to the base of the local log. After a
// restart a follower knows only that its checkpoint is committed, which may be far below what it
// acknowledged, and its hint says so. Raft would look for an entry there that has since been
// trimmed, and fall back to a snapshot, forever. A follower that really lacks the base rejects that
// too, and is then believed.
func (f *follower) keepToBase(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	if resp.Success || f.local.config.Base == nil {
		return
	}
	if base := uint64(f.local.config.Base()); args.PrevLogEntry > base {
		resp.LastLog = max(resp.LastLog, base)
	}
}

// readEntries shortens args.Entries to what fits into a request, and returns their data.
func (l *localReplica) readEntries(args *raft.AppendEntriesRequest) ([][]byte, []entryMeta, error) {
	first := segment.Index(args.Entries[0].Index)
	if uint64(first) != args.PrevLogEntry+1 {
		// Indexes are not sent.
		return nil, nil, fmt.Errorf("entry %d behind entry %d", first, args.PrevLogEntry)
	}
	if l.config.Source == nil {
		data, table := limitEntries(args, l.config.MaxEntriesBytes)
		return data, table, nil
	}
	frames, headers, err := l.readSource(first, len(args.Entries))
	if err != nil {
		return nil, nil, err
	}
	if len(headers) == 0 || len(headers) > len(args.Entries) {
		return nil, nil, fmt.Errorf("asked for %d entries from %d on, got %d", len(args.Entries), first, len(headers))
	}
	size := 0
	for i, h := range headers {
		// The log may have been truncated and rewritten since raft read it. These would then not be
		// the entries that raft records as acknowledged.
		want := args.Entries[i]
		if uint64(h.Index) != want.Index || uint64(h.Term) != want.Term || RaftType(h.Kind) != want.Type {
			return nil, nil, fmt.Errorf("wanted entry %d of term %d, got entry %d of term %d (%s)", want.Index, want.Term, h.Index, h.Term, h.Kind)
		}
		size += h.Size
	}
	if int64(size) != transport.TotalLength(frames) {
		return nil, nil, fmt.Errorf("%d bytes of entries from %d on, their frames have %d", transport.TotalLength(frames), first, size)
	}
	args.Entries = args.Entries[:len(headers)]
	return frames, tableOf(headers), nil
}

// readSource reads as many of count entries as fit into a request.
func (l *localReplica) readSource(first segment.Index, count int) (frames [][]byte, _ []EntryHeader, _ error) {
	return l.config.Source.ReadEntryParts(first, count, l.config.MaxEntriesBytes)
}

// tableOf returns what a request says about stored entries, beside their frames.
func tableOf(headers []EntryHeader) []entryMeta {
	table := make([]entryMeta, len(headers))
	for i, header := range headers {
		table[i] = entryMeta{term: uint64(header.Term), kind: RaftType(header.Kind), size: header.Size}
	}
	return table
}

// limitEntries bounds the size of entries that carry their own data. It always keeps the first.
func limitEntries(args *raft.AppendEntriesRequest, limit int) (data [][]byte, table []entryMeta) {
	size, n := 0, 0
	for _, entry := range args.Entries {
		if size += len(entry.Data); n > 0 && size > limit {
			break
		}
		n++
	}
	args.Entries = args.Entries[:n]
	for _, entry := range args.Entries {
		table = append(table, entryMeta{term: entry.Term, kind: entry.Type, size: len(entry.Data)})
		if len(entry.Data) > 0 {
			data = append(data, entry.Data)
		}
	}
	return data, table
}

// retryPause and maxRetryPause bound the backoff that keeps a repeated error from causing a busy loop:
// that of a peer that seems up but fails.
const (
	retryPause    = 5 * time.Millisecond
	maxRetryPause = time.Second
	// maxAttempts is how often a peer that responds with an error is retried, within a second and a
	// half, before raft sees the error.
	maxAttempts = 8
)

// pause backs off from the second consecutive failure on.
func pause(ctx context.Context, failures int) {
	if failures < 2 {
		return
	}
	timer := time.NewTimer(min(retryPause<<min(failures-2, 10), maxRetryPause))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// holdReasonOf reports whether a failed call means that the replica is unavailable, and what to
// wait for. known is the number of its GroupUp announcements before the call.
func holdReasonOf(err error, known uint64) (holdReason, bool) {
	var remote *transport.RemoteError
	switch {
	case errors.Is(err, transport.ErrPeerDown), errors.Is(err, transport.ErrConnectionLost):
		return holdReason{}, true
	case !errors.As(err, &remote):
		return holdReason{}, false
	}
	switch remote.Code {
	case CodeNoSpace:
		return holdReason{unknown: true, full: true, announced: known}, true
	case CodeGroupUnknown, CodeOtherReplica, transport.CodeUnknownMethod:
		// The last: a node that is just starting.
		return holdReason{unknown: true, announced: known}, true
	default:
		return holdReason{}, false
	}
}
