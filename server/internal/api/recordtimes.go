package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/routing"
)

// With tags.RecordTimes a client dates the lag of groups without fetching a batch for each offset.
// The right to describe the topic is enough, since a search by time shows the same timestamps.

// readsPerOffset bounds the batches that are read for each offset, on average. A client that stands
// before a long run of markers and aborted batches fetches them itself.
const readsPerOffset = 4

// checkRecordTimes rejects a request whose fields are malformed, or ask for too much.
func checkRecordTimes(body *kmsg.ListOffsetsRequest) error {
	total := 0
	for _, t := range body.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			offsets, err := tags.DecodeNumbers(tags.Get(&p.UnknownTags, tags.RecordTimes))
			if err != nil {
				return fmt.Errorf("the offsets to date in topic %q partition %d: %w", t.Topic, p.Partition, err)
			}
			if !slices.IsSorted(offsets) {
				return fmt.Errorf("the offsets to date in topic %q partition %d: want them in ascending order", t.Topic, p.Partition)
			}
			total += len(offsets)
		}
	}

	if total > tags.MaxRecordTimes {
		return fmt.Errorf("%d offsets to date: want at most %d in one request", total, tags.MaxRecordTimes)
	}
	return nil
}

// addRecordTimes responds to a partition's tags.RecordTimes, if it has that field.
func (h *logHandlers) addRecordTimes(ctx context.Context, records routing.Log, want *kmsg.ListOffsetsRequestTopicPartition, sp *kmsg.ListOffsetsResponseTopicPartition) {
	offsets, _ := tags.DecodeNumbers(tags.Get(&want.UnknownTags, tags.RecordTimes)) // checkRecordTimes has accepted it
	if len(offsets) == 0 {
		return
	}

	if h.searches.Acquire(ctx) != nil {
		return
	}
	defer h.searches.Release()
	sp.UnknownTags.Set(tags.RecordTimes, tags.EncodeNumbers(recordTimes(ctx, records, offsets)))
}

// recordTimes returns the timestamp of the first committed record from each of the ascending offsets
// on, or -1. It reads no batch twice.
func recordTimes(ctx context.Context, records routing.Log, offsets []int64) []int64 {
	times := slices.Repeat([]int64{-1}, len(offsets))
	_, end := records.Watermarks()

	// Records below the start are trimmed, or only in the archive.
	undated, _ := slices.BinarySearch(offsets, int64(records.StartOffset()))
	dateUpTo := func(offset segment.Offset, timestamp int64) (more bool) {
		for undated < len(offsets) && offsets[undated] <= int64(offset) {
			times[undated] = timestamp
			undated++
		}
		return undated < len(offsets)
	}

	next := segment.Offset(0)
	for range readsPerOffset * len(offsets) {
		if undated == len(offsets) || ctx.Err() != nil {
			break
		}
		from := max(next, segment.Offset(offsets[undated]))
		if from >= end {
			break
		}

		var err error
		next, err = visitCommitted(records, from, end, dateUpTo)
		if err != nil {
			break // the client's fetch meets the same error, and can report it
		}
	}
	return times
}

// visitCommitted is segment.Times for the batch at an offset, unless that is a marker or aborted. It
// returns the offset after the batch.
func visitCommitted(records routing.Log, from, end segment.Offset, visit func(segment.Offset, int64) bool) (segment.Offset, error) {
	slice, aborted, err := records.ReadCommitted(from, end, 1, true)
	if err != nil {
		return 0, err
	}
	defer slice.Release()

	frames, err := slice.Load()
	if err != nil {
		return 0, err
	}
	if len(frames) == 0 {
		return slice.Next, nil // compaction has left a gap up to the end
	}
	h, err := segment.DecodeHeader(frames)
	if err != nil {
		return 0, err
	}

	abortsBatch := func(a segment.AbortedTransaction) bool {
		return a.ProducerID == h.ProducerID && a.First < h.NextOffset() && h.BaseOffset < a.Last
	}
	if h.Attributes.Control() || h.Attributes.Transactional() && slices.ContainsFunc(aborted, abortsBatch) {
		return h.NextOffset(), nil
	}
	return h.NextOffset(), segment.Times(frames[:min(h.FrameSize(), len(frames))], visit)
}
