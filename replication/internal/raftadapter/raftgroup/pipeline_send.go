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

// Raft has one request in flight to a follower. While that is on a long link, the leader sends the
// entries that it stores meanwhile in pipelined requests, of which raft knows nothing. Raft's next
// request then gets its response from what the follower has acknowledged to those. After any failure
// raft's request is sent as it is. See docs/internals/pipelining.md.

// A pipelined request of unpacedBytes, or of pipeline.MaxEntries, does not wait for more entries.
const unpacedBytes = 256 << 10

// errNotNow means that a pipelined request would exceed its link's limit.
var errNotNow = errors.New("the entries are left to a later request")

// EntriesStored is for the broker's own use. It reports that the leader's log now ends at last. It
// does not block.
func (g *Transport) EntriesStored(last segment.Index) {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.leading.stored = uint64(last)
	for _, p := range g.replicas {
		g.extendWindowLocked(p)
	}
}

// openWindow lets pipelined requests follow a request of raft's that is about to be sent. It returns
// nil on a short link, and unless the follower is known to have the entry before, and to take more.
func (g *Transport) openWindow(p *replica, args *raft.AppendEntriesRequest, request pipeline.Request) *pipeline.Window {
	if g.config.Source == nil || !p.link.Pipelines(request.SentAt) {
		return nil
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	match := p.progress.match
	if g.leading.term != args.Term || match.Away || uint64(match.Index) < args.PrevLogEntry {
		return nil
	}

	// A follower that is behind lacks entries from before this term, which EntriesStored has not reported.
	instance := g.instance()
	if instance != nil {
		g.leading.stored = max(g.leading.stored, instance.LastIndex())
	}

	p.progress.window = pipeline.NewWindow(request)
	g.extendWindowLocked(p)
	return p.progress.window
}

// extendWindowLocked begins a pipelined request to a follower, if there are entries and room for it.
func (g *Transport) extendWindowLocked(p *replica) {
	window := p.progress.window
	switch {
	case g.isClosed || !window.WantsRequest(g.leading.stored):
		return
	case p.need != followerNeeded: // commits do not wait for it, so it gets fewer and larger requests
		return
	case p.pipelined >= pipeline.MaxRequests:
		return
	case !p.progress.far && !p.link.HasRoom(): // catch-up has a window of its own
		return
	case !g.isMember(p.id):
		return
	}

	p.pipelined++
	call := &pipelinedCall{follower: p, window: window, previous: window.Prepare(), term: g.leading.term}
	ctx := g.leading.ctx
	g.work.Go(func() { g.sendPipelined(ctx, call) })
}

// pipelinedCall is one pipelined request on the leader.
type pipelinedCall struct {
	follower *replica
	window   *pipeline.Window
	previous pipeline.Request // the request that this one follows
	term     uint64

	// These are set once the entries are read.
	args    *raft.AppendEntriesRequest
	body    [][]byte
	request pipeline.Request
	route   route
}

// sendPipelined makes one pipelined request, and records its outcome in its window.
func (g *Transport) sendPipelined(ctx context.Context, call *pipelinedCall) {
	p := call.follower
	g.awaitInterval(ctx, call)

	err := g.preparePipelined(ctx, call)
	if err != nil {
		g.abandonPipelined(call, err)
		return
	}

	accepted := false
	if g.addToWindow(call) {
		accepted = g.callPipelined(ctx, call)
	}
	call.route.release()

	g.mu.Lock()
	defer g.mu.Unlock()
	p.pipelined--
	g.recordResponseLocked(p, call.window, call.request, accepted)
}

// awaitInterval lets a small request wait for more entries, until its link's interval has passed
// since the previous one, or no request is in flight.
func (g *Transport) awaitInterval(ctx context.Context, call *pipelinedCall) {
	left := call.follower.link.Interval() - time.Since(call.previous.SentAt)
	if left <= 0 {
		return
	}

	entries, bytes := g.unsent(call)
	if entries == pipeline.MaxEntries || bytes >= unpacedBytes {
		return
	}

	interval, cancel := context.WithTimeout(ctx, left)
	defer cancel()

	g.mu.Lock()
	defer g.mu.Unlock()
	for interval.Err() == nil && call.window.HasInFlight() {
		g.awaitChangeLocked(interval, call.window)
	}
}

// unsent returns how many entries a pipelined request may have, and about how many bytes follow the
// previous request in the log.
func (g *Transport) unsent(call *pipelinedCall) (entries int, bytes int64) {
	g.mu.Lock()
	stored := g.leading.stored
	g.mu.Unlock()

	entries = int(min(stored-call.previous.Last, pipeline.MaxEntries))
	bytes = g.config.Behind(segment.Index(call.previous.Last))
	return entries, bytes
}

// preparePipelined reads and encodes a request. After a success the caller releases its route.
func (g *Transport) preparePipelined(ctx context.Context, call *pipelinedCall) error {
	entries, behind := g.unsent(call)
	if ctx.Err() != nil { // after unsent, which would otherwise have seen a later term's entries
		return ErrNotLeading
	}

	read := func() (int64, error) {
		err := g.readPipelined(call, entries)
		return call.request.Bytes, err
	}

	way, err := g.readForCatchup(ctx, call.follower, call.previous.Last, read)
	if errors.Is(err, errNoCatchup) {
		expected := min(behind, int64(g.config.MaxEntriesBytes))
		way, err = readWithinLimit(call.follower.link, expected, read)
	}
	if err != nil {
		return err
	}

	call.route = way
	call.request.SentAt = time.Now()
	return nil
}

// readWithinLimit calls read if a link has room for the bytes that are expected, and reserves those
// that were read.
func readWithinLimit(link *pipeline.Link, expected int64, read entryReader) (route, error) {
	// Reserve before the read, so that many partitions do not all read what the link has no room for.
	if !link.Reserve(expected) {
		return route{}, errNotNow
	}

	bytes, err := read()
	if err != nil {
		link.Release(expected)
		return route{}, err
	}

	link.Resize(expected, bytes)
	return route{class: transport.Bulk, release: func() { link.Release(bytes) }}, nil
}

// readPipelined fills in a call with up to count entries that follow its previous request.
func (g *Transport) readPipelined(call *pipelinedCall, count int) error {
	previous := call.previous
	frames, headers, err := g.readSource(segment.Index(previous.Last+1), count)
	if err != nil {
		return fmt.Errorf("read entries: %w", err)
	}
	if len(headers) == 0 {
		return fmt.Errorf("no entry after %d", previous.Last)
	}
	commit := g.instance().CommitIndex()

	// Check the role after both reads. A leader truncates nothing, but a former leader may have the
	// entries and the commit index of its successor, which it must not send in its own term.
	if !g.leads(call.term) {
		return ErrNotLeading
	}

	call.args = &raft.AppendEntriesRequest{Term: call.term, PrevLogEntry: previous.Last, PrevLogTerm: previous.LastTerm, LeaderCommitIndex: commit}
	head := encodeAppend(g.envelope(call.follower.id), call.args, formFrames, tableOf(headers))
	call.body = append([][]byte{head}, frames...)

	last := headers[len(headers)-1]
	call.request = pipeline.Request{Last: uint64(last.Index), LastTerm: uint64(last.Term), Bytes: transport.TotalLength(frames)}
	return nil
}

// abandonPipelined ends a call whose request could not be prepared. After a failure the
// window ends, and its entries are left to raft.
func (g *Transport) abandonPipelined(call *pipelinedCall, cause error) {
	g.mu.Lock()
	defer g.mu.Unlock()

	call.follower.pipelined--
	if errors.Is(cause, errNotNow) {
		call.window.Cancel()
	} else {
		call.window.End()
	}
}

// addToWindow counts a prepared request as in flight, and begins the next. It reports false if the
// window has ended meanwhile.
func (g *Transport) addToWindow(call *pipelinedCall) bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	if !call.window.Add(call.request) {
		return false
	}
	g.extendWindowLocked(call.follower)
	return true
}

