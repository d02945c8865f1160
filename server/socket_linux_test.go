package server

import (
	"errors"
	"io"
	"testing"

	"golang.org/x/sys/unix"
)

// The client of a broker that has stopped reads an orderly end, and cannot write even once.
func TestStopFailsTheNextWrite(t *testing.T) {
	n := newTestNode(t, 1, nil)
	c := dial(t, n.addr)
	defer c.close()
	eventually(t, "it is accepted", func() bool { return n.ln.connections() == 1 })
	n.ln.drain(drainGrace)
	eventually(t, "the reset has come", func() (reset bool) {
		onSocket(c.Conn, func(socket int) {
			_, err := unix.Getpeername(socket)
			reset = errors.Is(err, unix.ENOTCONN)
		})
		return reset
	})
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("read: %v", err)
	}
	if _, err := c.Write([]byte{0}); err == nil {
		t.Error("a write succeeds")
	}
}
