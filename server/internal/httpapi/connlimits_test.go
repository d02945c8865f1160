package httpapi

import (
	"net"
	"net/http"
	"testing"
	"time"
)

func TestQuietHTTPConnectionsMakeRoom(t *testing.T) {
	changed := limitConnections(2)
	var conns [3]net.Conn
	for i := range conns {
		conns[i], _ = net.Pipe()
		changed(conns[i], http.StateNew)
		changed(conns[0], http.StateActive)
	}
	for i, c := range conns {
		if gone := c.SetDeadline(time.Time{}) != nil; gone != (i == 1) {
			t.Errorf("connection %d is closed: %v", i, gone)
		}
	}
}
