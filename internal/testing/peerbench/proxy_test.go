package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func mustParse(t *testing.T, word string) network {
	t.Helper()
	n, err := parseNetwork(word)
	check(t, err)
	return n
}

func TestArrival(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name, network string
		from, to      int
		sent, want    time.Duration
	}{
		{"each direction takes half", "10ms", 1, 2, 100 * ms, 105 * ms},
		{"a broker is near itself", "10ms", 3, 3, 100 * ms, 100 * ms},
		{"to the far broker", "far:40ms", 1, 3, 100 * ms, 120 * ms},
		{"from the far broker", "far:40ms", 3, 2, 100 * ms, 120 * ms},
		{"between the near brokers", "far:40ms", 2, 1, 100 * ms, 100 * ms},
		{"before a stall", "10ms+stall", 1, 3, 1794 * ms, 1799 * ms},
		{"into a stall", "10ms+stall", 1, 3, 1796 * ms, 2000 * ms},
		{"after a stall", "10ms+stall", 1, 3, 2000 * ms, 2005 * ms},
		{"in the next stall", "10ms+stall", 3, 1, 3900 * ms, 4000 * ms},
		{"beside a stall", "10ms+stall", 1, 2, 1900 * ms, 1905 * ms},
		{"no stall unless asked for", "10ms", 1, 3, 1900 * ms, 1905 * ms},
	} {
		t.Run(c.name, func(t *testing.T) {
			equal(t, mustParse(t, c.network).link(c.from, c.to).arrival(c.sent), c.want)
		})
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	return listener
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	return conn
}

// throughProxy returns both ends of a connection from broker 2 to broker 1.
func throughProxy(t *testing.T, n network) (p *proxy, caller, callee net.Conn) {
	t.Helper()
	listener := listen(t)
	p, err := startProxy(n, []string{listener.Addr().String()}, func(net.Conn) (int, error) { return 2, nil })
	check(t, err)
	t.Cleanup(p.close)

	caller = dial(t, p.addr(1))
	callee, err = listener.Accept()
	check(t, err)
	t.Cleanup(func() { callee.Close() })
	check(t, callee.SetDeadline(time.Now().Add(time.Minute)))
	return p, caller, callee
}

func TestProxyDelaysBothDirections(t *testing.T) {
	p, caller, callee := throughProxy(t, mustParse(t, "100ms"))

	for _, way := range []struct{ from, to net.Conn }{{caller, callee}, {callee, caller}} {
		sent := time.Now()
		_, err := way.from.Write([]byte("ping"))
		check(t, err)
		_, err = io.ReadFull(way.to, make([]byte, len("ping")))
		check(t, err)

		if took := time.Since(sent); took < 50*time.Millisecond {
			t.Errorf("arrived after %v, before half of the round trip", took)
		}
	}
	equal(t, p.trafficSince(traffic{}).carried, [brokers]int64{8, 8, 0})
}

func TestProxyHoldsMoreThanTheSocketsDo(t *testing.T) {
	_, caller, callee := throughProxy(t, mustParse(t, "10ms"))
	sent := make([]byte, 48<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent) // never fails

	// Nothing reads yet, so this returns only if the proxy takes it all.
	_, err := caller.Write(sent)
	check(t, err)
	check(t, caller.Close())

	received := make([]byte, len(sent))
	_, err = io.ReadFull(callee, received)
	check(t, err)
	if !bytes.Equal(received, sent) {
		t.Error("the bytes have changed on their way")
	}

	_, err = callee.Read(received)
	equal(t, err, io.EOF)
}

func TestClosedProxyLeavesNoConnection(t *testing.T) {
	p, caller, callee := throughProxy(t, mustParse(t, "10ms"))
	p.close()

	for _, conn := range []net.Conn{caller, callee} {
		_, err := conn.Read(make([]byte, 1))
		equal(t, err, io.EOF)
	}
}

func TestClientOnTheProxyFailsTheStep(t *testing.T) {
	targets := []string{listen(t).Addr().String()}
	p, err := startProxy(mustParse(t, "10ms"), targets, func(net.Conn) (int, error) { return 0, errNotABroker })
	check(t, err)
	defer p.close()

	run := p.verified(func(context.Context, step) (figures, error) {
		_, err := io.ReadAll(dial(t, p.addr(1)))
		return figures{}, err
	})
	_, err = run(t.Context(), step{Mode: consume})
	contains(t, fmt.Sprint(err), "not a broker")
}

func TestStepMustShowTheDelay(t *testing.T) {
	const produced = 1000
	for _, c := range []struct {
		name, network string
		ackMs         float64
		carried       [brokers]int64
		want          string
	}{
		{"compressed and delayed", "10ms", 11, [brokers]int64{500, 250, 250}, "<nil>"},
		{"acknowledged too soon", "10ms", 9, [brokers]int64{500, 250, 250}, "the delay does not apply"},
		{"a near follower may confirm", "far:10ms", 1, [brokers]int64{500, 250, 250}, "<nil>"},
		{"one follower goes around", "10ms", 11, [brokers]int64{270, 250, 20}, "the links of broker 3 carried 20"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := &proxy{network: mustParse(t, c.network)}
			for i := range p.carried {
				p.carried[i].Store(produced) // by an earlier step
			}

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			run := p.verified(func(context.Context, step) (figures, error) {
				for i, n := range c.carried {
					p.carried[i].Add(n)
				}
				cancel() // no follower will catch up later
				return figures{"ack_p50_ms": c.ackMs}, nil
			})

			_, err := run(ctx, step{Mode: produce, Records: 1, Size: produced})
			contains(t, fmt.Sprint(err), c.want)
		})
	}
}

func TestCatchUpOfTheFarBrokerCountsForItsStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const catchUp = 2 * time.Second
		p := &proxy{network: mustParse(t, "far:40ms")}
		began := time.Now()

		go func() {
			for time.Since(began) < catchUp {
				<-time.After(stallLength)
				p.carried[farBroker-1].Add(1 << 20)
			}
		}()

		// The brokers use a core all the time.
		used, err := p.awaitQuiet(t.Context(), func() float64 { return time.Since(began).Seconds() })
		check(t, err)

		if most := catchUp + p.network.roundTrip + quietTime; used < catchUp.Seconds() || used > most.Seconds() {
			t.Errorf("%g CPU seconds count, want those of %v to %v", used, catchUp, most)
		}
	})
}
