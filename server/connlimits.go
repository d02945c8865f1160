package server

import (
	"net"
	"net/http"
	"slices"
	"sync"
)

// limitHTTP is a http.Server.ConnState that keeps at most limit connections. The one that
// has done nothing for longest makes room: a probe that was refused would get the broker restarted.
func limitHTTP(limit int) func(net.Conn, http.ConnState) {
	var mu sync.Mutex
	var open []net.Conn // the last did something last
	return func(c net.Conn, state http.ConnState) {
		mu.Lock()
		defer mu.Unlock()
		if i := slices.Index(open, c); i >= 0 {
			open = slices.Delete(open, i, i+1)
		} else if state != http.StateNew {
			return // it has made room
		}
		if state != http.StateClosed && state != http.StateHijacked {
			open = append(open, c)
		}
		if len(open) > limit {
			open[0].Close()
			open = slices.Delete(open, 0, 1)
		}
	}
}
