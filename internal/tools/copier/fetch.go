package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

var (
	errOmitted   = ops.ErrOmitted
	errNoBatch   = errors.New("the broker returns no batch")
	errBeyondEnd = errors.New("the offset is beyond the log's end")
)

// storedWait is how long a fetch waits for batches that are known to exist. Kafka before 3.8 cancels
// a read from remote storage at the end of the fetch's wait.
const storedWait = 2 * time.Second

// replica names a partition's log in one leader epoch. Within an epoch a leader never truncates, and
// it rejects requests that name another.
type replica struct {
	Partition
	id    [16]byte // may be zero
	epoch int32
}

// read is one partition's part of a fetch, with its result.
type read struct {
	replica
	offset int64

	page Page
	err  error
}

// fetch reads size bytes in all, or one larger batch. The leader serves the reads in their order.
func fetch(ctx context.Context, leader kmsg.Requestor, size int32, wait time.Duration, reads ...*read) {
	request := ops.Fetch{Committed: true, CheckEpochs: true, PartitionBytes: size, MaxBytes: size, Wait: wait}
	request.Tags.Set(tags.CountStored, nil)
	request.Reads = make([]ops.Read, len(reads))
	for i, r := range reads {
		request.Reads[i] = ops.Read{Topic: r.Topic, TopicID: r.id, Partition: r.Index, LeaderEpoch: r.epoch, Offset: r.offset}
	}

	fetched, err := request.Send(ctx, leader)
	if err == nil {
		err = kerr.ErrorForCode(fetched.Response.ErrorCode)
	}
	if err != nil {
		for _, r := range reads {
			r.page, r.err = Page{}, err
		}
		return
	}

	for i, page := range fetched.Pages {
		reads[i].page = pageOf(page.Raw)
		reads[i].err = page.Err
	}
	if fetched.Response.Version <= ops.LastByName {
		confirmIDs(ctx, leader, reads)
	}
}

// pageOf returns a partition's part of a response, which is empty for nil. The copier reads the
// batches with its own code, so that verify, which uses franz-go's, cannot share a bug with it.
func pageOf(p *kmsg.FetchResponseTopicPartition) Page {
	if p == nil {
		return Page{}
	}
	return Page{
		Batches: p.RecordBatches,
		Aborted: p.AbortedTransactions,
		Start:   p.LogStartOffset,
		Stable:  p.LastStableOffset,
		End:     p.HighWatermark,
	}
}

// confirmIDs fails the reads that may come from a new topic of the same name, which Kafka before
// 3.1 serves without complaint.
func confirmIDs(ctx context.Context, leader kmsg.Requestor, reads []*read) {
	ids := map[string][16]byte{}
	for _, r := range reads {
		if len(r.page.Batches) > 0 && r.id != [16]byte{} {
			ids[r.Topic] = r.id
		}
	}
	leaders, err := findLeaders(ctx, leader, ids)
	for _, r := range reads {
		if _, doubtful := ids[r.Topic]; doubtful {
			r.err = cmp.Or(r.err, err, leaders.topics[r.Topic])
		}
	}
}

// logReader reads one partition, without waiting for new records.
type logReader struct {
	replica
	leader kmsg.Requestor
}

// offset makes a lookup in the log, under the leader epoch that the reader knows.
func (l logReader) offset(ctx context.Context, lookup ops.Lookup) (int64, error) {
	query := ops.OffsetsQuery{Lookup: lookup, Partitions: []ops.Partition{{Topic: l.Topic, Index: l.Index}}}
	query.Adjust = func(_ ops.Partition, entry *kmsg.ListOffsetsRequestTopicPartition) {
		entry.CurrentLeaderEpoch = l.epoch
	}

	listed := query.Ask(ctx, l.leader)[0]
	if listed.Err != nil {
		return -1, listed.Err
	}
	return listed.Offset, nil
}

// maxOmitted is how often page repeats a fetch that a quota has left without a result.
const maxOmitted = 5

// page returns the page at an offset, or at the log's start if that is higher.
func (l logReader) page(ctx context.Context, offset int64, size int32) (Page, error) {
	r, wait := read{replica: l.replica, offset: offset}, time.Duration(0)
	for omitted := 0; ; {
		switch fetch(ctx, l.leader, size, wait, &r); {
		case r.err == errOmitted && omitted < maxOmitted: // franz-go waits as long as the quota demands
			omitted++
		case r.err == nil && wait == 0 && r.page.lacks(r.offset):
			wait = storedWait
		case r.err == kerr.OffsetOutOfRange:
			if r.offset, r.err = l.startAfter(ctx, r.offset); r.err != nil {
				return Page{}, r.err
			}
		default:
			return r.page, r.err
		}
	}
}

// startAfter returns the log's start if that is why an offset is out of range, or else the reason.
func (l logReader) startAfter(ctx context.Context, offset int64) (int64, error) {
	if start, err := l.offset(ctx, ops.LogStart); err != nil || start > offset {
		return start, err
	}
	if end, err := l.offset(ctx, ops.HighWatermark); err != nil || end < offset {
		return 0, cmp.Or(err, errBeyondEnd)
	}
	return 0, fmt.Errorf("the offset is within the log, so check the broker's remote storage: %w", kerr.OffsetOutOfRange)
}
