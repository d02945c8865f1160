package httpapi

import (
	"net"
	"net/http"
	"slices"
	"sync"
)

// limitConnections returns an http.Server.ConnState that keeps at most limit connections. It closes
// the least recently used one instead of the new one, because a probe that is rejected gets the
// broker restarted.
func limitConnections(limit int) func(net.Conn, http.ConnState) {
	var mu sync.Mutex
	var open []net.Conn // in LRU order; guarded by mu
	return func(c net.Conn, state http.ConnState) {
		mu.Lock()
		defer mu.Unlock()
		if i := slices.Index(open, c); i >= 0 {
			open = slices.Delete(open, i, i+1)
		} else if state != http.StateNew {
			return // it was evicted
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

// detachKey is the key of a function in a connection's context that stops counting it.
type detachKey struct{}

// Detach takes a request's connection out of the limit, under which a stream would be the first to be
// closed. The connection ends with the response. The caller must have a limit of its own.
func Detach(w http.ResponseWriter, r *http.Request) {
	if detach, ok := r.Context().Value(detachKey{}).(func()); ok {
		w.Header().Set("Connection", "close")
		detach()
	}
}
