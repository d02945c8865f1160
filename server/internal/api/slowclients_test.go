package api

import (
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// Producers that wait for memory because the disk does are no slow clients: none is closed, and
// all go on as soon as the disk does.
func TestProducersOutlastASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, request := besieged(t), apitest.ProduceRequest("in", 0, apitest.ZeroBatch(30_000))
		var crowd []*apitest.Client
		for i := range 150 {
			crowd = append(crowd, n.Dial())
			for range 2 { // which has it trusted with one
				crowd[i].Request(t, request)
			}
		}
		back := time.Now().Add(admission.StallCheck + time.Second)
		n.Cluster.Replica("in", 0).Decide(func(_ []byte, result *apitest.Proposal) bool {
			time.AfterFunc(time.Until(back), func() { result.Resolve(apitest.OKResult(0), nil) })
			return true
		})
		two := bytes.Repeat(apitest.Frame(1, request), 2)
		for _, c := range crowd {
			go c.Write(two)
			go io.Copy(io.Discard, c)
		}
		apitest.Elapse(time.Until(back))
		if left, used := n.Listener.Connections(), n.Memory.InUse(); left != len(crowd) || used > 0 {
			t.Errorf("%d of %d connections are left, and hold %d bytes", left, len(crowd), used)
		}
	})
}

// A batch of the usual greatest size gets through a line of 80 kbit/s, in both directions.
func TestLowBandwidthClient(t *testing.T) {
	const size, perSecond = 1_000_000, 10_000
	synctest.Test(t, func(t *testing.T) {
		c := besieged(t).Dial()
		for piece := range slices.Chunk(apitest.Frame(1, apitest.ProduceRequest("in", 0, apitest.ZeroBatch(size))), perSecond) {
			c.MustWrite(t, piece)
			apitest.Elapse(time.Second)
		}
		c.Receive(t)
		c.Send(t, apitest.FetchAll("in", 1))
		for i := range size / perSecond {
			if _, err := io.CopyN(io.Discard, c, perSecond); err != nil {
				t.Fatalf("after %d s: %v", i, err)
			}
			apitest.Elapse(time.Second)
		}
	})
}

// besieged is a node with little memory, and a topic for each way in which records are sent.
func besieged(t *testing.T) *testNode {
	n := newPipedNode(t, 1024, map[string]string{"socket.request.max.bytes": "8388608", "millrace.request.memory.bytes": "8388608"})
	for name, partitions := range map[string]int{"in": 1, "file": 1, "memory": 1, "inflated": 1, "wide": 600} {
		n.Topic(t, name, partitions, map[string]string{"millrace.compression": "none"})
	}
	packed, _, err := segment.Compress(apitest.ZeroBatch(50_000), segment.CodecSnappy) // pooled zstd coders have channels, which belong to one bubble
	if err != nil {
		t.Fatal(err)
	}
	n.Cluster.Replica("file", 0).Records.InFile(t, n.Node)
	n.Cluster.Replica("file", 0).Fill(apitest.ZeroBatch(100_000))
	n.Cluster.Replica("memory", 0).Fill(apitest.ZeroBatch(30_000))
	n.Cluster.Replica("inflated", 0).Fill(packed)
	return n
}

// everyday does what takes memory of each kind, and returns how long that took.
func everyday(t *testing.T, w *apitest.Client) time.Duration {
	t.Helper()
	began := time.Now()
	w.Request(t, apitest.ProduceRequest("in", 0, apitest.ZeroBatch(30_000)))
	w.Request(t, kmsg.NewPtrMetadataRequest())
	wide := apitest.FetchAll("wide", 100)
	wide.MaxWaitMillis = 0
	w.Request(t, wide)
	for _, topic := range []string{"file", "memory", "inflated"} {
		if got := w.Request(t, apitest.FetchAll(topic, 1)).(*kmsg.FetchResponse).Topics[0].Partitions[0]; len(got.RecordBatches) < 30_000 {
			t.Fatalf("%s: code %d, %d bytes", topic, got.ErrorCode, len(got.RecordBatches))
		}
	}
	return time.Since(began)
}

// regular is a client that has shown that it sends and reads.
func (n *testNode) regular(t *testing.T) *apitest.Client {
	c := n.Dial()
	for range 4 {
		everyday(t, c)
	}
	return c
}

// beginningOf is the first bytes of a Produce request of a size.
func beginningOf(size uint32, sent int) []byte {
	return append(binary.BigEndian.AppendUint32(nil, size), make([]byte, sent)...)
}

