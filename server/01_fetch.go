package server

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/network"
)

// Fetch (key 1). Version 4 brings isolation levels, 5 the log start offset, 7
// incremental sessions (KIP-227), 9 leader epochs, 10 zstd (KIP-110), 11 racks,
// 12 flexible encoding and the present leader, 13 topic ids, 15 drops the replica
// id, 16 node endpoints (KIP-951).
//
// A fetch waits until min_bytes are there, something is wrong, or its time is
// over. Records are served from a ready leader only and never above the high
// watermark. The first partition that has anything is answered with at least one
// batch, however small the limits (KIP-74); apart from that batch, the limits hold for the bytes
// that are sent, also where batches are inflated. No transaction is ever open in this
// version, so the last stable offset is the high watermark.

// maxFetchWait bounds how long a fetch waits for records.
const maxFetchWait = 60 * time.Second

// fetching is one fetch under way.
type fetching struct {
	node    *node
	body    *kmsg.FetchRequest
	client  *client
	view    *metadata.View
	wanted  []*fetchPartition
	results []fetchResult
	bytes   int64 // record bytes in results
	// claimed is how much of the limits the results use up. As in Kafka, which fills a limit with
	// a partial batch, a partition claims its whole limit if an inflated batch did not fit.
	claimed int64
	failed  bool                    // a partition is answered with an error
	memory  admission.ResponseClaim // of results
}

// fetchPartition is a partition that a client wants, as named by a request or
// kept in a session.
type fetchPartition struct {
	ref      topicRef
	number   int32
	epoch    int32
	offset   segment.Offset
	maxBytes int32
	// sent is what the last answer said; for sessions, which leave out what has
	// not changed.
	sent struct {
		watermark, start segment.Offset
		known            bool
	}
}

// fetchResult is one partition's part of the answer.
type fetchResult struct {
	want      *fetchPartition
	topic     *metadata.Topic // where something was read
	code      int16
	watermark segment.Offset
	start     segment.Offset
	hint      leaderHint
	slice     log.Slice
	bytes     []byte // instead of slice: inflated
	size      int64
	claimed   int64 // see fetching.claimed
}

// handleFetch answers a fetch.
func handleFetch(ctx context.Context, n *node, r *request) (*network.Response, error) {
	body := r.Body.(*kmsg.FetchRequest)
	session, code := n.sessions.open(body, n.now())
	if code != 0 {
		return encodeFetch(r.Header, &fetchResponse{code: code}), nil
	}
	f := &fetching{node: n, body: body, client: r.client, wanted: session.wanted}
	f.memory = n.memory.NewResponseClaim(&r.client.Account)
	if err := f.gather(ctx); err != nil {
		f.release()
		session.done()
		return nil, err
	}
	left := func() time.Duration {
		return time.Duration(body.MaxWaitMillis)*time.Millisecond - n.now().Sub(r.Received)
	}
	if f.failed && n.leaving() && len(f.vacant()) > 0 {
		f.awaitHandOver(ctx, left())
	}
	if f.failed && (f.bytes == 0 || n.leaving()) && n.awaitSuccessors(ctx, f.vacant(), left(), nil) { // else records must not wait
		f.release()
		f.collect(ctx)
	}
	return encodeFetch(r.Header, f.response(session)), nil
}

// gather polls, and waits for memory if there is none for the first records. It holds nothing
// meanwhile, neither bytes nor files: thousands may wait.
func (f *fetching) gather(ctx context.Context) error {
	err := f.poll(ctx)
	for err == nil && f.memory.Needed() > 0 && f.bytes == 0 && !f.failed {
		need := f.memory.Needed()
		f.release()
		if err = f.memory.ReservePaced(ctx, need); err == nil {
			f.collect(ctx)
		}
	}
	return err
}

// vacant are the partitions whose next leader the client has to hear of.
func (f *fetching) vacant() map[seat]segment.Term {
	seats := map[seat]segment.Term{}
	for i := range f.results {
		if result := &f.results[i]; hintsFor(result.code) {
			if topic, failure := f.node.topic(f.view, result.want.ref); failure == nil {
				seats[seat{topic.ID, result.want.number}] = 0
			}
		}
	}
	return seats
}

