package server

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/configs"
	"github.com/millrace/millrace/server/internal/network"
)

// pipeSocket is a net.Listener for synctest bubbles.
type pipeSocket struct {
	arrivals chan net.Conn
	closed   chan struct{}
}

func newPipeSocket() *pipeSocket { return &pipeSocket{make(chan net.Conn, 10), make(chan struct{})} }

func (s *pipeSocket) Addr() net.Addr { return nil }
func (s *pipeSocket) Close() error   { close(s.closed); return nil }

func (s *pipeSocket) Accept() (net.Conn, error) {
	select {
	case c := <-s.arrivals:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// pipedNode is a node on virtual time, whose clients come through pipes. It is the writer of its log.
type pipedNode struct {
	*testNode
	pipes *pipeSocket

	mu        sync.Mutex
	lines     bytes.Buffer
	connected []*network.Session
}

// pipeFrom is a pipe with the address of a client.
type pipeFrom struct {
	net.Conn
	host string
}

func (p pipeFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(p.host), Port: 1} }

// newPipedNode starts one that may open so many files.
func newPipedNode(t *testing.T, files int64, set map[string]string) *pipedNode {
	settings, err := configs.NewBroker(set)
	if err != nil {
		t.Fatal(err)
	}
	c := newFakeCluster(t, 1)
	n := &pipedNode{pipes: newPipeSocket()}
	n.testNode = &testNode{node: newNode(c, settings, slog.New(slog.NewTextHandler(n, nil))), cluster: c}
	n.stopping, n.draining = t.Context(), t.Context()
	n.memory = admission.New(settings.RequestMemory, network.MaxOpenSegments(files))
	config := n.listenerConfig()
	config.Handler, config.FileLimit = n, func() int64 { return files }
	n.ln = network.NewListener(n.pipes, config)
	if err := n.ln.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.ln.Drain(0)
		for _, f := range n.opened {
			f.Close()
		}
		if used := n.memory.InUse(); used != 0 {
			t.Errorf("%d bytes were never given back", used)
		}
	})
	return n
}

// Connect implements network.Handler, and notes the session.
func (n *pipedNode) Connect(s *network.Session) network.SessionHandler {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.connected = append(n.connected, s)
	return n.node.Connect(s)
}

func (n *pipedNode) Write(line []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lines.Write(line)
}

// said counts a text in the log.
func (n *pipedNode) said(text string) int {
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Count(n.lines.String(), text)
}

func (n *pipedNode) connect() *rawClient { return n.connectFrom("127.0.0.1") }

func (n *pipedNode) connectFrom(host string) *rawClient {
	ours, theirs := net.Pipe()
	n.pipes.arrivals <- pipeFrom{theirs, host}
	synctest.Wait()
	return &rawClient{Conn: ours}
}

