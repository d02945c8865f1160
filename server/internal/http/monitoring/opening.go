package monitoring

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/httpguard"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// openingDelay is how long requests wait for a broker that opens, which is usually done by then.
	openingDelay = time.Second
	// openingTimeout bounds a request meanwhile.
	openingTimeout = 5 * time.Second
)

// ServeOpening answers on a socket while a broker takes long to open its data directory, so that no
// liveness probe kills it. Of config it uses TLS and Logger. After stop, the socket is free for a Server.
func ServeOpening(socket net.Listener, config Config) (stop func()) {
	tcp, ok := socket.(*net.TCPListener)
	if !ok {
		return func() {}
	}

	var listener net.Listener = borrowedListener{tcp}
	if config.TLS != nil {
		listener = newTLSListener(listener, &config)
	}
	server := &http.Server{Handler: http.HandlerFunc(answerOpening), ReadTimeout: openingTimeout, MaxHeaderBytes: httpguard.MaxHeaderBytes}
	server.SetKeepAlivesEnabled(false)

	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() {
		if timeutil.Sleep(ctx, openingDelay) {
			_ = server.Serve(listener) // A fault of the socket shows when the Server uses it.
		}
	})

	return func() {
		cancel()
		_ = server.Close()
		serving.Wait()
		_ = tcp.SetDeadline(time.Time{})
	}
}

func answerOpening(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/livez" {
		writeText(w, http.StatusOK, "ok\n")
		return
	}
	writeText(w, http.StatusServiceUnavailable, "the broker has not opened its data folder yet: see its log\n")
}

// borrowedListener ends its Accept when it is closed, but leaves the socket open.
type borrowedListener struct{ *net.TCPListener }

func (l borrowedListener) Close() error { return l.SetDeadline(time.Now()) }
