package gateway

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	// fetchBytes bounds a response, but for its first batch. The leader inflates the batches for a
	// client without a name, so it also bounds them as decoded.
	fetchBytes = 512 << 10
	// fetchWait is the long poll. Another broker is not told that a reader has gone, so it is short.
	fetchWait = 2 * time.Second
	// The size of a response is known only once it has come. So only fetchSlots fetches to a leader may
	// be large. A long poll takes no slot, and is repeated with one if it finds more than pollBytes.
	fetchSlots = 4
	pollBytes  = 128 << 10
	// decodedBytes is the memory after which the further batches of a response are left for the next.
	decodedBytes = 2 << 20
	// memoryTimeout is how long a Reader may lack memory. A stalled client loses its own sooner.
	memoryTimeout = 40 * time.Second
)

var decompressor = kgo.DefaultDecompressor()

var errNoReadMemory = errors.New("slow readers hold the memory for its records (millrace.request.memory.bytes)")

// fetch is one request to a leader, and its result.
type fetch struct {
	node   metadata.NodeID
	parts  map[int32]*fetchPart
	wait   time.Duration
	memory int64
}

type fetchPart struct {
	index              int // in the cursor
	from, next, stable int64
	records            []*kgo.Record
	deleted            bool // the offsets up to next
	failure            *Error
	lacksMemory        bool // that is the failure
}

// fetch fills in the result of f.
func (t *Topic) fetch(ctx context.Context, f *fetch) {
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.IsolationLevel, request.Topics = 13, readCommitted, []kmsg.FetchRequestTopic{{TopicID: t.meta.ID}}
	request.MinBytes, request.MaxBytes, request.MaxWaitMillis = 1, fetchBytes, int32(f.wait.Milliseconds())
	for partition, part := range f.parts {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, part.from, fetchBytes
		request.Topics[0].Partitions = append(request.Topics[0].Partitions, p)
	}
	var err error
	if f.wait > 0 {
		err = t.receive(ctx, f, request, pollBytes)
	}
	if f.wait == 0 || errors.Is(err, relay.ErrTooLarge) {
		slots := t.gateway.slotsOf(fetchKind{f.node, kmsg.Fetch})
		if err = slots.Acquire(ctx, 1); err == nil {
			request.MaxWaitMillis = 0
			err = t.receive(ctx, f, request, maxResponse)
			slots.Release(1)
		}
	}
	if err == nil {
		return
	}
	for partition, part := range f.parts {
		part.lacksMemory = err == errNoReadMemory
		if part.failure = unreachable(partition, err); errors.Is(err, relay.ErrTooLarge) {
			part.failure = errorf(kerr.RecordListTooLarge, "a batch has more than %d MiB, or too many records: read it with a Kafka client", maxResponse>>20)
		}
	}
}

// fetchKind has its own slots, since a ShareFetch may wait for a coordinator.
type fetchKind struct {
	node metadata.NodeID
	key  kmsg.Key
}

func (g *Gateway) slotsOf(kind fetchKind) *semaphore.Weighted {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.largeFetches[kind] == nil {
		g.largeFetches[kind] = semaphore.NewWeighted(fetchSlots)
	}
	return g.largeFetches[kind]
}

// receive takes memory for the records before it decodes them. Without any it fails, so that nobody
// waits while holding a response.
func (t *Topic) receive(ctx context.Context, f *fetch, request *kmsg.FetchRequest, limit int64) error {
	got, err := t.request(ctx, f.node, request, limit)
	if err != nil {
		return err
	}
	response := got.(*kmsg.FetchResponse)
	if len(response.Topics) == 0 {
		return kerr.ErrorForCode(response.ErrorCode)
	}
	partitions := response.Topics[0].Partitions
	memory := trim(partitions)
	if memory > 2*maxResponse {
		return relay.ErrTooLarge
	}
	if memory = min(memory, t.gateway.config.ReadMemory); !t.gateway.memory.TryAcquire(memory) {
		return errNoReadMemory
	}
	f.memory = memory
	for _, p := range partitions {
		if part := f.parts[p.Partition]; part != nil {
			part.failure = t.decodePart(ctx, part, &p)
			for _, r := range part.records { // no batch tells how many headers it has
				memory += HeaderOverhead * int64(len(r.Headers))
			}
		}
	}
	if memory = min(memory, t.gateway.config.ReadMemory); memory > f.memory && !t.gateway.memory.TryAcquire(memory-f.memory) {
		for _, part := range f.parts {
			part.records = nil
		}
		return errNoReadMemory
	}
	f.memory = memory
	return nil
}

// Hold counts a response that is made of records against ReadMemory. It never waits, since the bytes
// exist: if they do not fit it says so, and no fetch gets memory until they do or are released.
func (g *Gateway) Hold(bytes int) (release func(), err error) {
	n := min(int64(bytes), g.config.ReadMemory)
	if g.memory.TryAcquire(n) {
		return func() { g.memory.Release(n) }, nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	acquired := make(chan error)
	go func() { acquired <- g.memory.Acquire(ctx, n) }()
	return func() {
		if cancel(); <-acquired == nil {
			g.memory.Release(n)
		}
	}, errNoReadMemory
}

// trim cuts off the batches beyond decodedBytes, and estimates the memory of the rest by their headers.
func trim(partitions []kmsg.FetchResponseTopicPartition) (memory int64) {
	for i := range partitions {
		batches, at := partitions[i].RecordBatches, 0
		for at < len(batches) && memory < decodedBytes {
			h, err := segment.DecodeHeader(batches[at:])
			if err != nil { // decodePart reports it, or decodes a batch that is larger than any stored one
				memory, at = memory+2*int64(len(batches)-at), len(batches)
				break
			}
			memory += int64(h.FrameSize()) + int64(h.NumRecords)*RecordOverhead
			if codec := h.Attributes.Codec(); codec != segment.CodecNone { // with millrace.fetch.inflate=never
				memory += cmp.Or(segment.StatedSize(batches[at:], codec), decodedBytes)
			}
			at = min(at+h.FrameSize(), len(batches))
		}
		partitions[i].RecordBatches = batches[:at]
	}
	return memory
}

func (t *Topic) decodePart(ctx context.Context, part *fetchPart, p *kmsg.FetchResponseTopicPartition) *Error {
	if p.ErrorCode == kerr.OffsetOutOfRange.Code {
		start, err := t.listOffset(ctx, p.Partition, earliest, readCommitted)
		if err != nil {
			return unreachable(p.Partition, err)
		}
		if part.next, part.deleted = start, true; start <= part.from {
			failure := errorf(kerr.OffsetOutOfRange, "the cursor is at offset %d of partition %d, beyond its end: start anew with from", part.from, p.Partition)
			failure.Partition = p.Partition
			return failure
		}
		return nil
	}
	if failure := partitionError(p.Partition, p.ErrorCode, nil); failure != nil {
		return failure
	}
	got, next := ops.DecodeRecords(kgo.ProcessFetchPartitionOpts{
		Topic: t.Name(), Partition: p.Partition, Offset: part.from, IsolationLevel: kgo.ReadCommitted()}, p, decompressor)
	if got.Err != nil {
		return errorf(kerr.UnknownServerError, "partition %d cannot be decoded from offset %d: %v", p.Partition, part.from, got.Err)
	}
	part.records, part.next, part.stable = got.Records, next, p.LastStableOffset
	return nil
}
