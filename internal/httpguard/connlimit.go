package httpguard

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

// How long a connection keeps its place although a new one waits for it.
const (
	quietGrace   = 2 * time.Second // before its first request, and for the end of a response
	idleGrace    = 5 * time.Second // between two requests
	requestGrace = 2 * time.Minute // longer than any request that is not released
)

// connLimit bounds the connections without cutting a request: further ones wait in the socket's backlog.
// So that those get a place soon, only three quarters are kept open after a response.
type connLimit struct {
	limit   int
	freed   chan struct{}
	closing context.Context
	close   context.CancelFunc

	mu   sync.Mutex             // guards the rest
	open map[net.Conn]time.Time // with the end of its grace
	kept map[net.Conn]bool      // after their responses
}

func newConnLimit(limit int) *connLimit {
	l := &connLimit{limit: limit, freed: make(chan struct{}, 1), open: map[net.Conn]time.Time{}, kept: map[net.Conn]bool{}}
	l.closing, l.close = context.WithCancel(context.Background())
	return l
}

// changed is an http.Server.ConnState. The server accepts no connection while it waits.
func (l *connLimit) changed(c net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		for !l.admit(c) && l.closing.Err() == nil {
			select {
			case <-l.freed:
			case <-time.After(quietGrace / 20):
			}
		}
	case http.StateIdle:
		l.extend(c, idleGrace)
	case http.StateClosed, http.StateHijacked:
		l.mu.Lock()
		defer l.mu.Unlock()
		l.forget(c)
	}
}

// admit gives a connection a free place, or that of the one whose grace has ended first.
func (l *connLimit) admit(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.open) >= l.limit {
		var first net.Conn
		end := time.Now()
		for other, until := range l.open {
			if until.Before(end) {
				first, end = other, until
			}
		}
		if first == nil {
			return false
		}
		first.Close()
		l.forget(first)
	}
	l.open[c] = time.Now().Add(quietGrace)
	return true
}

func (l *connLimit) forget(c net.Conn) {
	delete(l.open, c)
	delete(l.kept, c)
	select {
	case l.freed <- struct{}{}:
	default:
	}
}

// extend reports whether the connection still has its place.
func (l *connLimit) extend(c net.Conn, grace time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, open := l.open[c]
	if open {
		l.open[c] = time.Now().Add(grace)
	}
	return open
}

func (l *connLimit) keep(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.kept) < l.limit*3/4 {
		l.kept[c] = true
	}
	return l.kept[c]
}

// protect keeps the connection of a request open while next handles it.
func (l *connLimit) protect(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if c := Conn(r); c != nil {
			if !l.extend(c, requestGrace) { // it was closed as the request came, which must then change nothing
				panic(http.ErrAbortHandler)
			}
			defer l.extend(c, quietGrace)
			if !l.keep(c) {
				w.Header().Set("Connection", "close")
			}
		}
		next.ServeHTTP(w, r)
	}
}
