package api

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

// ListOffsets (key 2). Version 0 asks for a list of offsets (see offsetList), and the later ones for
// one offset. Version 2 adds isolation levels, 4 leader epochs, 6 flexible encoding, 7 the offset of
// the largest timestamp (KIP-734), 8 the local log start (KIP-405), 9 the last tiered offset, 10 a
// timeout, 11 the earliest offset that is not yet tiered.
//
// The latest offset is the high watermark, or with read_committed the last stable offset. Only a
// ready leader knows it. Until then OFFSET_NOT_AVAILABLE makes the client retry; a wrong offset
// would make a new consumer skip records or read some again. A majority confirms every offset: see
// routing.ConfirmAll.
//
// A partition may also ask for the timestamps at offsets: see tags.RecordTimes. And it may ask
// whether it would take a write: see tags.WriteCheck.

// The timestamps with a special meaning.
const (
	latestOffset          = -1
	earliestOffset        = -2
	maxTimestampOffset    = -3
	earliestLocalOffset   = -4
	latestTieredOffset    = -5
	earliestPendingOffset = -6
)

const (
	// searchSlots bounds the timestamp lookups that read records on a broker, since thousands of
	// connections may ask at once.
	searchSlots = 8
	// archiveSearchSlots bounds those that may wait for the archive, which costs little but a goroutine.
	archiveSearchSlots = 128
)

// timestampSince maps each special timestamp to the version that introduced it.
var timestampSince = map[int64]int16{latestOffset: 0, earliestOffset: 0, maxTimestampOffset: 7, earliestLocalOffset: 8,
	latestTieredOffset: 9, earliestPendingOffset: 11}

// logHandlers serves the APIs that look up or move the offsets of a local log.
type logHandlers struct {
	router   *routing.Router
	configs  *configs.Live
	writes   *writeChecker
	searches routing.SearchSlots
	// archiveSearches is a semaphore of archiveSearchSlots.
	archiveSearches chan struct{}
}

func newLogHandlers(router *routing.Router, live *configs.Live, writes *writeChecker) *logHandlers {
	return &logHandlers{
		router: router, configs: live, writes: writes,
		searches:        make(routing.SearchSlots, searchSlots),
		archiveSearches: make(chan struct{}, archiveSearchSlots),
	}
}

func (h *logHandlers) listOffsets(ctx context.Context, r *request) (kmsg.Response, error) {
	body := r.Body.(*kmsg.ListOffsetsRequest)
	if err := checkRecordTimes(body); err != nil {
		return nil, err
	}

	resp := kmsg.NewPtrListOffsetsResponse()
	resp.Topics = make([]kmsg.ListOffsetsResponseTopic, len(body.Topics))
	times := map[namedPartition]int{}
	for i := range body.Topics {
		for _, p := range body.Topics[i].Partitions {
			times[namedPartition{body.Topics[i].Topic, p.Partition}]++
		}
	}
	var lookups []offsetLookup
	for i := range body.Topics {
		want, t := &body.Topics[i], kmsg.NewListOffsetsResponseTopic()
		t.Topic = want.Topic
		t.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, 0, len(want.Partitions)) // lookups point into it
		for j := range want.Partitions {
			key := namedPartition{t.Topic, want.Partitions[j].Partition}
			count := times[key]
			if count == 0 { // a duplicate, which already has its response
				continue
			}
			delete(times, key)
			t.Partitions = t.Partitions[:len(t.Partitions)+1]
			sp := &t.Partitions[len(t.Partitions)-1]
			noOffset(sp, key.number)
			if count > 1 { // as in Kafka; each may cost a search
				sp.ErrorCode = kerr.InvalidRequest.Code
				continue
			}
			lookup, failure := h.newLookup(ctx, r, t.Topic, &want.Partitions[j], sp)
			if failure != nil {
				sp.ErrorCode = failure.Code
				continue
			}
			lookups = append(lookups, lookup)
		}
		resp.Topics[i] = t
	}

	h.answerAll(ctx, lookups)
	routing.ConfirmAll(ctx, answered(lookups))
	return resp, nil
}

