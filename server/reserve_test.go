package server

import (
	"errors"
	"net"
	"syscall"
	"testing"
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
	if c, err := net.Dial("tcp", b.KafkaAddr()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a client was let in: %v, %v", c, err)
	}
	if err := b.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}
