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
	// fetchVersion is the first that has topic IDs.
	fetchVersion = 13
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

// decompressor is for the records of queues.
var decompressor = kgo.DefaultDecompressor()

var errNoReadMemory = errors.New("slow readers hold the memory for its records (millrace.request.memory.bytes)")

// fetch is one request to a leader, and its result.
type fetch struct {
	node   metadata.NodeID
	parts  map[int32]*fetchPart
	wait   time.Duration
	bytes  int32 // at most fetchBytes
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
	request := ops.Fetch{Committed: true, PartitionBytes: f.bytes, MaxBytes: f.bytes, Wait: f.wait}
	for partition, part := range f.parts {
		request.Reads = append(request.Reads, ops.Read{Topic: t.Name(), TopicID: t.meta.ID, Partition: partition, Offset: part.from})
	}

	var err error
	if f.wait > 0 {
		err = t.receive(ctx, f, request, pollBytes)
	}
	if f.wait == 0 || errors.Is(err, relay.ErrTooLarge) {
		slots := t.gateway.slotsOf(fetchKind{f.node, kmsg.Fetch})
		if err = slots.Acquire(ctx, 1); err == nil {
			request.Wait = 0
			err = t.receive(ctx, f, request, maxResponse)
			slots.Release(1)
		}
	}
	if err == nil {
		return
	}

	for partition, part := range f.parts {
		part.lacksMemory = err == errNoReadMemory
		part.failure = unreachable(partition, err)
		if errors.Is(err, relay.ErrTooLarge) {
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
func (t *Topic) receive(ctx context.Context, f *fetch, request ops.Fetch, limit int64) error {
	toLeader := func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		request.SetVersion(fetchVersion)
		return t.request(ctx, f.node, request, limit)
	}
	fetched, err := request.Send(ctx, ops.RequestorFunc(toLeader))
	if err != nil {
		return err
	}
	if len(fetched.Response.Topics) == 0 {
		return kerr.ErrorForCode(fetched.Response.ErrorCode)
	}

	memory := trim(fetched.Response.Topics[0].Partitions)
	if memory > 2*maxResponse {
		return relay.ErrTooLarge
	}
	memory = min(memory, t.gateway.config.ReadMemory)
	if !t.gateway.memory.TryAcquire(memory) {
		return errNoReadMemory
	}
	f.memory = memory

	for _, page := range fetched.Pages {
		if page.Raw == nil {
			// The next fetch asks for it again.
			continue
		}
		part := f.parts[page.Partition]
		part.failure = t.decodePart(ctx, part, page)
		for _, r := range part.records { // no batch tells how many headers it has
			memory += HeaderOverhead * int64(len(r.Headers))
		}
	}

	memory = min(memory, t.gateway.config.ReadMemory)
	if memory > f.memory && !t.gateway.memory.TryAcquire(memory-f.memory) {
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

// decodePart fills in a part from its page, and returns its failure.
func (t *Topic) decodePart(ctx context.Context, part *fetchPart, page ops.Page) *Error {
	if page.Err == kerr.OffsetOutOfRange {
		return t.skipDeleted(ctx, part, page.Partition)
	}
	if failure := partitionError(page.Partition, page.Raw.ErrorCode, nil); failure != nil {
		return failure
	}

	records, next, err := page.Records()
	if err != nil {
		return errorf(kerr.UnknownServerError, "partition %d cannot be decoded from offset %d: %v", page.Partition, part.from, err)
	}
	part.records, part.next, part.stable = records, next, page.Raw.LastStableOffset
	return nil
}

// skipDeleted moves a part whose offset is out of range to the log's start. It fails for an offset
// beyond the end.
func (t *Topic) skipDeleted(ctx context.Context, part *fetchPart, partition int32) *Error {
	start, err := t.listOffset(ctx, partition, earliest, readCommitted)
	if err != nil {
		return unreachable(partition, err)
	}

	part.next, part.deleted = start, true
	if start <= part.from {
		failure := errorf(kerr.OffsetOutOfRange, "the cursor is at offset %d of partition %d, beyond its end: start anew with from", part.from, partition)
		failure.Partition = partition
		return failure
	}
	return nil
}
