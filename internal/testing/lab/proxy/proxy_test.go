package proxy

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// echo sends every connection's bytes back, until the test ends.
func echo(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { io.Copy(c, c); c.Close() }()
		}
	}()
	t.Cleanup(func() { l.Close(); <-done })
	return l.Addr().String()
}

// through sends bytes through a proxy and returns what comes back.
func through(t *testing.T, p *Proxy, sent []byte) []byte {
	c, err := net.Dial("tcp", p.address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	go c.Write(sent)
	got := make([]byte, len(sent))
	if _, err := io.ReadFull(c, got); err != nil {
		t.Fatal(err)
	}
	return got
}

// TestProxy: bytes arrive whole and in order, late by the delay of both directions, and corrupted
// only on request.
func TestProxy(t *testing.T) {
	p, err := New("127.0.0.1:0", echo(t))
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	sent := bytes.Repeat([]byte("0123456789abcdef"), 10_000)
	if !bytes.Equal(through(t, p, sent), sent) {
		t.Error("bytes are damaged in good weather")
	}
	p.Set(Impairment{Delay: 30 * time.Millisecond, Jitter: 10 * time.Millisecond, Loss: 10})
	began := time.Now()
	if !bytes.Equal(through(t, p, sent), sent) {
		t.Error("bytes are damaged by a delay")
	}
	if took := time.Since(began); took < 40*time.Millisecond {
		t.Errorf("there and back took %s", took)
	}
	p.Set(Impairment{Flips: 1_000_000})
	if bytes.Equal(through(t, p, sent), sent) || p.Flipped() == 0 {
		t.Error("no bit was flipped")
	}
}

// awaitDial dials the proxy until that succeeds, or until it fails if wantRefusal is set.
func awaitDial(t *testing.T, p *Proxy, wantRefusal bool) net.Conn {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()

	for timeutil.Sleep(ctx, probeInterval) {
		conn, err := net.Dial("tcp", p.address)
		if err == nil {
			t.Cleanup(func() { conn.Close() })
		}
		if (err != nil) == wantRefusal {
			return conn
		}
	}
	t.Fatalf("no dial had the outcome refused=%v", wantRefusal)
	return nil
}

func TestProxyRefusesWhileItsTargetIsDown(t *testing.T) {
	ports, err := localcluster.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	defer runtime.KeepAlive(ports) // which keeps them reserved

	target := fmt.Sprint("127.0.0.1:", ports[0].RPC)
	p, err := New(fmt.Sprint("127.0.0.1:", ports[0].HTTP), target)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()

	// The target has not started yet.
	awaitDial(t, p, true)

	broker, err := net.Listen("tcp", target)
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	client := awaitDial(t, p, false)

	// The target dies, which resets the connections that it has not accepted.
	broker.Close()
	client.SetDeadline(time.Now().Add(time.Minute))
	_, err = client.Read(make([]byte, 1))
	if err == nil || os.IsTimeout(err) {
		t.Fatalf("the connection stays: %v", err)
	}

	again, err := net.Dial("tcp", p.address)
	if err == nil {
		again.Close()
		t.Error("the first dial after the target's death is not refused")
	}
}
