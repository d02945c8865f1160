package network

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/wire"
)

func TestMain(m *testing.M) {
	flag.Parse()
	PoisonReleased = flag.Lookup("test.bench").Value.String() == "" // it would skew results
	goleak.VerifyTestMain(m)
}

// fakeHandler serves one API of each kind. Without hooks, every request gets an empty response.
type fakeHandler struct {
	connect func(*Session)
	begin   func(*Request)
	respond func(context.Context, *Request) (*Response, error)
	done    func(*Request, error)
}

func (h *fakeHandler) Route(key int16) Route {
	route := Route{API: wire.API{Name: kmsg.NameForKey(key), MaxVersion: 12}}
	switch kmsg.Key(key) {
	case kmsg.Produce:
		route.Mode, route.Large = Pipelined, true
	case kmsg.Fetch:
		route.Mode = LongPoll
	case kmsg.Metadata:
		route.Idempotent = true
	case kmsg.Heartbeat:
	default:
		return Route{}
	}
	return route
}

func (h *fakeHandler) Connect(s *Session) SessionHandler {
	if h.connect != nil {
		h.connect(s)
	}
	return h
}

func (h *fakeHandler) Begin(_ context.Context, r *Request) Pending {
	if h.begin != nil {
		h.begin(r)
	}
	return fakePending{h, r}
}

type fakePending struct {
	handler *fakeHandler
	request *Request
}

func (p fakePending) Respond(ctx context.Context) (*Response, error) {
	if p.handler.respond != nil {
		return p.handler.respond(ctx, p.request)
	}
	return responseOf(p.request, 0), nil
}

func (p fakePending) Done(_ *Response, err error) {
	if p.handler.done != nil {
		p.handler.done(p.request, err)
	}
}

// responseOf returns a response whose body is size zeros.
func responseOf(r *Request, size int) *Response {
	b := append(wire.AppendResponseHeader(nil, r.CorrelationID, false), make([]byte, size)...)
	wire.SetResponseLength(b, int64(len(b)))
	response := &Response{}
	response.AddBytes(b)
	return response
}

// testMemory is the size of a test listener's admission.Memory.
const testMemory = 8 << 20

// startListener starts a listener that must have released all memory when the test ends.
func startListener(t *testing.T, socket net.Listener, config Config) *Listener {
	config.Name, config.Memory = "TEST", admission.New(testMemory, 128)
	config.MaxRequestBytes, config.MaxInFlight = 100<<20, 64
	config.CreationRate = func() int { return 1000 }
	if config.Handler == nil {
		config.Handler = &fakeHandler{}
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	if config.ConnectionLimit == nil {
		config.ConnectionLimit = func(string, int, int) (string, int) { return "", 0 }
	}
	if config.FileLimit == nil {
		config.FileLimit = func() int64 { return 0 }
	}
	config.SetupTimeout = setupTimeout
	l := NewListener(socket, config)
	if err := l.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if l.Drain(0); config.Memory.InUse() != 0 {
			t.Errorf("%d bytes were never released", config.Memory.InUse())
		}
	})
	return l
}

// pipeSocket is a net.Listener for synctest bubbles.
type pipeSocket struct {
	arrivals chan net.Conn
	failures chan error // of Accept
	closed   chan struct{}
}

func (s *pipeSocket) Addr() net.Addr { return nil }
func (s *pipeSocket) Close() error   { close(s.closed); return nil }

func (s *pipeSocket) Accept() (net.Conn, error) {
	select {
	case c := <-s.arrivals:
		return c, nil
	case err := <-s.failures:
		return nil, err
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// testLog collects log lines.
type testLog struct {
	mu    sync.Mutex
	lines bytes.Buffer
}

func (l *testLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.Write(line)
}

func (l *testLog) String() string {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.String()
}

func (l *testLog) count(text string) int { return strings.Count(l.String(), text) }

// pipedListener is a listener on virtual time, whose clients connect through pipes.
type pipedListener struct {
	*Listener
	pipes *pipeSocket
	log   *testLog
}

func newPipedListener(t *testing.T, config Config) *pipedListener {
	l := &pipedListener{
		pipes: &pipeSocket{make(chan net.Conn, 10), make(chan error), make(chan struct{})},
		log:   &testLog{},
	}
	config.Logger = slog.New(slog.NewTextHandler(l.log, nil))
	l.Listener = startListener(t, l.pipes, config)
	return l
}

func (l *pipedListener) connect(t *testing.T) *testClient {
	ours, theirs := net.Pipe()
	l.pipes.arrivals <- theirs
	synctest.Wait()
	return &testClient{ours, t}
}

// setupTimeout is the Config.SetupTimeout of all tests.
const setupTimeout = 10 * time.Second

// testClient writes frames by hand.
type testClient struct {
	net.Conn
	t *testing.T
}

func frameOf(correlationID int32, request kmsg.Request) []byte {
	return kmsg.NewRequestFormatter().AppendRequest(nil, request, correlationID)
}

// send writes requests in one piece. Their correlation ids count from 1.
func (c *testClient) send(requests ...kmsg.Request) {
	c.t.Helper()
	var frames []byte
	for i, request := range requests {
		frames = append(frames, frameOf(int32(i+1), request)...)
	}
	if _, err := c.Write(frames); err != nil {
		c.t.Fatal(err)
	}
}

// receive reads a response and returns its correlation id.
func (c *testClient) receive() int32 {
	c.t.Helper()
	var head [8]byte
	_, err := io.ReadFull(c, head[:])
	if err == nil {
		_, err = io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(head[:]))-4)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return int32(binary.BigEndian.Uint32(head[4:]))
}

// ping sends a small request and reads its response.
func (c *testClient) ping() {
	c.t.Helper()
	c.send(&kmsg.HeartbeatRequest{})
	c.receive()
}

// expectClosed waits until the listener closes the connection without another response.
func (c *testClient) expectClosed() {
	c.t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(setupTimeout / 2)) // fails on a pipe that is closed
	if n, err := c.Read(make([]byte, 1)); n > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("the connection is open: read %d bytes, %v", n, err)
	}
}

// elapse lets virtual time pass.
func elapse(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}
