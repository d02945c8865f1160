package transport

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/internal/base/awake"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/rpctls"
	"github.com/millrace/millrace/replication/metadata"
)

// Config is what a Mux needs. It is copied by New and not changed afterwards.
type Config struct {
	// Listener accepts peers' connections; the mux closes it. Nil: none are accepted.
	Listener net.Listener
	// Dial connects to an address of SetAddress or CallAddress. Nil: TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Identity returns this node's identity. It is called at each handshake and every 100 ms,
	// because the cluster ID may become known while the mux runs; connections made without it are
	// then redialed. Node and incarnation never change. It is called with no lock held and must not
	// block.
	Identity func() Identity
	// Logger gets connections and refusals. Nil: slog.Default.
	Logger *slog.Logger
	// MaxFrame is the largest body of a request or response in bytes, 1 to 1 GiB. 0: 64 MiB. All
	// nodes of a cluster must agree.
	MaxFrame int
	// PeerMemory bounds the bytes of requests being handled, and of unsent responses, on one
	// connection of a member; other peers get less. At the limit the connection is not read
	// further. A request counts 4 KiB plus its body, and one that exceeds the limit is admitted
	// alone. Responses to admitted requests may exceed the limit by two frames, beyond which the
	// connection is closed. 0 means 64 MiB.
	PeerMemory int64
	// TLS decides which connections must have TLS, and verifies their peers. Nil: plaintext.
	TLS *rpctls.Guard
	// Links is told the round trips of pings. May be nil.
	Links *pipeline.Links
}

// Limits and defaults of a mux.
const (
	// DefaultPeerMemory is Config.PeerMemory unless configured.
	DefaultPeerMemory = 64 << 20
	// maxFrameLimit is the largest MaxFrame that may be configured.
	maxFrameLimit = 1 << 30
)

// Network is what a caller of peers needs from the mux. *Mux implements it.
type Network interface {
	// Call sends a request to a node and waits for the response until ctx ends. It fails at once
	// with ErrPeerDown if the node is down, with ErrConnectionLost if it goes down before the
	// response, and with a *RemoteError if it responds with an error. The parts of the body are
	// sent in order without a copy, perhaps even after ctx has ended, so they must never be
	// modified, whatever Call returns.
	Call(ctx context.Context, node metadata.NodeID, class Class, method Method, body ...[]byte) ([]byte, error)
	// Up reports whether the node can be called now.
	Up(node metadata.NodeID) bool
	// Silence returns how long nothing has arrived from the node, which sends ten times a second.
	Silence(node metadata.NodeID) time.Duration
}

// Mux holds the connections between one node and all others. It is safe for concurrent use.
type Mux struct {
	config      Config
	instance    uint64    // random; see the handshake
	epoch       time.Time // zero of now()
	ctx         context.Context
	cancel      context.CancelFunc
	wg          sync.WaitGroup // every goroutine of the mux
	logLimit    logLimiter
	recvBudgets recvBudgets
	awake       *awake.Clock                   // watch advances it
	keeper      atomic.Pointer[history.Keeper] // see SetKeeper

	mu          sync.Mutex // may be held while taking a conn's locks, never the other way
	started     bool
	closed      bool
	handlers    map[Method]Handler
	peers       map[metadata.NodeID]*peer
	conns       map[*conn]struct{}    // all open connections
	accepted    map[acceptedKey]*conn // the newest accepted of each peer and class
	handshaking map[net.Conn]origin   // accepted, in their handshake
	acceptCount uint64
	current     map[metadata.NodeID]metadata.Incarnation
	retired     map[incarnationKey]bool
	secondAt    map[uint64]bool // the peers' processes that have refused this one as a second
	watchers    map[chan<- struct{}]int
}

// acceptedKey identifies the one accepted connection that a peer may have of a class; a new one
// replaces it. Probes are exempt. The key includes the cluster, so that an anonymous peer cannot
// replace a member's connection.
type acceptedKey struct {
	peer  Peer
	class Class
}