// elapse lets virtual time go by.
func elapse(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// besieged is a node with little memory, and a topic for each way in which records are sent.
func besieged(t *testing.T) *pipedNode {
	n := newPipedNode(t, 1024, map[string]string{"socket.request.max.bytes": "8388608", "millrace.request.memory.bytes": "8388608"})
	for name, partitions := range map[string]int{"in": 1, "file": 1, "memory": 1, "inflated": 1, "wide": 600} {
		n.topic(t, name, partitions, map[string]string{"millrace.compression": "none"})
	}
	packed, _, err := segment.Compress(zeroBatch(50_000), segment.CodecSnappy) // pooled zstd coders have channels, which belong to one bubble
	if err != nil {
		t.Fatal(err)
	}
	n.cluster.partition("file", 0).log.inFile(t, n.testNode)
	n.cluster.partition("file", 0).fill(zeroBatch(100_000))
	n.cluster.partition("memory", 0).fill(zeroBatch(30_000))
	n.cluster.partition("inflated", 0).fill(packed)
	return n
}

func zeroBatch(size int) []byte {
	return segment.Build([]segment.Record{{Value: make([]byte, size)}}, segment.BuildOptions{})
}

func fetchOfAll(topic string, partitions int32) *kmsg.FetchRequest {
	var all []int32
	for p := range partitions {
		all = append(all, p)
	}
	return fetchRequest(12, fetchTopicOf(topic, segment.TopicID{}, all...))
}

// everyday does what takes memory of each kind, and returns how long that took.
func (w *rawClient) everyday(t *testing.T) time.Duration {
	t.Helper()
	began := time.Now()
	w.request(t, produceRequest("in", 0, zeroBatch(30_000)))
	w.request(t, kmsg.NewPtrMetadataRequest())
	wide := fetchOfAll("wide", 100)
	wide.MaxWaitMillis = 0
	w.request(t, wide)
	for _, topic := range []string{"file", "memory", "inflated"} {
		if got := w.request(t, fetchOfAll(topic, 1)).(*kmsg.FetchResponse).Topics[0].Partitions[0]; len(got.RecordBatches) < 30_000 {
			t.Fatalf("%s: code %d, %d bytes", topic, got.ErrorCode, len(got.RecordBatches))
		}
	}
	return time.Since(began)
}

// regular is a client that has shown that it sends and reads.
func (n *pipedNode) regular(t *testing.T) *rawClient {
	c := n.connect()
	for range 4 {
		c.everyday(t)
	}
	return c
}

// beginningOf is the first bytes of a Produce request of a size.
func beginningOf(size uint32, sent int) []byte {
	return append(binary.BigEndian.AppendUint32(nil, size), make([]byte, sent)...)
}

// Whatever a crowd leaves unfinished: clients that were there wait for nothing, new ones for
// nothing small and not for the whole crowd, memory stays bounded, and the crowd is closed.
func TestSlowClientsHoldNobodyUp(t *testing.T) {
	often := func(req kmsg.Request) []byte { return bytes.Repeat(frame(1, req), 10) }
	greedy, wide := fetchOfAll("inflated", 1), fetchOfAll("wide", 300)
	greedy.MinBytes, greedy.MaxWaitMillis, wide.MaxWaitMillis = 1<<30, 20_000, 0
	for name, row := range map[string]struct {
		sends []byte
		holds bool
	}{
		"announces much":           {beginningOf(8<<20, 100), false},
		"begins much":              {beginningOf(8<<20, 5000), true},
		"stops half way":           {beginningOf(200_000, 100_000), true},
		"waits for more records":   {frame(1, greedy), false},
		"never reads small things": {often(kmsg.NewPtrApiVersionsRequest()), false},
		"never reads a file":       {often(fetchOfAll("file", 1)), true},
		"never reads from memory":  {often(fetchOfAll("memory", 1)), true},
		"never reads inflated":     {often(fetchOfAll("inflated", 1)), true},
		"never reads metadata":     {often(kmsg.NewPtrMetadataRequest()), true},
		"never reads, asks much":   {often(wide), true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := besieged(t)
				regular := n.regular(t)
				for range 200 {
					go n.connect().Write(row.sends)
					elapse(time.Millisecond)
				}
				if used := n.memory.InUse(); used > n.settings.RequestMemory*3/16 || (used > 0) != row.holds {
					t.Errorf("the crowd holds %d bytes", used)
				}
				newcomer, began := n.connect(), time.Now()
				newcomer.request(t, produceRequest("in", 0, batchOf(1)))
				newcomer.request(t, kmsg.NewPtrApiVersionsRequest())
				if regular.everyday(t); time.Since(began) > 0 {
					t.Errorf("held up for %s", time.Since(began))
				}
				if took := newcomer.everyday(t); took > 2*admission.StallCheck {
					t.Errorf("a newcomer was held up for %s", took)
				}
				if elapse(3 * admission.MaxWait); n.ln.Connections() != 2 {
					t.Errorf("%d connections are left", n.ln.Connections())
				}
				if lines := n.said("closed a client connection"); lines == 0 || lines > 100 {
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
		var crowd []*rawClient
		for range 200 {
			crowd = append(crowd, n.connect())
		}
		elapse(time.Second) // until all are accepted
		for _, s := range n.connected {
			s.Account.AddWritten(1 << 30)
		}
		for _, c := range crowd {
			c.send(t, fetchOfAll("inflated", 1))
			elapse(time.Millisecond)
		}
		began := time.Now()
		if regular.request(t, produceRequest("in", 0, zeroBatch(30_000))); time.Since(began) > 0 {
			t.Errorf("a producer was held up for %s", time.Since(began))
		}
		if took := regular.everyday(t); took == 0 || took > 2*admission.StallCheck {
			t.Errorf("a consumer was held up for %s", took)
		}
	})
}

// While nobody waits for its memory, a slow client has its time, in both directions.
func TestSlowClientHasItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := besieged(t).connect()
		whole := frame(1, produceRequest("in", 0, zeroBatch(200_000)))
		c.write(t, whole[:100_000])
		elapse(frameTimeout - time.Second)
		c.write(t, whole[100_000:])
		c.receive(t)
		req := fetchOfAll("inflated", 1)
		req.MinBytes, req.MaxWaitMillis = 1<<30, 100 // what was found is sent when the time is over
		c.send(t, req)
		elapse(writeStall - time.Second)
		if _, body := c.receive(t); len(body) < 50_000 {
			t.Errorf("an answer of %d bytes", len(body))
		}
	})
}

func TestIdleTimeCountsFromTheLastAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 0, map[string]string{"connections.max.idle.ms": "10000"})
		n.topic(t, "t", 1, nil)
		req := fetchOfAll("t", 1)
		req.MaxWaitMillis = 19_000
		n.connect().request(t, req)
		for _, want := range []int{1, 0} {
			if elapse(6 * time.Second); n.ln.Connections() != want {
				t.Fatalf("%d connections, want %d", n.ln.Connections(), want)
			}
		}
	})
}

func TestStopDoesNotWaitForClientsThatNeverRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := besieged(t)
		for range 100 {
			n.connect().send(t, fetchOfAll("inflated", 1))
		}
		began := time.Now()
		if n.ln.Drain(drainGrace); time.Since(began) >= drainGrace {
			t.Errorf("the stop took %s", time.Since(began))
		}
	})
}

func TestMetadataAnswersATopicOnce(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.topic(t, "t", 1, nil)
	req := kmsg.NewPtrMetadataRequest()
	for range 10_000 {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: new("t")})
	}
	if got := n.call(t, req).(*kmsg.MetadataResponse); len(got.Topics) != 1 {
		t.Errorf("%d topics", len(got.Topics))
	}
}

// Requests keep their memory until they are answered, and so for as long as a fetch before them waits.
func TestLongPollGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := besieged(t)
		regular, parker := n.regular(t), n.connect()
		n.topic(t, "idle", 1, nil)
		junk := produceRequest("nope", 0, make([]byte, 1_030_000))
		for range 4 { // to be trusted
			parker.request(t, junk)
		}
		poll := fetchOfAll("idle", 1)
		poll.MinBytes, poll.MaxWaitMillis = 1, int32(maxFetchWait.Milliseconds())
		go parker.Write(append(frame(1, poll), bytes.Repeat(frame(2, junk), 4)...))
		elapse(time.Second)
		if took := regular.everyday(t); took == 0 || took > 2*admission.StallCheck {
			t.Errorf("a regular client took %v", took)
		}
	})
}
