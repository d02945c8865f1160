// Package liveness makes a frozen broker fail like a dead one. The kernel of a stopped process
// still accepts connections, so franz-go would wait ten seconds for it, whereas it passes over a
// refused connection at once.
//
// A [Monitor] dials the connections of franz-go clients:
//
//	monitor := liveness.NewMonitor(dial, knownAddresses)
//	defer monitor.Close()
//	client, err := kgo.NewClient(kgo.Dialer(monitor.Dial))
//
// When a dial or a read-only request has waited for half a second, the Monitor probes that broker
// on a new connection. The broker is frozen if it stays silent on all connections while another
// broker responds to a probe. So a slow request, a network that is slow to all brokers, a stalled
// client and a cluster of one broker do not lead to that verdict. It holds until the probe ends:
// dials fail, and a connection on which read-only requests have waited for half a second is closed,
// so that franz-go asks another broker.
//
// An idle connection stays open. A broker that is out of file descriptors accepts no probe but
// serves the connections that it has, and a closed one could not be replaced.
//
// A connection with a write in flight is never closed, since franz-go would repeat the write. A
// write that needs a new connection is safe: franz-go sends it only after a response to
// ApiVersions.
package liveness

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// suspectAfter is how long a dial or a request waits before its broker is probed.
	suspectAfter = 500 * time.Millisecond
	// probeGrace is how long a probe waits before other brokers are probed, and the least that it
	// waits after one of them has responded.
	probeGrace = 250 * time.Millisecond
	// probeLimit bounds a probe, and so a verdict: a connection may be lost without a trace. It is
	// franz-go's own limit, so that a probe gets through every accept queue that franz-go would.
	probeLimit = 10 * time.Second
	// maxWitnesses bounds how many other brokers are probed for one verdict.
	maxWitnesses = 3
)

// ErrFrozen is the cause of a failed dial to a frozen broker.
var ErrFrozen = errors.New("the broker does not respond, though others do")

// DialFunc opens a connection that is ready for Kafka requests.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Monitor watches connections to the brokers of one cluster. It is safe for concurrent use, and
// runs no goroutine while all brokers respond.
type Monitor struct {
	dial   DialFunc
	known  func() []string
	ctx    context.Context // ends the probes
	cancel context.CancelFunc
	probes sync.WaitGroup

	mu      sync.Mutex // guards brokers and their fields; taken before conn.mu
	brokers map[string]*broker
}

// broker is the state of one address.
type broker struct {
	address string
	heard   atomic.Bool // a connection has received data since the last probe began; needs no lock

	probing bool
	frozen  bool
	latency time.Duration        // of the last probe that got a response
	setup   time.Duration        // of the last dial that succeeded
	users   map[aborter]struct{} // open connections and dials in progress
}

// aborter is a connection or a dial.
type aborter interface {
	// abort makes it fail if it waits for the broker, unless that could repeat a write.
	abort()
}

// NewMonitor returns a Monitor that connects with dial. known returns the addresses of the
// cluster's brokers, from memory.
func NewMonitor(dial DialFunc, known func() []string) *Monitor {
	ctx, cancel := context.WithCancel(context.Background())
	return &Monitor{dial: dial, known: known, ctx: ctx, cancel: cancel, brokers: map[string]*broker{}}
}

// Close ends the probes. Connections stay open, and Dial still works, without verdicts.
func (m *Monitor) Close() {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.probes.Wait()
}

// pendingDial is a dial in progress.
type pendingDial struct{ cancel context.CancelCauseFunc }

func (d *pendingDial) abort() { d.cancel(ErrFrozen) }

// Dial opens a watched connection. For a frozen broker it returns a [*net.OpError] that wraps
// [ErrFrozen] and is no timeout: franz-go would retry a timeout at the same broker.
func (m *Monitor) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	frozen := &net.OpError{Op: "dial", Net: network, Addr: hostPort(address), Err: ErrFrozen}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	dialing := &pendingDial{cancel}
	b := m.broker(address)
	if !m.add(b, dialing) {
		return nil, frozen
	}
	defer m.remove(b, dialing)
	defer time.AfterFunc(suspectAfter, func() { m.suspect(b, dialing) }).Stop()
	begun := time.Now()
	inner, err := m.dial(ctx, network, address)
	if err != nil {
		if context.Cause(ctx) == ErrFrozen {
			err = frozen
		}
		return nil, err
	}
	m.mu.Lock()
	b.setup = time.Since(begun)
	m.mu.Unlock()
	c := &conn{Conn: inner, monitor: m, broker: b}
	if !m.add(b, c) {
		c.closeSocket()
		return nil, frozen
	}
	return c, nil
}

