package monitoring

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// backlog is a listener for virtual time.
type backlog chan net.Conn

func (b backlog) Accept() (net.Conn, error) {
	if c, open := <-b; open {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (b backlog) Close() error   { close(b); return nil }
func (b backlog) Addr() net.Addr { return &net.TCPAddr{} }

func (b backlog) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	b <- server
	return client, nil
}

func TestConnectionLimitCutsNoRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := New(t.Context(), Config{Logger: slog.New(slog.DiscardHandler), MaxConnections: 8, Routes: map[string]http.Handler{
			"/busy/{time}": http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				d, _ := time.ParseDuration(r.PathValue("time"))
				<-time.After(d)
			})}})
		socket := make(backlog, 100)
		go s.Serve(socket)
		defer s.Close()
		want := func(method, path string, times, status int) {
			client := http.Client{Transport: &http.Transport{DialContext: socket.dial}}
			for range times {
				request, _ := http.NewRequest(method, "http://broker"+path, strings.NewReader(""))
				response, err := client.Do(request)
				if err != nil || response.StatusCode != status {
					t.Errorf("%s: %v, %v", path, response, err)
					return
				}
				response.Body.Close()
			}
		}
		var clients sync.WaitGroup
		for range 30 {
			clients.Go(func() { want("POST", "/busy/300ms", 5, 200) })
		}
		clients.Wait()

		// Neither slow requests nor silent connections keep a probe out.
		<-time.After(10 * time.Second)
		for range 7 {
			clients.Go(func() { want("POST", "/busy/1m", 1, 200) })
		}
		synctest.Wait()
		began := time.Now()
		want("POST", "/busy/0s", 3, 503)
		_, _ = socket.dial(t.Context(), "", "")
		if want("GET", "/livez", 1, 200); time.Since(began) > 4*time.Second {
			t.Errorf("the probe got its response after %v", time.Since(began))
		}
		clients.Wait()
	})
}