// poll collects until the answer is worth sending.
func (f *fetching) poll(ctx context.Context) error {
	wait := min(time.Duration(max(f.body.MaxWaitMillis, 0))*time.Millisecond, maxFetchWait)
	if f.collect(ctx); f.enough() || wait == 0 {
		return nil
	}
	changed := make(chan struct{}, 1)
	defer f.node.leaders.watch(changed)()
	for _, p := range f.logs() {
		defer p.Subscribe(changed)()
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	var check <-chan time.Time
	if wait > admission.StallCheck {
		check = time.Tick(admission.StallCheck)
	}
	for {
		// Once more after subscribing: something may have come in between.
		f.release()
		if f.collect(ctx); f.enough() {
			return nil
		}
		dropped := f.memory.Held() > 0
		if dropped { // less than min_bytes, and too much to keep from others for a minute
			f.release()
		}
		select {
		case <-changed:
			continue
		case <-check:
			// Requests behind this one keep their memory until it is answered.
			if !f.client.Backlogged() || !f.node.memory.ShouldEvict(&f.client.Account) {
				continue
			}
		case <-timer.C:
		case <-f.node.draining.Done():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if dropped {
			f.collect(ctx)
		}
		return nil
	}
}

// enough reports whether to answer now; a client that wants no bytes at least
// (min_bytes 0) does not wait, as in Kafka. Nor does one that has as much as there is memory for.
func (f *fetching) enough() bool {
	return f.failed || f.memory.Needed() > 0 || len(f.wanted) == 0 || f.claimed >= int64(f.body.MinBytes)
}

// logs are the logs whose high watermark the fetch waits for.
func (f *fetching) logs() []partitionLog {
	var logs []partitionLog
	for _, want := range f.wanted {
		topic, failure := f.node.topic(f.view, want.ref)
		if failure != nil {
			continue
		}
		if p, _, failure := f.node.leading(topic, want.number, want.epoch); failure == nil {
			logs = append(logs, p.Log())
		}
	}
	return logs
}

// collect reads what there is of every wanted partition, within the limits.
func (f *fetching) collect(ctx context.Context) {
	f.view = f.node.cluster.View()
	f.results, f.bytes, f.claimed, f.failed = f.results[:0], 0, 0, false
	left := f.node.settings.FetchMaxBytes
	if f.body.Version >= 3 && int64(f.body.MaxBytes) < left {
		left = int64(max(f.body.MaxBytes, 0))
	}
	for _, want := range f.wanted {
		result := fetchResult{want: want, watermark: -1, start: -1, hint: leaderHint{-1, -1}}
		if failure := f.read(ctx, &result, left); failure != nil {
			result.code, result.watermark, result.start = failure.code, -1, -1
			f.failed = true
		}
		result.claimed = max(result.claimed, result.size)
		left -= result.claimed
		f.claimed += result.claimed
		f.bytes += result.size
		f.results = append(f.results, result)
	}
	f.memory.Trim()
}

// read reads one partition.
func (f *fetching) read(ctx context.Context, result *fetchResult, left int64) *failure {
	want := result.want
	topic, failure := f.node.topic(f.view, want.ref)
	if failure != nil {
		return failure
	}
	p, leadership, failure := f.node.leading(topic, want.number, want.epoch)
	if failure == nil && !leadership.Ready {
		failure = fail(kerr.NotLeaderForPartition, "")
	}
	if failure != nil {
		if hintsFor(failure.code) {
			result.hint = f.node.hint(topic.ID, want.number)
		}
		return failure
	}
	records := p.Log()
	result.start, result.watermark = records.StartOffset(), records.HighWatermark() // in this order, start is never above
	if want.offset < result.start || want.offset > records.NextOffset() {
		// A wrong OFFSET_OUT_OF_RANGE makes a consumer skip or read everything
		// again: a leader that was overtaken would say it of what its successor has
		// acknowledged since.
		if failure := confirm(ctx, p, leadership.Term); failure != nil {
			result.hint = f.node.hint(topic.ID, want.number)
			return failure
		}
		return fail(kerr.OffsetOutOfRange, "")
	}
	limit := min(int64(max(want.maxBytes, 0)), left)
	if want.offset >= result.watermark || limit <= 0 && f.bytes > 0 || f.memory.Needed() > 0 {
		return nil
	}
	portion := min(limit, f.node.current().PartitionBytes+int64(max(f.body.MinBytes, 0)))
	slice, err := records.Read(want.offset, result.watermark, portion, f.bytes == 0)
	if err == nil && portion < limit && slice.Next < result.watermark && sliceSize(&slice) < int64(max(f.body.MinBytes, 1)) {
		// A large batch may be next. Neither is it to starve behind other partitions, nor the fetch to wait for it.
		slice.Release()
		slice, err = records.Read(want.offset, result.watermark, limit, f.bytes == 0)
	}
	if errors.Is(err, log.ErrOffsetOutOfRange) { // trimmed since
		return readFailure(err)
	}
	if err != nil {
		f.node.logger.Error("read records for a consumer", "topic", topic.Name, "partition", want.number, "offset", int64(want.offset), "err", err)
		return readFailure(err)
	}
	result.topic, result.slice = topic, slice
	result.size = sliceSize(&slice)
	if failure := f.inflate(result, f.node.live.Topic(topic), limit); failure != nil {
		result.size = 0
		result.dropSlice()
		return failure
	}
	f.keep(result)
	return nil
}

// keep counts a slice that is sent as it is, or leaves it for the next fetch if there is no
// memory.
func (f *fetching) keep(result *fetchResult) {
	cost := result.size
	if result.slice.File != nil {
		cost = f.node.memory.FileRangeCost()
	}
	if result.size == 0 || result.bytes != nil || !f.memory.TryAdd(cost) {
		result.size = int64(len(result.bytes))
		result.dropSlice()
	}
}

// dropSlice lets go of the stored records.
func (r *fetchResult) dropSlice() {
	r.slice.Release()
	r.slice = log.Slice{}
}

// sliceSize is the length of a slice in bytes.
func sliceSize(s *log.Slice) int64 {
	if s.File != nil {
		return s.Length
	}
	return int64(len(s.Bytes))
}

// release gives back what the results hold.
func (f *fetching) release() {
	for i := range f.results {
		f.results[i].slice.Release()
	}
	clear(f.results)
	f.results = f.results[:0]
	f.memory.Release()
}

// response groups the results by topic, in the order in which they were wanted.
func (f *fetching) response(session fetchSession) *fetchResponse {
	resp := &fetchResponse{session: session.id, release: func() { f.release(); session.done() }}
	hints := map[int32]struct{}{}
	for i := range f.results {
		result := &f.results[i]
		if session.skips(result) {
			continue
		}
		if result.hint.node >= 0 {
			hints[result.hint.node] = struct{}{}
		}
		resp.add(result)
		f.node.meters.Fetched(result.topic, result.size)
	}
	if f.body.Version >= 16 && len(hints) > 0 {
		resp.brokers = f.node.endpoints(f.view, f.client, hints)
	}
	session.sent(f.results)
	return resp
}
