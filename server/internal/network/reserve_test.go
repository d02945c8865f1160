//go:build linux || darwin

package network

import (
	"errors"
	"net"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestReserve: each kind of address is taken, refuses, and then accepts.
func TestReserve(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "localhost:0", ":0", "0.0.0.0:0", "[::]:0", "[::1]:0"} {
		usual, err := net.Listen("tcp", address)
		if err != nil {
			t.Logf("%s: not on this machine: %v", address, err)
			continue
		}
		want := usual.Addr().(*net.TCPAddr).IP
		usual.Close()
		l, err := Reserve("tcp", address)
		if err != nil {
			t.Errorf("%s: %v", address, err)
			continue
		}
		if got := l.Addr().(*net.TCPAddr).IP; !got.Equal(want) {
			t.Errorf("%s: listens on %s, net.Listen on %s", address, got, want)
		}
		dial := strings.NewReplacer("[::]", "127.0.0.1", "0.0.0.0", "127.0.0.1").Replace(l.Addr().String())
		expectNoConnection(t, dial)
		if _, err := Reserve("tcp", l.Addr().String()); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%s: reserved twice: %v", address, err)
		}
		if err := l.(opener).Open(); err != nil {
			t.Errorf("%s: %v", address, err)
		}
		if _, err := Reserve("tcp", l.Addr().String()); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%s: taken twice: %v", address, err)
		}
		c, err := net.Dial("tcp", dial)
		if err != nil {
			t.Errorf("%s: %v", address, err)
			continue
		}
		if accepted, err := l.Accept(); err != nil || accepted.RemoteAddr().String() != c.LocalAddr().String() {
			t.Errorf("%s: accepted %v, %v", address, accepted, err)
		}
		c.Close()
		if err := l.Close(); err != nil {
			t.Errorf("%s: %v", address, err)
		}
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("%s: accepts after its end: %v", address, err)
		}
	}
}

// TestReserveAfterRestart: what is left of the connections of an earlier broker neither keeps
// the next one from its address nor lets two have it.
func TestReserveAfterRestart(t *testing.T) {
	address := "127.0.0.1:0"
	for range 3 {
		l, err := Reserve("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		address = l.Addr().String()
		if _, err := Reserve("tcp", address); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("reserved twice: %v", err)
		}
		if err := l.(opener).Open(); err != nil {
			t.Fatal(err)
		}
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		// The end that closes first keeps the connection for a while (TIME_WAIT).
		if err := errors.Join(accepted.Close(), c.Close(), l.Close()); err != nil {
			t.Error(err)
		}
	}
}

// TestOneAddressNeverBecomesAll: also on a machine without IPv6.
func TestOneAddressNeverBecomesAll(t *testing.T) {
	for _, err := range []error{syscall.EAFNOSUPPORT, syscall.EADDRNOTAVAIL} {
		if ipv4WillDo(&syscall.SockaddrInet6{Addr: [16]byte(net.IPv6loopback)}, err) {
			t.Errorf("%v: [::1] becomes 0.0.0.0", err)
		}
		if !ipv4WillDo(&syscall.SockaddrInet6{}, err) {
			t.Errorf("%v: [::] does not become 0.0.0.0", err)
		}
	}
}

// expectNoConnection fails unless a reserved address keeps a client out.
func expectNoConnection(t *testing.T, address string) {
	t.Helper()
	if runtime.GOOS == "darwin" {
		// macOS does not refuse for a socket that is only bound. It sends no answer at all.
		if _, err := net.DialTimeout("tcp", address, 200*time.Millisecond); err == nil {
			t.Errorf("%s let a client in", address)
		}
		return
	}

	if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("%s did not refuse a client: %v", address, err)
	}
}