// callPipelined sends a prepared request, and reports whether both logs have synced its entries.
// It neither retries nor interprets a rejection: raft's own request meets the same failure.
func (g *Transport) callPipelined(ctx context.Context, call *pipelinedCall) bool {
	p := call.follower
	request := call.request
	g.mark(p)

	reply, err := g.config.Network.Call(ctx, p.node, call.route.class, transport.MethodRaftAppendPipelined, call.body...)
	call.adjustLink(err)

	var remote *transport.RemoteError
	if errors.As(err, &remote) && remote.Code == transport.CodeUnknownMethod {
		p.link.NoteUnsupported(time.Now())
	}
	if err != nil {
		return false
	}

	var resp raft.AppendEntriesResponse
	err = decodeAppendReply(reply, p.id, &resp)
	if err != nil || !resp.Success || resp.Term != call.term {
		return false
	}
	p.link.NoteAccepted()

	err = g.awaitSyncThrough(ctx, request.Last)
	if err != nil {
		return false
	}

	g.update(p, call.term, func(pr *progress, now time.Time) {
		if pr.window == call.window { // else the follower may have failed since, or lost the entries
			g.advanceReplicaLocked(p, now, request.Last, request.LastTerm, call.args.LeaderCommitIndex)
		}
	})
	return true
}

