package fetch

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// maxKeptResults bounds the buffers of results and the snapshots that are reused, since no budget
	// covers them.
	maxKeptResults = 1024
	// abortedBytes is the memory that a response takes for an aborted transaction: its entry in the
	// result, and its encoding.
	abortedBytes = 24 + 17
)

// request is a fetch in flight.
type request struct {
	handler *Handler
	body    *kmsg.FetchRequest
	client  Client
	view    *metadata.View
	wanted  []*fetchPartition
	results []fetchResult // of the wanted partitions, except those found unchanged
	bytes   int64         // record bytes in results
	// claimed is how much of the byte limits the results use: see sizes.go.
	claimed int64
	failed  bool                    // a result has an error, or is redirected
	memory  admission.ResponseClaim // of results

	// incremental says that the fetch continues a session, which has lent it the watcher.
	incremental bool
	watcher     *watcher

	// counting says that the fetch waits for its minimum, and so only adds up sizes, by slot, in
	// tallies. behind says that a partition has more than one response can take, and undercounted that
	// some batches will be inflated to a size that they do not state.
	counting, behind, undercounted bool
	tallies                        map[int32]log.Tally

	archive archiveReads

	// throttled says that the client is over its quota, so it gets a response at once, without
	// records. Otherwise quotaBytes limits the response like max_bytes.
	throttled  bool
	quotaBytes int64
}

// fetchPartition is a partition that a client wants, as named by a request or
// kept in a session.
type fetchPartition struct {
	ref      routing.TopicRef
	number   int32
	epoch    int32
	offset   segment.Offset
	maxBytes int32
	slot     int32 // its place in the watcher; no two partitions of a fetch have the same
	sent     sentState
}

// sentState holds the offsets and the code of a partition's last response, so that a session can omit
// unchanged partitions.
type sentState struct {
	watermark, stable, start segment.Offset
	code                     int16
	known                    bool
}

// has reports whether the client has been sent these offsets.
func (s *sentState) has(watermark, stable, start segment.Offset) bool {
	return s.known && s.watermark == watermark && s.stable == stable && s.start == start
}

// fetchResult is one partition's part of the response.
type fetchResult struct {
	want      *fetchPartition
	topic     *metadata.Topic // set if the log was read
	log       routing.Log     // set if this broker serves the partition
	code      int16
	watermark segment.Offset
	stable    segment.Offset // the last stable offset
	start     segment.Offset
	aborted   []segment.AbortedTransaction // those that overlap the records, for read_committed
	hint      routing.Hint
	slice     log.Slice
	bytes     []byte               // instead of slice: inflated
	pooled    *network.PooledFrame // holds bytes, unless they are few or very many
	size      int64
	added     int64 // the part of size that inflating has added
	claimed   int64 // see request.claimed
	// onDelivery is that of routing.Peeked, if the result has all that was read.
	onDelivery func()

	// leader is the replica, if it is the ready leader, and topicID is then that of its topic.
	leader  routing.Partition
	topicID segment.TopicID

	// redirected says that the client is to fetch from the replica on preferred instead.
	redirected bool
	preferred  metadata.NodeID
}

// collect reads or counts the available records of every requested partition, within the limits.
func (f *request) collect(ctx context.Context) {
	f.view = f.handler.router.View()
	f.archive = archiveReads{}
	f.behind = false
	f.results, f.bytes, f.claimed, f.failed = f.results[:0], 0, 0, false
	if !f.incremental {
		f.results = slices.Grow(f.results, len(f.wanted))
	}

	limit := min(f.handler.configs.Static().FetchMaxBytes, f.quotaBytes)
	if f.body.Version >= 3 {
		limit = min(limit, int64(max(f.body.MaxBytes, 0)))
	}

	var denial *apierror.Error
	var skippable *metadata.Topic
	for i, want := range f.wanted {
		if i == 0 || want.ref != f.wanted[i-1].ref {
			denial = f.authorize(want)
			skippable = f.skippableTopic(want)
		}
		if denial == nil && skippable != nil && f.unchanged(ctx, skippable, want) {
			continue
		}
		f.addResult(ctx, want, denial, limit-f.claimed)
	}
	f.memory.Trim()

	if f.memory.Needed() == 0 {
		f.archive.demandIfStalled()
	}
}

// addResult reads a partition unless it is denied, and counts the result against the limits.
func (f *request) addResult(ctx context.Context, want *fetchPartition, denial *apierror.Error, left int64) {
	result := fetchResult{want: want, watermark: -1, stable: -1, start: -1, hint: routing.Hint{Node: -1, Epoch: -1}}
	failure := denial
	if failure == nil {
		failure = f.read(ctx, &result, left)
	}
	if failure != nil {
		result.code, result.watermark, result.stable, result.start = failure.Code, -1, -1, -1
	}
	result.claimed = max(result.claimed, result.size)

	f.failed = f.failed || failure != nil || result.redirected
	f.claimed += result.claimed
	f.bytes += result.size
	f.results = append(f.results, result)
}

