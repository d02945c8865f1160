package produce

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
	"github.com/millrace/millrace/server/internal/api/apitest"
)

const (
	// grownBatch is the size of the batches below once they are stored, in bytes.
	grownBatch = 100_000
	// growthBudget is that of a node of newRecodingNode.
	growthBudget = 8 << 20 / 16
)

// newRecodingNode has little memory, and a topic t that stores everything uncompressed.
func newRecodingNode(t *testing.T) (*testNode, *apitest.Partition) {
	n := newPipedNode(t, 1024, map[string]string{"socket.request.max.bytes": "8388608", "millrace.request.memory.bytes": "8388608"})
	n.Topic(t, "t", 1, map[string]string{"compression.type": "uncompressed"})
	return n, n.Cluster.Replica("t", 0)
}

// packedRequest is a few kilobytes that grow to grownBatch, all of them mark.
func packedRequest(t *testing.T, mark byte) *kmsg.ProduceRequest {
	plain := segment.Build([]segment.Record{{Value: bytes.Repeat([]byte{mark}, grownBatch)}}, segment.BuildOptions{})
	packed, _, err := segment.Compress(plain, segment.CodecSnappy)
	if err != nil {
		t.Fatal(err)
	}
	return apitest.ProduceRequest("t", 0, packed)
}

func TestBatchesThatGrowStayInTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const producers, requests = 20, 5
		n, partition := newRecodingNode(t)
		var uncommitted atomic.Int64
		partition.Decide(func(frame []byte, result *apitest.Proposal) bool {
			if now := uncommitted.Add(int64(len(frame))); now > growthBudget+grownBatch {
				t.Errorf("%d bytes are under way", now)
			}
			time.AfterFunc(10*time.Millisecond, func() {
				uncommitted.Add(-int64(len(frame)))
				result.Resolve(apitest.OKResult(0), nil)
			})
			return true
		})
		var all sync.WaitGroup
		for producer := range byte(producers) {
			w := n.Dial()
			defer w.Close()
			all.Go(func() {
				for i := range byte(requests) {
					w.Write(apitest.Frame(1, packedRequest(t, producer*requests+i)))
				}
			})
			all.Go(func() {
				for range requests {
					_, body := w.Receive(t)
					if got := apitest.DecodeResponse(t, apitest.ProduceRequest("t", 0), body).(*kmsg.ProduceResponse).Topics[0].Partitions[0]; got.ErrorCode != 0 {
						t.Errorf("producer %d: %+v", producer, got)
					}
				}
			})
		}
		all.Wait()
		var next [producers]byte
		for _, stored := range partition.Frames {
			mark := stored[len(stored)/2]
			if len(stored) < grownBatch || mark%requests != next[mark/requests] {
				t.Fatalf("a batch of %d bytes and mark %d is not the next of its producer", len(stored), mark)
			}
			next[mark/requests]++
		}
		if len(partition.Frames) != producers*requests {
			t.Errorf("%d batches were stored", len(partition.Frames))
		}
	})
}

// A proposal keeps its batch, and one request may name thousands of partitions.
func TestPostponedBatchIsReleasedWithItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, partition := newRecodingNode(t)
		if !n.Memory.Recompression().TryReserve(growthBudget / 4 * 3) { // leaves none to spare
			t.Fatal("the budget is in use")
		}
		defer n.Memory.Recompression().Release(growthBudget / 4 * 3)
		proposed := make(chan weak.Pointer[apitest.Proposal], 2)
		partition.Decide(func(_ []byte, result *apitest.Proposal) bool {
			proposed <- weak.Make(result)
			return false
		})
		w := n.Dial()
		defer w.Close()
		w.Send(t, packedRequest(t, 0)) // its response is not read, so that the next request stays
		w.Send(t, packedRequest(t, 1))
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
		partition.Decide(func([]byte, *apitest.Proposal) bool { return true }) // never committed
		var all sync.WaitGroup
		defer all.Wait()
		for range 10 {
			w, request := n.Dial(), packedRequest(t, 0)
			all.Go(func() {
				defer w.Close()
				w.Write(apitest.Frame(1, request))
				w.SetReadDeadline(time.Now().Add(time.Duration(request.TimeoutMillis+1) * time.Millisecond))
				if _, err := w.Read(make([]byte, 1)); err != nil {
					t.Errorf("no answer in time: %v", err)
				}
			})
		}
	})
}

func TestPostponedBatchWithAcksZeroTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, partition := newRecodingNode(t)
		if !n.Memory.Recompression().TryReserve(growthBudget / 4 * 3) { // leaves none to spare
			t.Fatal("the budget is in use")
		}
		partition.Decide(func([]byte, *apitest.Proposal) bool { return true })
		w, request := n.Dial(), packedRequest(t, 0)
		request.Acks = 0
		w.Send(t, request)
		w.Close()
		apitest.Elapse(admission.MaxWait + time.Second)
		if n.Memory.Recompression().Release(growthBudget / 4 * 3); n.Memory.InUse() != 0 {
			t.Errorf("%d bytes are held", n.Memory.InUse())
		}
	})
}

// The node's cleanup finds memory that was not given back.
func TestProducersHangUpWhileTheirBatchesWaitToGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, partition := newRecodingNode(t)
		partition.Decide(func([]byte, *apitest.Proposal) bool { return true }) // never committed
		var wires []*apitest.Client
		for range 10 {
			wires = append(wires, n.Dial())
			wires[len(wires)-1].Send(t, packedRequest(t, 0))
		}
		if synctest.Wait(); len(partition.Frames) == len(wires) {
			t.Fatal("no batch waits for memory")
		}
		for _, w := range wires {
			w.Close()
		}
		if synctest.Wait(); n.Listener.Connections() != 0 {
			t.Errorf("%d connections are left", n.Listener.Connections())
		}
	})
}