// adjustLink tells the link how a call has ended, which sets its limit. Catch-up says nothing about that
// limit, since its requests are meant to wait for the follower's disk.
func (call *pipelinedCall) adjustLink(err error) {
	if call.route.class != transport.Bulk {
		return
	}

	link := call.follower.link
	if err != nil {
		link.NoteFailure(call.request.SentAt, time.Now())
		return
	}
	link.NoteResponse(call.request.Bytes, call.request.SentAt, time.Now())
}

// recordFirstResponse records the outcome of the request that opened a window.
func (g *Transport) recordFirstResponse(p *replica, window *pipeline.Window, request pipeline.Request, accepted bool) {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.recordResponseLocked(p, window, request, accepted)
	window.Report() // raft gets this response itself
}

// recordResponseLocked records the outcome of a request in its window, which may make room for another.
func (g *Transport) recordResponseLocked(p *replica, window *pipeline.Window, request pipeline.Request, accepted bool) {
	if accepted {
		window.Acknowledge(request, time.Now())
	} else {
		window.Fail()
	}
	g.extendWindowLocked(p)
}

// respondFromWindow responds to a request of raft's whose first entry was pipelined, as soon as the
// follower has acknowledged that. Like AppendEntries it shortens the request, to what is acknowledged.
// It reports false if the request must be sent.
func (g *Transport) respondFromWindow(ctx context.Context, p *replica, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (pipeline.Accepted, bool) {
	acknowledged, accepted, found := g.awaitAcknowledgement(ctx, p, args)
	if !found {
		return pipeline.Accepted{}, false
	}

	count := min(acknowledged-args.PrevLogEntry, uint64(len(args.Entries)))
	args.Entries = args.Entries[:count]
	*resp = raft.AppendEntriesResponse{RPCHeader: rpcHeader(p.id), Term: args.Term, LastLog: acknowledged, Success: true}
	return accepted, true
}

// awaitAcknowledgement waits until the follower has acknowledged the first entry of raft's request,
// and returns its window's report. It reports false, and drops the window, if that will not happen.
func (g *Transport) awaitAcknowledgement(ctx context.Context, p *replica, args *raft.AppendEntriesRequest) (uint64, pipeline.Accepted, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()

	for ctx.Err() == nil { // else the window may be a later term's
		window := p.progress.window
		switch window.StepFor(args.PrevLogEntry + 1) {
		case pipeline.Respond:
			acknowledged, accepted := window.Report()
			return acknowledged, accepted, true
		case pipeline.Send:
			p.progress.dropWindow()
			return 0, pipeline.Accepted{}, false
		case pipeline.Wait:
			g.awaitChangeLocked(ctx, window)
		}
	}
	return 0, pipeline.Accepted{}, false
}

// awaitChangeLocked gives up the transport's lock until a window has changed or ctx has ended.
func (g *Transport) awaitChangeLocked(ctx context.Context, window *pipeline.Window) {
	changed := window.Changed()
	g.mu.Unlock()
	defer g.mu.Lock()

	select {
	case <-changed:
	case <-ctx.Done():
	}
}

// dropWindow forgets the pipelined requests to a follower. Raft learns nothing from their responses.
func (pr *progress) dropWindow() {
	if pr.window != nil {
		pr.window.End()
		pr.window = nil
	}
}
