package transport

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/segment"
)

// AppendEntries implements raft.Transport. It cuts args.Entries in place to
// MaxEntriesBytes; raft's bookkeeping follows, because it reads the slice after
// the call. A call to a peer that is down, or that does not know the group yet,
// is held, see hold. It has no time limit: it ends when the peer has answered,
// its connection is lost and it left the group, this instance no longer leads in
// the request's term, or the facade closes.
func (g *GroupTransport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	p, err := g.replica(id)
	if err != nil {
		return err
	}
	ctx, err := g.lead(args.Term)
	if err != nil {
		return err
	}
	if !isHeartbeat(args) {
		if g.respondForIdle(p, args, resp) {
			return nil
		}
		g.begin(p)
		defer g.end(p)
	}
	if asked, err := g.seedFirst(id, args, resp); asked || err != nil {
		return err
	}
	for failures := 0; ; {
		known := g.announcements(p)
		err := g.sendAppend(ctx, p, args, resp)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if errors.Is(err, ErrTrimmed) {
			// A refusal has raft look at its log again at once, from the first entry on, and
			// find that the follower is to be seeded; after an error it would only wait.
			*resp = raft.AppendEntriesResponse{RPCHeader: rpcHeader(id), Term: args.Term, NoRetryBackoff: true}
			return nil
		}
		gone, ok := holdReasonOf(err, known)
		if !ok && failures >= maxAttempts {
			return fmt.Errorf("append to %s: %w", id, err)
		}
		if !ok { // what raft is told of it tries again after its CommitTimeout, which is long
			failures++
			pause(ctx, failures+1)
			continue
		}
		g.missed(p, gone)
		waited, err := g.hold(ctx, p, gone)
		if err != nil {
			return fmt.Errorf("append to %s: %w", id, err)
		}
		if failures++; waited {
			failures = 0
		}
		pause(ctx, failures)
	}
}

// isHeartbeat recognises raft's heartbeat, as its own transport does
// (net_transport.go:673): it says who leads, and proves nothing about a log.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && len(args.Entries) == 0 && args.LeaderCommitIndex == 0
}

// lead returns the context of the calls of a term in which this instance leads.
// A new term ends the calls of the one before and forgets what was acknowledged
// in it.
func (g *GroupTransport) lead(term uint64) (context.Context, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isClosed {
		return nil, ErrGroupClosed
	}
	if term > g.leading.term {
		g.endTermLocked()
		ctx, cancel := context.WithCancelCause(g.ctx)
		g.leading = leaderTerm{term: term, ctx: ctx, cancel: cancel}
	}
	if term < g.leading.term || term <= g.resigned || !g.leads(term) {
		return nil, ErrNotLeading
	}
	return g.leading.ctx, nil
}

// leads reports whether the instance leads in term. Once it was true it stays
// true until the instance steps down for good: a term is led once. Before Bind
// nothing is known, and raft is believed.
func (g *GroupTransport) leads(term uint64) bool {
	instance := g.instance()
	return instance == nil || instance.State() == raft.Leader && instance.CurrentTerm() == term
}

// endTermLocked ends all calls of the reign and forgets what was acknowledged.
func (g *GroupTransport) endTermLocked() {
	g.leading.cancel(ErrNotLeading)
	for _, p := range g.replicas {
		p.progress = progress{}
	}
}

// LeadershipChanged makes the facade look at its instance again: calls of a term
// that is no longer led end, and held calls go on or end. The facade calls it
// itself when raft reports a change of role or membership; calling it once more
// does no harm. It does not wait.
func (g *GroupTransport) LeadershipChanged() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.leading.term > 0 && !g.leads(g.leading.term) {
		g.endTermLocked()
	}
	g.wakeLocked()
}