// Whatever a crowd leaves unfinished: clients that were there wait for nothing, new ones for
// nothing small and not for the whole crowd, memory stays bounded, and the crowd is closed.
func TestSlowClientsDelayNoOthers(t *testing.T) {
	often := func(req kmsg.Request) []byte { return bytes.Repeat(apitest.Frame(1, req), 10) }
	greedy, wide := apitest.FetchAll("inflated", 1), apitest.FetchAll("wide", 300)
	greedy.MinBytes, greedy.MaxWaitMillis, wide.MaxWaitMillis = 1<<30, 20_000, 0
	for name, row := range map[string]struct {
		sends []byte
		holds bool
	}{
		"announces much":           {beginningOf(8<<20, 100), false},
		"begins much":              {beginningOf(8<<20, 5000), true},
		"stops half way":           {beginningOf(200_000, 100_000), true},
		"waits for more records":   {apitest.Frame(1, greedy), false},
		"never reads small things": {often(kmsg.NewPtrApiVersionsRequest()), false},
		"never reads a file":       {often(apitest.FetchAll("file", 1)), true},
		"never reads from memory":  {often(apitest.FetchAll("memory", 1)), true},
		"never reads inflated":     {often(apitest.FetchAll("inflated", 1)), true},
		"never reads metadata":     {often(kmsg.NewPtrMetadataRequest()), true},
		"never reads, asks much":   {often(wide), true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := besieged(t)
				regular := n.regular(t)
				for range 200 {
					go n.Dial().Write(row.sends)
					apitest.Elapse(time.Millisecond)
				}
				if used := n.Memory.InUse(); used > n.Configs.Static().RequestMemory*3/16 || (used > 0) != row.holds {
					t.Errorf("the crowd holds %d bytes", used)
				}
				newcomer, began := n.Dial(), time.Now()
				newcomer.Request(t, apitest.ProduceRequest("in", 0, apitest.Batch(1)))
				newcomer.Request(t, kmsg.NewPtrApiVersionsRequest())
				if everyday(t, regular); time.Since(began) > 0 {
					t.Errorf("held up for %s", time.Since(began))
				}
				if took := everyday(t, newcomer); took > 2*admission.StallCheck {
					t.Errorf("a newcomer was held up for %s", took)
				}
				if apitest.Elapse(3 * admission.MaxWait); n.Listener.Connections() != 2 {
					t.Errorf("%d connections are left", n.Listener.Connections())
				}
				if lines := n.Logged("closed a client connection"); lines == 0 || lines > 100 {
					t.Errorf("%d lines in the log", lines)
				}
			})
		})
	}
}

// Consumers that hang all at once, after they were trusted, hold other consumers up for one
// check, not for one each, and producers not at all.
func TestTrustedClientsThatHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := besieged(t)
		regular := n.regular(t)
		var crowd []*apitest.Client
		for range 200 {
			crowd = append(crowd, n.Dial())
		}
		apitest.Elapse(time.Second) // until all are accepted
		for _, s := range n.Sessions() {
			s.Account.AddWritten(1 << 30)
		}
		for _, c := range crowd {
			c.Send(t, apitest.FetchAll("inflated", 1))
			apitest.Elapse(time.Millisecond)
		}
		began := time.Now()
		if regular.Request(t, apitest.ProduceRequest("in", 0, apitest.ZeroBatch(30_000))); time.Since(began) > 0 {
			t.Errorf("a producer was held up for %s", time.Since(began))
		}
		if took := everyday(t, regular); took == 0 || took > 2*admission.StallCheck {
			t.Errorf("a consumer was held up for %s", took)
		}
	})
}

// A slow client is not evicted while no other waits for its memory, whether it sends or reads.
func TestSlowClientHasItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := besieged(t).Dial()
		whole := apitest.Frame(1, apitest.ProduceRequest("in", 0, apitest.ZeroBatch(200_000)))
		c.MustWrite(t, whole[:100_000])
		apitest.Elapse(apitest.FrameTimeout - time.Second)
		c.MustWrite(t, whole[100_000:])
		c.Receive(t)
		req := apitest.FetchAll("inflated", 1)
		req.MinBytes, req.MaxWaitMillis = 1<<30, 100 // what was found is sent when the time is over
		c.Send(t, req)
		apitest.Elapse(apitest.WriteStall - time.Second)
		if _, body := c.Receive(t); len(body) < 50_000 {
			t.Errorf("an answer of %d bytes", len(body))
		}
	})
}

func TestIdleTimeCountsFromTheLastResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 0, map[string]string{"connections.max.idle.ms": "10000"})
		n.Topic(t, "t", 1, nil)
		req := apitest.FetchAll("t", 1)
		req.MaxWaitMillis = 19_000
		n.Dial().Request(t, req)
		for _, want := range []int{1, 0} {
			if apitest.Elapse(6 * time.Second); n.Listener.Connections() != want {
				t.Fatalf("%d connections, want %d", n.Listener.Connections(), want)
			}
		}
	})
}

func TestStopDoesNotWaitForClientsThatNeverRead(t *testing.T) {
	const drainGrace = 10 * time.Second
	synctest.Test(t, func(t *testing.T) {
		n := besieged(t)
		for range 100 {
			n.Dial().Send(t, apitest.FetchAll("inflated", 1))
		}
		began := time.Now()
		if n.Listener.Drain(drainGrace); time.Since(began) >= drainGrace {
			t.Errorf("the stop took %s", time.Since(began))
		}
	})
}

// Requests hold their memory until their responses are written, so a long poll before them must end
// when others need that memory.
func TestLongPollEndsUnderMemoryPressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := besieged(t)
		regular, parker := n.regular(t), n.Dial()
		n.Topic(t, "idle", 1, nil)
		junk := apitest.ProduceRequest("nope", 0, make([]byte, 1_030_000))
		for range 4 { // to be trusted
			parker.Request(t, junk)
		}
		poll := apitest.FetchAll("idle", 1)
		poll.MinBytes, poll.MaxWaitMillis = 1, int32(time.Minute.Milliseconds())
		go parker.Write(append(apitest.Frame(1, poll), bytes.Repeat(apitest.Frame(2, junk), 4)...))
		apitest.Elapse(time.Second)
		if took := everyday(t, regular); took == 0 || took > 2*admission.StallCheck {
			t.Errorf("a regular client took %v", took)
		}
	})
}
