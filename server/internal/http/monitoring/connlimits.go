package monitoring

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/httpguard"
)

// turnTimeout is how long requests wait for a turn while none of them gets one.
const turnTimeout = time.Second

// turnLimit keeps an eighth of the connections from Config.Routes, because a probe that gets no
// response has the broker restarted.
type turnLimit struct {
	server *httpguard.Server
	turns  chan struct{} // a semaphore for the requests of Config.Routes

	mu       sync.Mutex // guards the rest
	lastTurn time.Time
}

func newTurnLimit(server *httpguard.Server, connections int) *turnLimit {
	return &turnLimit{server: server, turns: make(chan struct{}, connections-connections/8)}
}

// inTurn bounds the requests that next handles at a time.
func (l *turnLimit) inTurn(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !l.awaitTurn() {
			rejectAsBusy(w, r)
			return
		}
		endTurn := sync.OnceFunc(func() { <-l.turns })
		defer endTurn()
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), detachKey{}, func() {
			l.server.Release(r)
			endTurn()
		})))
	}
}

func (l *turnLimit) awaitTurn() bool {
	for wait := time.Millisecond; wait > 0 || len(l.turns) < cap(l.turns); {
		select {
		case l.turns <- struct{}{}:
			l.mu.Lock()
			l.lastTurn = time.Now()
			l.mu.Unlock()
			return true
		case <-time.After(wait):
			l.mu.Lock()
			wait = turnTimeout - time.Since(l.lastTurn)
			l.mu.Unlock()
		}
	}
	return false
}

// rejectAsBusy responds in the forms of both the HTTP API and the REST Proxy. It first takes the body,
// since many clients read no response before they have sent that.
func rejectAsBusy(w http.ResponseWriter, r *http.Request) {
	const status, message = http.StatusServiceUnavailable, "this broker is busy with other HTTP requests"
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(turnTimeout))
	_, _ = io.Copy(io.Discard, r.Body)
	w.Header().Set("Connection", "close")
	w.Header().Set("Retry-After", "1")
	writeJSON(w, status, map[string]any{"error_code": status, "message": message, "error": map[string]string{
		"code": "SERVICE_UNAVAILABLE", "message": message, "hint": "try again, or use another broker", "outcome": "not_written"}})
}

// detachKey is the key of a function in a request's context that stops counting it.
type detachKey struct{}

// Detach takes a request and its connection out of the limit, in which a stream would keep others
// waiting. The connection ends with the response. The caller must have a limit of its own.
func Detach(w http.ResponseWriter, r *http.Request) {
	if detach, ok := r.Context().Value(detachKey{}).(func()); ok {
		w.Header().Set("Connection", "close")
		detach()
	}
}