// acceptedKey returns the key of an accepted connection, the zero value for others.
func (c *conn) acceptedKey() acceptedKey {
	if c.dialed || c.class == probe {
		return acceptedKey{class: probe}
	}
	return acceptedKey{peer: c.peer, class: c.class}
}

// New makes a mux that does nothing before Start. Config.Identity is required.
func New(config Config) *Mux {
	if config.Dial == nil {
		var dialer net.Dialer
		config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", address)
		}
	}
	if config.Logger == nil {
		config.Logger = slog.Default()
	}
	if config.MaxFrame <= 0 {
		config.MaxFrame = DefaultMaxFrame
	}
	config.MaxFrame = min(config.MaxFrame, maxFrameLimit)
	if config.PeerMemory <= 0 {
		config.PeerMemory = DefaultPeerMemory
	}
	m := &Mux{
		config: config, epoch: time.Now(), awake: awake.New(timing.Ping),
		handlers: map[Method]Handler{}, peers: map[metadata.NodeID]*peer{}, conns: map[*conn]struct{}{},
		accepted: map[acceptedKey]*conn{}, handshaking: map[net.Conn]origin{},
		current: map[metadata.NodeID]metadata.Incarnation{}, retired: map[incarnationKey]bool{},
		secondAt: map[uint64]bool{}, watchers: map[chan<- struct{}]int{},
	}
	var random [8]byte
	rand.Read(random[:]) // never fails since Go 1.24
	m.instance = binary.BigEndian.Uint64(random[:])
	m.recvBudgets = newRecvBudgets(config.MaxFrame)
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// now returns the time since the mux was made, by the monotonic clock.
func (m *Mux) now() time.Duration { return time.Since(m.epoch) }

// Awake returns the clock that counts only while the process runs,
// which advances from Start to Close.
func (m *Mux) Awake() *awake.Clock { return m.awake }

// Handle sets the handler of a method, before or after Start; nil removes it.
func (m *Mux) Handle(method Method, handler Handler) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.handlers[method] = handler
}

// handler returns the handler of a method, nil if it has none.
func (m *Mux) handler(method Method) Handler {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.handlers[method]
}

// Start starts accepting and dialing. Later calls do nothing.
func (m *Mux) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.started || m.closed {
		return
	}
	m.started = true
	if m.config.Listener != nil {
		m.spawnLocked(m.accept)
	}
	m.spawnLocked(m.watch)
	m.spawnLocked(m.upgradeLinks)
	for _, p := range m.peers {
		m.spawnLocked(func() { m.keepControl(p) })
	}
}

// Close closes the listener and all connections, fails calls in flight with ErrClosed, and waits
// for all goroutines, including handlers. So whatever a handler waits for must end with
// Request.Context, or be closed first. Close returns the listener's error. A second call waits in
// the same way.
func (m *Mux) Close() error {
	m.mu.Lock()
	first := !m.closed
	m.closed = true
	conns := make([]*conn, 0, len(m.conns))
	for c := range m.conns {
		conns = append(conns, c)
	}
	for nc := range m.handshaking {
		nc.Close()
	}
	m.mu.Unlock()
	var err error
	if first && m.config.Listener != nil {
		err = m.config.Listener.Close()
	}
	for _, c := range conns {
		c.fail(ErrClosed)
	}
	m.cancel()
	m.wg.Wait()
	if err != nil {
		return fmt.Errorf("close the listener: %w", err)
	}
	return nil
}

// spawn runs f in a goroutine that Close waits for; false if the mux is closed.
func (m *Mux) spawn(f func()) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.spawnLocked(f)
}

// spawnLocked is spawn for a caller that holds mu.
func (m *Mux) spawnLocked(f func()) bool {
	if m.closed {
		return false
	}
	m.wg.Add(1)
	go func() {
		defer m.wg.Done()
		f()
	}()
	return true
}