// sendAppend sends one AppendEntries and takes note of what its answer proves.
func (g *GroupTransport) sendAppend(ctx context.Context, p *replica, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if !g.config.Network.Up(p.node) {
		return ErrPeerDown // before anything is read from the log
	}
	body, class := make([][]byte, 1, 2), Control
	var table []entryMeta
	if len(args.Entries) > 0 {
		data, entries, connection, err := g.takeEntries(ctx, p, args)
		if err != nil {
			return fmt.Errorf("read entries: %w", err)
		}
		body, table, class = append(body, data...), entries, connection
	}
	body[0] = encodeAppend(g.envelope(p.id), args, g.form(), table)
	if isHeartbeat(args) && g.config.Heartbeats != nil {
		if reply := g.config.Heartbeats.send(ctx, p.node, g.config.Group, body[0]); reply != nil {
			err := decodeAppendReply(reply, p.id, resp)
			if err == nil {
				g.noteContact(p, args.Term, resp)
			}
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	g.mark(p)
	begun := time.Now()
	reply, err := g.config.Network.Call(ctx, p.node, class, MethodRaftAppend, body...)
	if class == Seed {
		g.startPause(p, begun)
	}
	if err != nil {
		return err
	}
	if err := decodeAppendReply(reply, p.id, resp); err != nil {
		return err
	}
	g.acknowledge(p, args, resp)
	g.keepToBase(args, resp)
	return nil
}

// keepToBase raises the hint in a follower's refusal to the base of the own log. After a
// restart a follower knows of no more than its checkpoint that it is committed, which
// may be far below what it acknowledged, and its hint says so; raft would look for an
// entry there that was trimmed since, find none, and fall back to a snapshot, for ever.
// A follower that does not hold the base refuses that too, and is believed.
func (g *GroupTransport) keepToBase(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	if resp.Success || g.config.Base == nil {
		return
	}
	if base := uint64(g.config.Base()); args.PrevLogEntry > base {
		resp.LastLog = max(resp.LastLog, base)
	}
}

// form says what the entries of this group carry.
func (g *GroupTransport) form() uint8 {
	if g.config.Source != nil {
		return formFrames
	}
	return formData
}

// readEntries returns the data of the entries, after it has cut args.Entries to
// what fits.
func (g *GroupTransport) readEntries(args *raft.AppendEntriesRequest) ([][]byte, []entryMeta, error) {
	first := segment.Index(args.Entries[0].Index)
	if uint64(first) != args.PrevLogEntry+1 {
		return nil, nil, fmt.Errorf("entry %d behind entry %d", first, args.PrevLogEntry) // indexes are not sent
	}
	if g.config.Source == nil {
		data, table := limitEntries(args, g.config.MaxEntriesBytes)
		return data, table, nil
	}
	frames, headers, err := g.config.Source.ReadEntries(first, len(args.Entries), g.config.MaxEntriesBytes)
	if err != nil {
		return nil, nil, err
	}
	if len(headers) == 0 || len(headers) > len(args.Entries) {
		return nil, nil, fmt.Errorf("asked for %d entries from %d on, got %d", len(args.Entries), first, len(headers))
	}
	table, size := make([]entryMeta, len(headers)), 0
	for i, h := range headers {
		// The log may have been cut and written again since raft looked at it: then
		// these are not the entries that raft will take for acknowledged.
		want := args.Entries[i]
		if uint64(h.Index) != want.Index || uint64(h.Term) != want.Term || RaftType(h.Kind) != want.Type {
			return nil, nil, fmt.Errorf("wanted entry %d of term %d, got entry %d of term %d (%s)", want.Index, want.Term, h.Index, h.Term, h.Kind)
		}
		table[i] = entryMeta{term: want.Term, kind: want.Type, size: h.Size}
		size += h.Size
	}
	if size != len(frames) {
		return nil, nil, fmt.Errorf("%d bytes of entries from %d on, their frames have %d", len(frames), first, size)
	}
	args.Entries = args.Entries[:len(headers)]
	return [][]byte{frames}, table, nil
}

// limitEntries bounds entries that carry their own data, the first always passing.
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

// retryPause is the first pause, maxRetryPause the longest, between attempts to
// reach a peer that seems up and yet fails. Most waiting happens in hold; this
// only keeps a connection that breaks again and again from becoming a busy loop.
const (
	retryPause    = 5 * time.Millisecond
	maxRetryPause = time.Second
	// maxAttempts is how often a peer that answers with an error is tried again,
	// within a second and a half, before raft hears of it.
	maxAttempts = 8
)

// pause waits after the second failure in a row and on.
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

// holdReasonOf reports whether a failed call means that the replica is not there, and
// what to wait for then. Known is how often it had said "group up" before the
// call.
func holdReasonOf(err error, known uint64) (holdReason, bool) {
	var remote *RemoteError
	switch {
	case errors.Is(err, ErrPeerDown), errors.Is(err, ErrConnectionLost):
		return holdReason{}, true
	case !errors.As(err, &remote):
		return holdReason{}, false
	}
	switch remote.Code {
	case CodeNoSpace:
		return holdReason{unknown: true, full: true, announced: known}, true
	case CodeGroupUnknown, CodeOtherReplica, CodeUnknownMethod: // the last: a node that is just starting
		return holdReason{unknown: true, announced: known}, true
	default:
		return holdReason{}, false
	}
}
