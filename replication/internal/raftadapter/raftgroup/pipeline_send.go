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

// EntriesStored reports that the leader's log now ends at last. It
// does not block.
func (g *Transport) EntriesStored(last segment.Index) {
	g.leadership.entriesStored(last)
}

// entriesStored implements Transport.EntriesStored.
func (l *leadership) entriesStored(last segment.Index) {
	l.local.mu.Lock()
	defer l.local.mu.Unlock()

	l.current.stored = uint64(last)
	for _, f := range l.followers {
		f.extendWindowLocked()
	}
}

// openWindow lets pipelined requests follow a request of raft's that is about to be sent. It returns
// nil on a short link, and unless the follower is known to have the entry before, and to take more.
func (f *follower) openWindow(args *raft.AppendEntriesRequest, request pipeline.Request) *pipeline.Window {
	if f.local.config.Source == nil || !f.link.Pipelines() {
		return nil
	}

	f.local.mu.Lock()
	defer f.local.mu.Unlock()
	match := f.progress.Match()
	if f.leadership.current.term != args.Term || f.progress.IsAway() || uint64(match.Index) < args.PrevLogEntry {
		return nil
	}

	// A follower that is behind lacks entries from before this term, which EntriesStored has not reported.
	instance := f.local.instance()
	if instance != nil {
		f.leadership.current.stored = max(f.leadership.current.stored, instance.LastIndex())
	}

	f.window = pipeline.NewWindow(request)
	f.extendWindowLocked()
	return f.window
}

// extendWindowLocked begins a pipelined request to a follower, if there are entries and room for it.
func (f *follower) extendWindowLocked() {
	window := f.window
	switch {
	case f.local.isClosed || !window.WantsRequest(f.leadership.current.stored):
		return
	case f.need != followerNeeded: // commits do not wait for it, so it gets fewer and larger requests
		return
	case f.pipelined >= pipeline.MaxRequests:
		return
	case !f.progress.Catchup.Throttled() && !f.link.HasRoom(): // catch-up has a window of its own
		return
	case !f.local.isMember(f.id):
		return
	}

	f.pipelined++
	call := &pipelinedCall{follower: f, window: window, previous: window.Prepare(), term: f.leadership.current.term}
	ctx := f.leadership.current.ctx
	f.local.work.Go(func() { call.run(ctx) })
}

// pipelinedCall is one pipelined request on the leader.
type pipelinedCall struct {
	follower *follower
	window   *pipeline.Window
	previous pipeline.Request // the request that this one follows
	term     uint64

	// These are set once the entries are read.
	args    *raft.AppendEntriesRequest
	body    [][]byte
	request pipeline.Request
	route   route
}

// run makes one pipelined request, and records its outcome in its window.
func (call *pipelinedCall) run(ctx context.Context) {
	f := call.follower
	call.awaitInterval(ctx)

	err := call.prepare(ctx)
	if err != nil {
		call.abandon(err)
		return
	}

	accepted := false
	if call.addToWindow() {
		accepted = call.send(ctx)
	}
	call.route.release()

	f.local.mu.Lock()
	defer f.local.mu.Unlock()
	f.pipelined--
	f.recordResponseLocked(call.window, call.request, accepted)
}

// awaitInterval lets a small request wait for more entries, until its link's interval has passed
// since the previous one, or no request is in flight.
func (call *pipelinedCall) awaitInterval(ctx context.Context) {
	f := call.follower
	left := f.link.Interval() - time.Since(call.previous.SentAt)
	if left <= 0 {
		return
	}

	entries, bytes := call.unsent()
	if entries == pipeline.MaxEntries || bytes >= unpacedBytes {
		return
	}

	interval, cancel := context.WithTimeout(ctx, left)
	defer cancel()

	f.local.mu.Lock()
	defer f.local.mu.Unlock()
	for interval.Err() == nil && call.window.HasInFlight() {
		f.awaitChangeLocked(interval, call.window)
	}
}

// unsent returns how many entries a pipelined request may have, and about how many bytes follow the
// previous request in the log.
func (call *pipelinedCall) unsent() (entries int, bytes int64) {
	f := call.follower
	f.local.mu.Lock()
	stored := f.leadership.current.stored
	f.local.mu.Unlock()

	entries = int(min(stored-call.previous.Last, pipeline.MaxEntries))
	bytes = f.local.config.Behind(segment.Index(call.previous.Last))
	return entries, bytes
}