// storedBytes returns the size of the results' batches in the log, which is what quotas count.
func (f *request) storedBytes() (n int64) {
	for i := range f.results {
		n += f.results[i].size - f.results[i].added
	}
	return n
}

// stillDenied is the error of a partition that the session's last response has denied too.
var stillDenied = apierror.New(kerr.TopicAuthorizationFailed, "")

// authorize checks Read on a partition's topic. A session keeps the partitions that have failed, and
// a request of a few bytes asks for all of them again. So their denials, which cost much more than
// the check, are reported only the first time.
func (f *request) authorize(want *fetchPartition) *apierror.Error {
	caller, ref := f.client.Caller, want.ref
	switch {
	case want.sent.code == 0:
	case caller.MayRead(f.view, ref.Name, ref.ID):
		return nil
	case want.sent.code == stillDenied.Code:
		return stillDenied
	}
	return caller.ReadTopic(f.view, ref.Name, ref.ID)
}

// read reads one partition that the client may read. Whatever makes it respond to a consumer that
// has caught up must also make request.unchanged return false.
func (f *request) read(ctx context.Context, result *fetchResult, left int64) *apierror.Error {
	want := result.want
	committed, failure := routing.ReadsCommitted(f.body.IsolationLevel)
	if failure != nil {
		return failure
	}
	topic, failure := routing.FindTopic(f.view, want.ref)
	if failure != nil {
		return failure
	}
	p, leadership, failure := f.handler.router.Leading(topic, want.number, want.epoch)
	hasRack := f.body.Rack != ""
	if hasRack && !leadership.Leader && failure.Code != kerr.UnknownTopicOrPartition.Code && f.handler.nearest.Sent(f.reader(topic, want)) {
		return f.readAsFollower(result, topic, committed, left)
	}
	if failure == nil && !leadership.Ready {
		failure = apierror.New(kerr.NotLeaderForPartition, "")
	}
	if failure != nil {
		f.handler.router.NoteFailure(f.client.Session, topic.ID, want.number, failure.Code)
		if routing.NeedsHint(failure.Code) {
			result.hint = f.handler.router.Hint(topic.ID, want.number)
		}
		return failure
	}
	result.leader = p
	result.topicID = topic.ID
	records := p.Log()
	local := want.offset >= routing.LocalStart(records)
	knowsStart := routing.KnowsStart(ctx, records, leadership.Term, !local)
	if !knowsStart && !local {
		return apierror.New(kerr.KafkaStorageError, "")
	}
	inRange := result.open(records)
	if !knowsStart { // a mirror would delete up to a start that is too high
		result.start = 0
	}
	if !inRange {
		if routing.ImportSource(topic) != "" && want.offset >= result.start {
			return nil // a consumer that has moved here from the source may be ahead of the copy
		}
		// A wrong OFFSET_OUT_OF_RANGE makes a consumer skip records or read everything again. A
		// deposed leader would return it for offsets that its successor has acknowledged.
		if failure := routing.Confirm(ctx, p, leadership.Term); failure != nil {
			result.hint = f.handler.router.Hint(topic.ID, want.number)
			return failure
		}
		return apierror.New(kerr.OffsetOutOfRange, "")
	}
	if hasRack && local {
		if result.preferred, result.redirected = f.handler.nearest.Choose(f.reader(topic, want), p); result.redirected {
			return nil
		}
	}
	return f.readRecords(result, topic, committed, left)
}

// open takes the offsets of a log, and reports whether the wanted one is in its range.
func (r *fetchResult) open(records routing.Log) bool {
	r.log = records
	r.start = records.StartOffset() // first, so that it is not above the watermarks
	r.watermark, r.stable = records.Watermarks()
	return r.want.offset >= r.start && r.want.offset <= records.NextOffset()
}

// readRecords reads from the log of an open result.
func (f *request) readRecords(result *fetchResult, topic *metadata.Topic, committed bool, left int64) *apierror.Error {
	want, records := result.want, result.log
	room := f.roomFor(want, left)
	end := result.watermark
	if committed {
		end = result.stable
	}

	hasNoRoom := room.all <= 0 && f.bytes > 0
	isHeldBack := f.memory.Needed() > 0 || f.throttled
	if want.offset >= end || hasNoRoom || isHeldBack {
		return nil
	}

	settings := f.handler.configs.Topic(topic)
	if f.counting {
		f.tally(result, settings, end, room.all)
		return nil
	}

	read, err := f.readSlice(records, committed, want.offset, end, room.all)
	slice, aborted := read.Slice, read.Aborted
	if err == nil {
		result.claimed, err = f.fit(&slice, settings, room)
	}
	if err != nil {
		slice.Release()
	}
	if errors.Is(err, routing.ErrLoading) {
		f.archive.noteLoading(records, want.offset)
		return nil
	}
	if errors.Is(err, routing.ErrArchive) || errors.Is(err, log.ErrOffsetOutOfRange) { // the log start may have moved meanwhile
		return apierror.FromRead(err)
	}
	if err != nil {
		f.handler.logger.Error("read records for a consumer", "topic", topic.Name, "partition", want.number, "offset", int64(want.offset), "err", err)
		return apierror.FromRead(err)
	}

	aborted = slices.DeleteFunc(aborted, func(a segment.AbortedTransaction) bool { return a.First >= slice.Next })
	if len(aborted) > 0 && !f.memory.TryAdd(int64(len(aborted))*abortedBytes) {
		slice.Release()
		return nil
	}
	result.topic, result.slice = topic, slice
	result.size = sliceSize(&slice)
	if failure := f.inflate(result, settings, room); failure != nil {
		result.size = 0
		result.dropBytes()
		result.dropSlice()
		return failure
	}
	f.behind = f.behind || result.claimed >= room.all

	f.keep(result)
	if result.size > 0 {
		result.aborted = aborted
	}
	if result.size-result.added == sliceSize(&read.Slice) {
		result.onDelivery = read.OnDelivery
	}
	return nil
}