// noOffset resets a partition's response to one without an offset.
func noOffset(sp *kmsg.ListOffsetsResponseTopicPartition, number int32) {
	*sp = kmsg.NewListOffsetsResponseTopicPartition()
	sp.Partition, sp.Timestamp, sp.Offset, sp.LeaderEpoch = number, -1, -1, -1
}

// offsetLookup is a partition of a request that this broker may answer, since it was its ready leader.
type offsetLookup struct {
	want      *kmsg.ListOffsetsRequestTopicPartition
	response  *kmsg.ListOffsetsResponseTopicPartition
	version   int16
	committed bool

	topic   *metadata.Topic
	replica routing.Partition
	records routing.Log
	term    segment.Term
}

// mayWaitForArchive reports whether the lookup searches a log of which some records have left the disk.
func (l *offsetLookup) mayWaitForArchive() bool {
	isSearch := l.want.Timestamp >= 0 || l.want.Timestamp == maxTimestampOffset
	return isSearch && l.records.StartOffset() < routing.LocalStart(l.records)
}

// fail replaces the lookup's response with an error.
func (l *offsetLookup) fail(code int16) {
	noOffset(l.response, l.want.Partition)
	l.response.ErrorCode = code
}

// newLookup checks that this broker can answer for one partition.
func (h *logHandlers) newLookup(ctx context.Context, r *request, topic string, want *kmsg.ListOffsetsRequestTopicPartition, sp *kmsg.ListOffsetsResponseTopicPartition) (offsetLookup, *apierror.Error) {
	body := r.Body.(*kmsg.ListOffsetsRequest)
	if since, known := timestampSince[want.Timestamp]; want.Timestamp < 0 && (!known || body.Version < since) {
		return offsetLookup{}, apierror.New(kerr.UnsupportedVersion, "")
	}
	committed, failure := routing.ReadsCommitted(body.IsolationLevel)
	if failure != nil {
		return offsetLookup{}, failure
	}

	t, failure := routing.FindTopic(h.router.View(), routing.TopicRef{Name: topic})
	if failure != nil {
		return offsetLookup{}, failure
	}
	p, l, failure := h.router.Leading(t, want.Partition, want.CurrentLeaderEpoch)
	if failure != nil {
		h.router.NoteFailure(r.client.Session, t.ID, want.Partition, failure.Code)
		return offsetLookup{}, failure
	}

	wantsList := body.Version == 0 && want.MaxNumOffsets > 1
	needsStart := want.Timestamp != latestOffset || wantsList
	l.Ready = l.Ready && (!needsStart || routing.KnowsStart(ctx, p.Log(), l.Term, true))
	if !l.Ready && body.Version < 5 { // its clients do not know the other code (KIP-207)
		return offsetLookup{}, apierror.New(kerr.LeaderNotAvailable, "")
	}
	if !l.Ready {
		return offsetLookup{}, apierror.New(kerr.OffsetNotAvailable, "")
	}

	return offsetLookup{
		want: want, response: sp, version: body.Version, committed: committed,
		topic: t, replica: p, records: p.Log(), term: l.Term,
	}, nil
}

// answerAll fills in the responses. Searches in the archive run side by side, since each waits for
// several requests to the store.
func (h *logHandlers) answerAll(ctx context.Context, lookups []offsetLookup) {
	var searches sync.WaitGroup
	var panicked atomic.Pointer[any]
	defer func() {
		searches.Wait()
		if cause := panicked.Load(); cause != nil {
			// The connection's goroutine recovers, so the bug ends that connection and not the broker.
			panic(*cause)
		}
	}()

	search := func(lookup *offsetLookup) {
		defer func() {
			<-h.archiveSearches
			if cause := recover(); cause != nil {
				panicked.Store(&cause)
			}
		}()
		h.answer(ctx, lookup)
	}

	for i := range lookups {
		lookup := &lookups[i]
		if !lookup.mayWaitForArchive() {
			h.answer(ctx, lookup)
			continue
		}

		select {
		case h.archiveSearches <- struct{}{}:
			searches.Go(func() { search(lookup) })
		case <-ctx.Done():
			lookup.fail(kerr.RequestTimedOut.Code)
		}
	}
}

