package server

import (
	"bytes"
	"math"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/admission"
)

// A batch that would need all of the request memory when inflated is sent as
// stored: to wait for memory of which the fetch itself holds a part never ends.
func TestInflateNeverWaitsForItself(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"socket.request.max.bytes": "1048576", "millrace.request.memory.bytes": "1048576"})
	topic := n.topic(t, "t", 1, nil)
	plain := segment.Build([]segment.Record{{Value: make([]byte, 2<<20)}}, segment.BuildOptions{})
	stored, _, err := segment.Compress(plain, segment.CodecZstd)
	if err != nil {
		t.Fatal(err)
	}
	n.cluster.partition("t", 0).fill(stored)
	got := n.call(t, fetchRequest(12, fetchTopicOf("t", topic.ID, 0))).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if !bytes.Equal(got.RecordBatches, stored) {
		t.Fatalf("code %d, %d bytes", got.ErrorCode, len(got.RecordBatches))
	}
}

// While the request memory is used up, a batch is neither read nor inflated: the
// memory is taken first.
func TestInflateTakesMemoryFirst(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.topic(t, "t", 1, nil)
	const size = 32 << 20
	plain := segment.Build([]segment.Record{{Value: make([]byte, size)}}, segment.BuildOptions{})
	stored, _, err := segment.Compress(plain, segment.CodecZstd)
	if err != nil {
		t.Fatal(err)
	}
	p := n.cluster.partition("t", 0)
	p.log.inFile(t, n)
	p.fill(stored)
	f := &fetching{node: n.node, body: fetchRequest(12, fetchTopicOf("t", topic.ID, 0)), client: unconnectedClient()}
	f.memory = n.memory.NewResponseClaim(&f.client.Account)
	settings := n.live.Topic(topic)
	inflate := func() (fetchResult, uint64) {
		t.Helper()
		slice, err := p.log.Read(0, 1, 1<<20, true)
		if err != nil {
			t.Fatal(err)
		}
		result := fetchResult{slice: slice, size: sliceSize(&slice)}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if failure := f.inflate(&result, settings, math.MaxInt32); failure != nil {
			t.Fatal(failure)
		}
		runtime.ReadMemStats(&after)
		return result, after.TotalAlloc - before.TotalAlloc
	}
	others := n.memory.NewClaim(new(admission.Account), admission.ResponsePool)
	others.Charge(n.settings.RequestMemory)
	if result, used := inflate(); result.size != 0 || used > size/4 {
		t.Errorf("without memory: an answer of %d bytes, %d allocated", result.size, used)
	}
	others.Release()
	got := n.call(t, f.body).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if len(got.RecordBatches) < size {
		t.Errorf("with memory: an answer of %d bytes", len(got.RecordBatches))
	}
}

// What needs no inflating is not read for a client that is not known to read every
// codec: it goes out of its file as it is.
func TestPlainRecordsStayInTheirFile(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.topic(t, "t", 1, nil)
	p := n.cluster.partition("t", 0)
	p.log.inFile(t, n)
	want := p.fill(batchOf(1), batchOf(2), segment.Build([]segment.Record{{Value: noise(90_000)}}, segment.BuildOptions{}))
	got := n.call(t, fetchRequest(12, fetchTopicOf("t", topic.ID, 0))).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if !bytes.Equal(got.RecordBatches, want) {
		t.Fatalf("code %d, %d bytes", got.ErrorCode, len(got.RecordBatches))
	}
	if stats := n.ln.Stats(); stats.SendfileBytes+stats.CopiedBytes != int64(len(want)) {
		t.Errorf("%d bytes by sendfile and %d copied from the file, of %d", stats.SendfileBytes, stats.CopiedBytes, len(want))
	}
}

// Plain and compressed batches of one answer keep their order.
func TestMixedBatchesAreInflatedInOrder(t *testing.T) {
	for _, file := range []bool{false, true} {
		n := newTestNode(t, 1, nil)
		topic := n.topic(t, "t", 1, nil)
		p := n.cluster.partition("t", 0)
		if file {
			p.log.inFile(t, n)
		}
		for i := range 6 {
			b := bigBatch()
			if i%2 == 1 {
				var err error
				if b, _, err = segment.Compress(b, segment.CodecZstd); err != nil {
					t.Fatal(err)
				}
			}
			p.fill(b)
		}
		got := n.call(t, fetchRequest(12, fetchTopicOf("t", topic.ID, 0))).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		rest := got.RecordBatches
		for i := range 6 {
			h, err := segment.DecodeHeader(rest)
			if err != nil || int(h.BaseOffset) != i || h.Attributes.Codec() != segment.CodecNone || !segment.ChecksumOK(rest[:h.FrameSize()]) {
				t.Fatalf("batch %d: %+v, %v", i, h, err)
			}
			rest = rest[h.FrameSize():]
		}
	}
}

// Inflating makes a new CRC: what went bad in its file after the log's check must not get one.
func TestDamageIsNotInflated(t *testing.T) {
	n := newTestNode(t, 1, nil)
	topic := n.topic(t, "t", 1, nil)
	value := append(noise(1000), make([]byte, 1000)...)
	stored, _, err := segment.Compress(segment.Build([]segment.Record{{Value: value}}, segment.BuildOptions{}), segment.CodecZstd)
	if err != nil {
		t.Fatal(err)
	}
	p := n.cluster.partition("t", 0)
	p.log.inFile(t, n)
	p.fill(stored)
	at := bytes.Index(stored, value[500:520]) // noise is stored as it is
	if _, err := p.log.file.WriteAt([]byte{^value[500]}, int64(at)); err != nil {
		t.Fatal(err)
	}
	got := n.call(t, fetchRequest(12, fetchTopicOf("t", topic.ID, 0))).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	if got.ErrorCode != kerr.KafkaStorageError.Code || len(got.RecordBatches) > 0 {
		t.Fatalf("code %d, %d bytes, with a right CRC: %t", got.ErrorCode, len(got.RecordBatches), segment.ChecksumOK(got.RecordBatches))
	}
}