// prepare reads and encodes a request. After a success the caller releases its route.
func (call *pipelinedCall) prepare(ctx context.Context) error {
	f := call.follower
	entries, behind := call.unsent()
	if ctx.Err() != nil { // after unsent, which would otherwise have seen a later term's entries
		return ErrNotLeading
	}

	read := func() (int64, error) {
		err := call.read(entries)
		return call.request.Bytes, err
	}

	way, err := f.readForCatchup(ctx, call.previous.Last, read)
	if errors.Is(err, errNoCatchup) {
		expected := min(behind, int64(f.local.config.MaxEntriesBytes))
		way, err = readWithinLimit(f.link, expected, read)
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

// read fills in a call with up to count entries that follow its previous request.
func (call *pipelinedCall) read(count int) error {
	f := call.follower
	previous := call.previous
	frames, headers, err := f.local.readSource(segment.Index(previous.Last+1), count)
	if err != nil {
		return fmt.Errorf("read entries: %w", err)
	}
	if len(headers) == 0 {
		return fmt.Errorf("no entry after %d", previous.Last)
	}
	commit := f.local.instance().CommitIndex()

	// Check the role after both reads. A leader truncates nothing, but a former leader may have the
	// entries and the commit index of its successor, which it must not send in its own term.
	if !f.local.leads(call.term) {
		return ErrNotLeading
	}

	call.args = &raft.AppendEntriesRequest{Term: call.term, PrevLogEntry: previous.Last, PrevLogTerm: previous.LastTerm, LeaderCommitIndex: commit}
	head := encodeAppend(f.local.envelope(f.id), call.args, formFrames, tableOf(headers))
	call.body = append([][]byte{head}, frames...)

	last := headers[len(headers)-1]
	call.request = pipeline.Request{Last: uint64(last.Index), LastTerm: uint64(last.Term), Bytes: transport.TotalLength(frames)}
	return nil
}

// abandon ends a call whose request could not be prepared. After a failure the
// window ends, and its entries are left to raft.
func (call *pipelinedCall) abandon(cause error) {
	f := call.follower
	f.local.mu.Lock()
	defer f.local.mu.Unlock()

	f.pipelined--
	if errors.Is(cause, errNotNow) {
		call.window.Cancel()
	} else {
		call.window.End()
	}
}

// addToWindow counts a prepared request as in flight, and begins the next. It reports false if the
// window has ended meanwhile.
func (call *pipelinedCall) addToWindow() bool {
	f := call.follower
	f.local.mu.Lock()
	defer f.local.mu.Unlock()

	if !call.window.Add(call.request) {
		return false
	}
	f.extendWindowLocked()
	return true
}

// send sends a prepared request, and reports whether both logs have synced its entries.
// It neither retries nor interprets a rejection: raft's own request meets the same failure.
func (call *pipelinedCall) send(ctx context.Context) bool {
	f := call.follower
	request := call.request
	f.mark()

	reply, err := f.local.config.Network.Call(ctx, f.node, call.route.class, transport.MethodRaftAppendPipelined, call.body...)
	call.adjustLink(err)
	if err != nil {
		return false
	}

	var resp raft.AppendEntriesResponse
	err = decodeAppendReply(reply, f.id, &resp)
	if err != nil || !resp.Success || resp.Term != call.term {
		return false
	}
	f.link.NoteAccepted()

	err = f.local.awaitSyncThrough(ctx, request.Last)
	if err != nil {
		return false
	}

	f.update(call.term, func(now time.Time) {
		if f.window == call.window { // else the follower may have failed since, or lost the entries
			f.advanceLocked(now, request.Last, request.LastTerm, call.args.LeaderCommitIndex)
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
func (f *follower) recordFirstResponse(window *pipeline.Window, request pipeline.Request, accepted bool) {
	f.local.mu.Lock()
	defer f.local.mu.Unlock()

	f.recordResponseLocked(window, request, accepted)
	window.Report() // raft gets this response itself
}

// recordResponseLocked records the outcome of a request in its window, which may make room for another.
func (f *follower) recordResponseLocked(window *pipeline.Window, request pipeline.Request, accepted bool) {
	if accepted {
		window.Acknowledge(request, time.Now())
	} else {
		window.Fail()
	}
	f.extendWindowLocked()
}

// respondFromWindow responds to a request of raft's whose first entry was pipelined, as soon as the
// follower has acknowledged that. Like AppendEntries it shortens the request, to what is acknowledged.
// It reports false if the request must be sent.
func (f *follower) respondFromWindow(ctx context.Context, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (pipeline.Accepted, bool) {
	acknowledged, accepted, found := f.awaitAcknowledgement(ctx, args)
	if !found {
		return pipeline.Accepted{}, false
	}

	count := min(acknowledged-args.PrevLogEntry, uint64(len(args.Entries)))
	args.Entries = args.Entries[:count]
	*resp = raft.AppendEntriesResponse{RPCHeader: rpcHeader(f.id), Term: args.Term, LastLog: acknowledged, Success: true}
	return accepted, true
}

// awaitAcknowledgement waits until the follower has acknowledged the first entry of raft's request,
// and returns its window's report. It reports false, and drops the window, if that will not happen.
func (f *follower) awaitAcknowledgement(ctx context.Context, args *raft.AppendEntriesRequest) (uint64, pipeline.Accepted, bool) {
	f.local.mu.Lock()
	defer f.local.mu.Unlock()

	for ctx.Err() == nil { // else the window may be a later term's
		window := f.window
		switch window.StepFor(args.PrevLogEntry + 1) {
		case pipeline.Respond:
			acknowledged, accepted := window.Report()
			return acknowledged, accepted, true
		case pipeline.Send:
			f.dropWindowLocked()
			return 0, pipeline.Accepted{}, false
		case pipeline.Wait:
			f.awaitChangeLocked(ctx, window)
		}
	}
	return 0, pipeline.Accepted{}, false
}

// awaitChangeLocked gives up the transport's lock until a window has changed or ctx has ended.
func (f *follower) awaitChangeLocked(ctx context.Context, window *pipeline.Window) {
	changed := window.Changed()
	f.local.mu.Unlock()
	defer f.local.mu.Lock()

	select {
	case <-changed:
	case <-ctx.Done():
	}
}

// dropWindowLocked forgets the pipelined requests to a follower. Raft learns nothing from their responses.
func (f *follower) dropWindowLocked() {
	if f.window != nil {
		f.window.End()
		f.window = nil
	}
}
