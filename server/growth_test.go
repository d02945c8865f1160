package server

import (
	"bytes"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/admission"
)

const (
	// grownBatch is the size of the batches below once they are stored, in bytes.
	grownBatch = 100_000
	// growthBudget is that of a node of newRecodingNode.
	growthBudget = 8 << 20 / 16
)

// newRecodingNode has little memory, and a topic t that stores everything uncompressed.
func newRecodingNode(t *testing.T) (*pipedNode, *fakePartition) {
	n := newPipedNode(t, 1024, map[string]string{"socket.request.max.bytes": "8388608", "millrace.request.memory.bytes": "8388608"})
	n.topic(t, "t", 1, map[string]string{"compression.type": "uncompressed"})
	return n, n.cluster.partition("t", 0)
}

// packedRequest is a few kilobytes that grow to grownBatch, all of them mark.
func packedRequest(t *testing.T, mark byte) *kmsg.ProduceRequest {
	plain := segment.Build([]segment.Record{{Value: bytes.Repeat([]byte{mark}, grownBatch)}}, segment.BuildOptions{})
	packed, _, err := segment.Compress(plain, segment.CodecSnappy)
	if err != nil {
		t.Fatal(err)
	}
	return produceRequest("t", 0, packed)
}

func TestBatchesThatGrowStayInTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const producers, requests = 20, 5
		n, partition := newRecodingNode(t)
		var uncommitted atomic.Int64
		partition.decide(func(frame []byte, result *fakeProposal) bool {
			if now := uncommitted.Add(int64(len(frame))); now > growthBudget+grownBatch {
				t.Errorf("%d bytes are under way", now)
			}
			time.AfterFunc(10*time.Millisecond, func() {
				uncommitted.Add(-int64(len(frame)))
				result.resolve(okResult(0), nil)
			})
			return true
		})
		var all sync.WaitGroup
		for producer := range byte(producers) {
			w := n.connect()
			defer w.close()
			all.Go(func() {
				for i := range byte(requests) {
					w.Write(frame(1, packedRequest(t, producer*requests+i)))
				}
			})
			all.Go(func() {
				for range requests {
					_, body := w.receive(t)
					if got := decodeAnswer(t, produceRequest("t", 0), body).(*kmsg.ProduceResponse).Topics[0].Partitions[0]; got.ErrorCode != 0 {
						t.Errorf("producer %d: %+v", producer, got)
					}
				}
			})
		}
		all.Wait()
		var next [producers]byte
		for _, stored := range partition.frames {
			mark := stored[len(stored)/2]
			if len(stored) < grownBatch || mark%requests != next[mark/requests] {
				t.Fatalf("a batch of %d bytes and mark %d is not the next of its producer", len(stored), mark)
			}
			next[mark/requests]++
		}
		if len(partition.frames) != producers*requests {
			t.Errorf("%d batches were stored", len(partition.frames))
		}
	})
}

// A proposal keeps its batch, and one request may name thousands of partitions.
func TestPostponedBatchIsLetGoWithItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, partition := newRecodingNode(t)
		if !n.memory.Recompression().TryReserve(growthBudget / 4 * 3) { // leaves none to spare
			t.Fatal("the budget is in use")
		}
		defer n.memory.Recompression().Release(growthBudget / 4 * 3)
		proposed := make(chan weak.Pointer[fakeProposal], 2)
		partition.decide(func(_ []byte, result *fakeProposal) bool {
			proposed <- weak.Make(result)
			return false
		})
		w := n.connect()
		defer w.close()
		w.send(t, packedRequest(t, 0)) // its answer is not read, so that the next request stays
		w.send(t, packedRequest(t, 1))
		<-proposed
		second := <-proposed
		synctest.Wait()
		if runtime.GC(); second.Value() != nil {
			t.Error("a batch that no budget counts is kept until its request is answered")
		}
	})
}

// So a partition that commits nothing does not keep the budget from all others.
func TestPostponedBatchesTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, partition := newRecodingNode(t)
		partition.decide(func([]byte, *fakeProposal) bool { return true }) // never committed
		var all sync.WaitGroup
		defer all.Wait()
		for range 10 {
			w, request := n.connect(), packedRequest(t, 0)
			all.Go(func() {
				defer w.close()
				w.Write(frame(1, request))
				w.SetReadDeadline(time.Now().Add(time.Duration(request.TimeoutMillis+1) * time.Millisecond))
				if _, err := w.Read(make([]byte, 1)); err != nil {
					t.Errorf("no answer in time: %v", err)
				}
			})
		}
	})
}

func TestPostponedBatchThatNobodyWaitsForGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, partition := newRecodingNode(t)
		if !n.memory.Recompression().TryReserve(growthBudget / 4 * 3) { // leaves none to spare
			t.Fatal("the budget is in use")
		}
		partition.decide(func([]byte, *fakeProposal) bool { return true })
		w, request := n.connect(), packedRequest(t, 0)
		request.Acks = 0
		w.send(t, request)
		w.close()
		elapse(admission.MaxWait + time.Second)
		if n.memory.Recompression().Release(growthBudget / 4 * 3); n.memory.InUse() != 0 {
			t.Errorf("%d bytes are held", n.memory.InUse())
		}
	})
}

// The node's cleanup finds memory that was not given back.
func TestProducersHangUpWhileTheirBatchesWaitToGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, partition := newRecodingNode(t)
		partition.decide(func([]byte, *fakeProposal) bool { return true }) // never committed
		var wires []*rawClient
		for range 10 {
			wires = append(wires, n.connect())
			wires[len(wires)-1].send(t, packedRequest(t, 0))
		}
		if synctest.Wait(); len(partition.frames) == len(wires) {
			t.Fatal("no batch waits for memory")
		}
		for _, w := range wires {
			w.close()
		}
		if synctest.Wait(); n.ln.Connections() != 0 {
			t.Errorf("%d connections are left", n.ln.Connections())
		}
	})
}

func TestSearchesByTimeTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		n.topic(t, "t", 1, nil)
		partition, disk := n.cluster.partition("t", 0), make(chan struct{})
		partition.fill(batchOf(1))
		var begun atomic.Int32
		partition.log.searching = func() {
			begun.Add(1)
			<-disk
		}
		ask := func(w *rawClient, timestamp int64) {
			defer w.close()
			sp := kmsg.NewListOffsetsRequestTopicPartition()
			sp.Timestamp = timestamp
			request := &kmsg.ListOffsetsRequest{Version: 9, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{sp}}}}
			w.send(t, request)
			_, body := w.receive(t)
			if got := decodeAnswer(t, request, body).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]; got.ErrorCode != 0 || got.Offset != 0 {
				t.Errorf("timestamp %d: %+v", timestamp, got)
			}
		}
		var all sync.WaitGroup
		defer all.Wait()
		defer close(disk)
		for range 3 * searchSlots {
			w := n.connect()
			all.Go(func() { ask(w, 0) })
		}
		if synctest.Wait(); begun.Load() != searchSlots {
			t.Errorf("%d searches are under way", begun.Load())
		}
		ask(n.connect(), earliestOffset) // which reads no batch, and waits for none of them
	})
}