// hostPort is an unresolved address, for the text of an error.
type hostPort string

// Network implements [net.Addr].
func (hostPort) Network() string { return "tcp" }

// String implements [net.Addr].
func (a hostPort) String() string { return string(a) }

// broker returns the state of an address, which it creates at the first call.
func (m *Monitor) broker(address string) *broker {
	m.mu.Lock()
	defer m.mu.Unlock()
	b := m.brokers[address]
	if b == nil {
		b = &broker{address: address, users: map[aborter]struct{}{}}
		m.brokers[address] = b
	}
	return b
}

// add registers a user of a broker, or reports false if the broker is frozen.
func (m *Monitor) add(b *broker, user aborter) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !b.frozen {
		b.users[user] = struct{}{}
	}
	return !b.frozen
}

func (m *Monitor) remove(b *broker, user aborter) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(b.users, user)
}

// suspect starts a probe of a broker that keeps a user waiting, unless one is running. If the
// broker is frozen already, it aborts the user.
func (m *Monitor) suspect(b *broker, user aborter) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if b.frozen {
		user.abort()
	}
	if b.probing || m.ctx.Err() != nil {
		return
	}
	b.probing = true
	b.heard.Store(false)
	m.probes.Go(func() {
		latency, responded := m.examine(b)
		m.mu.Lock()
		defer m.mu.Unlock()
		b.probing = false
		if responded {
			b.latency = latency
		}
	})
}

// examine probes a broker, holds the verdict if there is one, and returns the broker's latency.
func (m *Monitor) examine(b *broker) (latency time.Duration, responded bool) {
	pending, ended := context.WithCancel(m.ctx)
	verdict := make(chan bool, 1)
	go func() {
		frozen := m.outlasts(pending, b) && !b.heard.Load()
		if frozen {
			m.setFrozen(b, true)
		}
		verdict <- frozen
	}()
	latency, responded = m.probe(m.ctx, b.address)
	ended()
	if !<-verdict {
		return latency, responded
	}
	m.setFrozen(b, false)
	if !responded {
		return 0, false
	}
	// The broker has thawed, or it is always this slow and needs more time from now on. A second
	// probe tells which.
	return m.probe(m.ctx, b.address)
}

// outlasts reports whether a probe, which ends pending, takes much longer than that of another
// broker and than is usual for its own.
func (m *Monitor) outlasts(pending context.Context, b *broker) bool {
	if !timeutil.Sleep(pending, probeGrace) {
		return false
	}
	ctx, cancel := context.WithCancel(pending)
	var witnesses sync.WaitGroup
	defer witnesses.Wait()
	defer cancel()
	latencies := make(chan time.Duration, maxWitnesses)
	for _, other := range m.witnesses(b.address) {
		witnesses.Go(func() {
			if latency, responded := m.probe(ctx, other); responded {
				latencies <- latency
			}
		})
	}
	select {
	case latency := <-latencies:
		m.mu.Lock()
		usual := max(b.latency, b.setup)
		m.mu.Unlock()
		return timeutil.Sleep(pending, max(probeGrace, 2*latency, 2*usual))
	case <-pending.Done():
		return false
	}
}

// witnesses returns other addresses to probe, those with open connections first.
func (m *Monitor) witnesses(suspect string) []string {
	known := m.known()
	m.mu.Lock()
	defer m.mu.Unlock()
	var connected, others []string
	for _, address := range slices.Compact(slices.Sorted(slices.Values(known))) {
		switch b := m.brokers[address]; {
		case address == suspect, b != nil && b.frozen:
		case b != nil && !b.probing && len(b.users) > 0:
			connected = append(connected, address)
		default:
			others = append(others, address)
		}
	}
	all := append(connected, others...)
	return all[:min(len(all), maxWitnesses)]
}

func (m *Monitor) setFrozen(b *broker, frozen bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if b.frozen = frozen; frozen {
		for user := range b.users {
			user.abort()
		}
	}
}

// probe sends ApiVersions, which needs no authentication, on a new connection.
func (m *Monitor) probe(ctx context.Context, address string) (latency time.Duration, responded bool) {
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	begun := time.Now()
	c, err := m.dial(ctx, "tcp", address)
	if err != nil {
		return 0, false
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.SetDeadline(time.Now()) })()
	request := kmsg.NewRequestFormatter(kmsg.FormatterClientID(protocol.SDKSoftware)).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)
	if _, err := c.Write(request); err != nil {
		return 0, false
	}
	_, err = c.Read(make([]byte, 4<<10)) // the whole response, since unread bytes would cause a reset
	return time.Since(begun), err == nil
}
