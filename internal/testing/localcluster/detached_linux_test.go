package localcluster

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestDetachedNodeRunsAsSoonAsItIsStarted(t *testing.T) {
	// This stand-in for a broker keeps its arguments until it is killed.
	binary := filepath.Join(t.TempDir(), "broker")
	if err := os.WriteFile(binary, []byte("#!/bin/sh\nkill -STOP $$\n"), 0o755); err != nil {
		t.Fatal(err)
	}

	// The moment without a command line is short, so only some starts meet it.
	for start := range 300 {
		c, err := New(Config{Binary: binary, Dir: t.TempDir(), Ports: []Ports{{Kafka: 1, RPC: 2, HTTP: 3}}, Detached: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := c.StartNode(1); err != nil {
			t.Fatal(err)
		}

		pid := c.Pid(1)
		if pid == 0 {
			t.Fatalf("after start %d, the node counts as ended", start)
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
}