// answer fills in the response for one partition. The caller must confirm the leadership afterwards.
func (h *logHandlers) answer(ctx context.Context, l *offsetLookup) {
	records, sp := l.records, l.response
	end, stable := records.Watermarks()
	if l.committed {
		end = stable
	}
	offset, timestamp, failure := h.findOffset(ctx, records, l.want.Timestamp, end)
	if failure != nil {
		l.fail(failure.Code)
		return
	}

	sp.Offset, sp.Timestamp = int64(offset), timestamp
	if l.version == 0 {
		sp.OldStyleOffsets = offsetList(offset, records.StartOffset(), end, l.want.MaxNumOffsets)
	}
	if offset >= 0 {
		sp.LeaderEpoch = int32(l.term)
		if written, ok := records.TermAt(offset); ok {
			sp.LeaderEpoch = int32(written)
		}
	}

	h.addRecordTimes(ctx, routing.LocalLog(records), l.want, sp)
	if tags.Has(&l.want.UnknownTags, tags.WriteCheck) {
		sp.UnknownTags.Set(tags.WriteCheck, h.writes.partition(l.topic, l.want.Partition, l.replica).Encode())
	}
}

// answered returns the reads of the lookups that have not failed.
func answered(lookups []offsetLookup) []routing.LeaderRead {
	var reads []routing.LeaderRead
	for i := range lookups {
		if l := &lookups[i]; l.response.ErrorCode == 0 {
			reads = append(reads, routing.LeaderRead{Partition: l.replica, Term: l.term, Withdraw: l.fail})
		}
	}
	return reads
}

// offsetList returns the response of version 0: at most limit offsets, in descending order, from which
// a reader misses no record of the time that it asked for. Kafka lists the starts of its segments there.
// This list has the offset that was found, and then the start of the log.
func offsetList(found, start, end segment.Offset, limit int32) []int64 {
	if found < 0 {
		// All records are older. Old clients take an empty list for an error.
		found = end
	}

	offsets := []int64{int64(found)}
	if start < found {
		offsets = append(offsets, int64(start))
	}
	return offsets[:min(len(offsets), max(int(limit), 0))]
}

// findOffset returns the offset for a timestamp and that record's timestamp, or -1, -1. The
// client sees no record from end on.
func (h *logHandlers) findOffset(ctx context.Context, records routing.Log, timestamp int64, end segment.Offset) (segment.Offset, int64, *apierror.Error) {
	switch timestamp {
	case latestOffset:
		return end, -1, nil
	case earliestOffset:
		return records.StartOffset(), -1, nil
	case earliestLocalOffset:
		return routing.LocalStart(records), -1, nil
	case latestTieredOffset, earliestPendingOffset:
		if l, ok := records.(routing.TieredLog); ok {
			if next, tiered := l.ChunkEnd(); tiered && timestamp == earliestPendingOffset {
				return next, -1, nil
			} else if tiered && next > records.StartOffset() {
				return next - 1, -1, nil
			}
		}
		return -1, -1, nil
	}

	searcher := h.searches.Searcher(ctx, records)
	search := searcher.MaxTimestamp
	if timestamp != maxTimestampOffset {
		search = func(limit segment.Offset) (segment.Offset, int64, bool, error) {
			return searcher.OffsetForTime(timestamp, limit)
		}
	}
	offset, found, ok, err := search(end)
	if err != nil && ctx.Err() != nil {
		return -1, -1, apierror.New(kerr.RequestTimedOut, "")
	}
	if err != nil {
		return -1, -1, apierror.FromRead(err)
	}
	if !ok {
		return -1, -1, nil
	}
	return offset, found, nil
}

// namedPartition identifies a partition in a request without topic ids.
type namedPartition struct {
	topic  string
	number int32
}
