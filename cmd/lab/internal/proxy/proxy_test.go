package proxy

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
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
	c, err := net.Dial("tcp", p.listener.Addr().String())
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

// TestProxyResets: a target that refuses connections looks dead through the proxy too.
func TestProxyResets(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dead := l.Addr().String()
	l.Close()
	p, err := New("127.0.0.1:0", dead)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	c, err := net.Dial("tcp", p.listener.Addr().String())
	if err != nil {
		return // the reset came before Dial returned
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); err == nil || strings.Contains(err.Error(), "timeout") {
		t.Errorf("the connection stays: %v", err)
	}
}
