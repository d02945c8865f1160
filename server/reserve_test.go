package server

import (
	"errors"
	"net"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// A broker that waits for its cluster keeps its address, and refuses connections so that clients
// try another broker.
func TestWaitingBrokerRefusesClients(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	config := testConfig(t)
	config.Join = []string{silent.Addr().String()}
	b, err := Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	expectNoConnection(t, b.KafkaAddr())
	if err := b.Close(); err != nil {
		t.Errorf("close: %v", err)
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