// startLocked enters a connection into the table and starts its goroutines; on a
// closed mux it closes the connection instead.
func (m *Mux) startLocked(c *conn) {
	if m.closed {
		c.net.Close()
		c.cancel()
		return
	}
	m.conns[c] = struct{}{}
	m.listenLocked(c)
	c.noteHeard() // its handshake
	m.spawnLocked(c.read)
	m.spawnLocked(c.write)

	// The peer may have been retired during its handshake, when there was no connection to close.
	if m.retired[incarnationKey{c.peer.Node, c.peer.Incarnation}] {
		m.failSoon(c, errRetired(c.peer.Node, c.peer.Incarnation))
	}
}

// failSoon closes a connection asynchronously, for callers that hold mu, which conn.fail needs.
func (m *Mux) failSoon(c *conn, err error) {
	m.spawnLocked(func() { c.fail(err) })
}

// Call sends a request to a node on the connection of a class, and returns the response. The
// buffers of the body are sent in order without a copy, and must never be modified afterward, even
// if Call fails.
//
// It fails at once with ErrPeerDown if the node is unreachable; it waits for a dial in flight, but
// never for the next one. It also fails with ErrConnectionLost if the connection breaks before the
// response, with ErrClosed when the mux closes, with ctx's error, with ErrTooLarge, or with the
// handler's *RemoteError. Its only timeout is the 3 s after which a silent peer counts as down.
func (m *Mux) Call(ctx context.Context, node metadata.NodeID, class Class, method Method, body ...[]byte) ([]byte, error) {
	reply, err := m.callNode(ctx, node, class, method, body)
	if err != nil {
		return nil, fmt.Errorf("%v to node %d: %w", method, node, err)
	}
	return reply, nil
}

// callNode is Call without the context in its errors.
func (m *Mux) callNode(ctx context.Context, node metadata.NodeID, class Class, method Method, body [][]byte) ([]byte, error) {
	if err := m.checkBody(method, body); err != nil {
		return nil, err
	}
	c, err := m.connection(ctx, node, class)
	if err != nil {
		return nil, err
	}
	return c.call(ctx, method, body)
}

// checkBody rejects requests that the peer would close the connection for.
func (m *Mux) checkBody(method Method, body [][]byte) error {
	if size := TotalLength(body); size > int64(m.config.MaxFrame) {
		return fmt.Errorf("%w: a request of %d bytes", ErrTooLarge, size)
	}
	if method == 0 {
		return errors.New("no method")
	}
	return nil
}

// CallAddress sends a request to an address, on a connection dialed for this call, for use when
// node IDs are not known yet. It returns the response and the peer's identity; the identity is
// returned even with an error, as far as it is known (see RefusedError). A node that calls its own
// address gets its own Identity and its own handler's response. It fails like Call.
func (m *Mux) CallAddress(ctx context.Context, address string, method Method, body ...[]byte) (Peer, []byte, error) {
	peer, reply, err := m.callAddress(ctx, address, method, body)
	if err != nil {
		return peer, nil, fmt.Errorf("%v to %s: %w", method, address, err)
	}
	return peer, reply, nil
}

// callAddress is CallAddress without the context in its errors.
func (m *Mux) callAddress(ctx context.Context, address string, method Method, body [][]byte) (Peer, []byte, error) {
	if err := m.checkBody(method, body); err != nil {
		return Peer{}, nil, err
	}
	m.mu.Lock()
	ready := m.started && !m.closed
	m.mu.Unlock()
	if !ready {
		return Peer{}, nil, ErrClosed
	}
	both, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
	c, peer, err := m.dialPeer(both, address, probe, anyNode, nil)
	switch {
	case errors.Is(err, ErrNoHandshake) && ctx.Err() != nil:
		return peer, nil, noHandshakeError{ctx.Err()}
	case err != nil && ctx.Err() != nil:
		return peer, nil, ctx.Err()
	case err != nil && m.ctx.Err() != nil:
		return peer, nil, ErrClosed
	case err != nil:
		return peer, nil, downError(err)
	}
	m.mu.Lock()
	m.startLocked(c)
	closed := m.closed
	m.mu.Unlock()
	if closed {
		return peer, nil, ErrClosed
	}
	defer c.fail(errors.New("the call is over"))
	reply, err := c.call(ctx, method, body)
	return peer, reply, err
}