// readSlice reads a partition's share of the response, at most limit bytes between two offsets. For
// a consumer of committed records it also returns the aborted transactions among them. Their records
// are sent like all others, and the consumer drops them.
func (f *request) readSlice(records routing.Log, committed bool, from, end segment.Offset, limit int64) (routing.Peeked, error) {
	portion := min(limit, f.handler.configs.Broker().PartitionBytes+int64(max(f.body.MinBytes, 0)))
	for ; ; portion = limit {
		read, err := f.readLog(records, committed, from, end, portion)
		if err != nil || portion == limit || read.Slice.Next >= end || sliceSize(&read.Slice) > 0 {
			return read, err
		}
		// The next batch is large, and must not starve behind other partitions.
		read.Slice.Release()
	}
}

// readLog reads once, from the archive or from the disk.
func (f *request) readLog(records routing.Log, committed bool, from, end segment.Offset, limit int64) (read routing.Peeked, err error) {
	minOne := f.bytes == 0
	tiered, isTiered := records.(routing.TieredLog)

	switch {
	case isTiered && from < tiered.LocalStart():
		read, err = tiered.Peek(from, end, limit, minOne)
		f.archive.found = f.archive.found || sliceSize(&read.Slice) > 0
		if !committed {
			read.Aborted = nil
		}
	case committed:
		read.Slice, read.Aborted, err = records.ReadCommitted(from, end, limit, minOne)
	default:
		read.Slice, err = records.Read(from, end, limit, minOne)
	}
	return read, err
}

// keep charges memory for a slice that is sent as stored, or leaves the slice for the next fetch if
// there is none.
func (f *request) keep(result *fetchResult) {
	cost := result.size
	if result.slice.File != nil {
		cost = f.handler.memory.FileRangeCost()
	}
	if result.size == 0 || result.bytes != nil || !f.memory.TryAdd(cost) {
		result.size = int64(len(result.bytes))
		result.dropSlice()
	}
}

// dropSlice releases the stored records.
func (r *fetchResult) dropSlice() {
	r.slice.Release()
	r.slice = log.Slice{}
}

// dropBytes releases the inflated records.
func (r *fetchResult) dropBytes() {
	r.pooled.Release()
	r.bytes, r.pooled = nil, nil
}

// sliceSize returns the length of a slice in bytes.
func sliceSize(s *log.Slice) int64 {
	if s.File != nil {
		return s.Length
	}
	return int64(len(s.Bytes))
}

// release returns the files and the memory that the results hold.
func (f *request) release() {
	for i := range f.results {
		f.results[i].slice.Release()
		f.results[i].pooled.Release()
	}
	clear(f.results)
	f.results = f.results[:0]
	f.memory.Release()
}

// resultBuffers holds *[]fetchResult. A fetch without a session has a result for every partition,
// however few of them have records.
var resultBuffers = sync.Pool{New: func() any { return new([]fetchResult) }}

// close is the last release. The results may then be another fetch's.
func (f *request) close() {
	f.release()
	if cap(f.results) <= maxKeptResults {
		resultBuffers.Put(new(f.results))
	}
	f.results = nil
}

// response groups the results by topic, in the order of the request.
func (f *request) response(session fetchSession) *fetchResponse {
	resp := &fetchResponse{session: session.id, release: func() { f.close(); session.done() }}
	hints := map[int32]struct{}{}
	for i := range f.results {
		result := &f.results[i]
		if session.skips(result) {
			continue
		}
		if result.hint.Node >= 0 {
			hints[result.hint.Node] = struct{}{}
		}
		resp.add(result)
		if result.onDelivery != nil {
			result.onDelivery()
		}
		f.handler.meter.Fetched(result.topic, result.size)
	}
	if f.body.Version >= 16 && len(hints) > 0 {
		resp.brokers = f.handler.router.Endpoints(f.view, f.client.Session, hints)
	}
	session.sent(f.results)
	return resp
}
