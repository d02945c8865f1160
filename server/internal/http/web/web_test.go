package web

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/configs"
)

// S15: an address that was bound for Prometheus opens nothing.
func TestGuard(t *testing.T) {
	type keys = configs.HTTPAPI
	proxies := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")} // httptest's client
	for i, row := range []struct {
		guard              Guard
		host, header, want string
	}{
		{Guard{}, "broker", "", "403 the console and the HTTP API are closed"},
		{Guard{Loopback: true, HTTPAPI: keys{Mode: "off"}}, "broker", "", "403 the console and the HTTP API are off"},
		{Guard{HTTPAPI: keys{Mode: "open"}}, "[::1]:9644", "X-Forwarded-For: 10.0.0.1", "User:ANONYMOUS 192.0.2.1"},
		{Guard{HTTPAPI: keys{Mode: "open", Proxies: proxies}}, "broker", "X-Forwarded-For: 127.0.0.1, 10.0.0.1, 192.0.2.9", "User:ANONYMOUS 10.0.0.1"},
		{Guard{Loopback: true}, "Own.example:9644", "", "User:"},
		{Guard{Loopback: true, HTTPAPI: keys{Hosts: []string{"other.example"}}}, "other.example", "", "User:"},
		{Guard{Loopback: true}, "other.example", "Authorization: Basic eDp5", "421"},
		{Guard{Loopback: true}, "broker", "Sec-Fetch-Site: same-site", "403 a web page"},
		{Guard{Loopback: true, HTTPAPI: keys{Origins: []string{"https://app.example"}}}, "broker", "Origin: https://app.example", "User:"},
		{Guard{HasLogin: true, TLS: true}, "broker", "Authorization: Basic eDp5", "403 this cluster's clients need certificates"},
		{Guard{HasLogin: true, Passwords: true}, "broker", "Authorization: Basic eDp5", "403 a login over plain HTTP"},
		{Guard{HasLogin: true, Passwords: true, HTTPAPI: keys{Proxies: proxies}}, "broker", "", "401"},
		{Guard{HasLogin: true, Passwords: true, TLS: true, Loopback: true}, "broker", "", "401"},
	} {
		row.guard.Serving, row.guard.Advertised = func() bool { return true }, func() []string { return []string{"own.example"} }
		r := httptest.NewRequest(http.MethodPost, "http://"+row.host, nil)
		if name, value, ok := strings.Cut(row.header, ": "); ok {
			r.Header.Set(name, value)
		}
		var got string
		c := &Call{W: httptest.NewRecorder(), R: r}
		if _, err := row.guard.admit(c, Program); err != nil {
			got = fmt.Sprint(ProblemOf(err).Status, err)
		} else {
			got = c.Subject.Principal + " " + c.Subject.Host.String()
		}
		if !strings.HasPrefix(got, row.want) {
			t.Errorf("row %d: got %q, want %q", i, got, row.want)
		}
	}
}

func TestBodiesWaitForMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{BodyMemory: 200_000})
		var requests sync.WaitGroup
		post := func(size int, stalls bool, hold time.Duration, want string) {
			client, conn := net.Pipe()
			if !stalls {
				client.Close()
			}
			c := &Call{Server: s, W: pipedResponse{httptest.NewRecorder(), conn},
				R: httptest.NewRequest(http.MethodPost, "/", io.MultiReader(bytes.NewReader(make([]byte, size)), conn))}
			requests.Go(func() {
				defer s.memory.release(&c.claim)
				began := time.Now()
				body, err := c.Body()
				if got := fmt.Sprint(time.Since(began), len(body), err); !strings.HasPrefix(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
				<-time.After(hold)
			})
			<-time.After(100 * time.Millisecond)
		}
		post(300_000, true, 0, "2s 0 the body arrives too slowly")
		post(900_000, false, time.Minute, "1.9s 900000")
		<-time.After(paceTime)
		post(400_000, false, 0, "20s 0 other requests")
		post(10_000, false, 0, "0s 10000")
		if requests.Wait(); s.memory.free != s.BodyMemory {
			t.Errorf("%d bytes are free", s.memory.free)
		}
	})
}

func TestHeadersAreCountedBeforeTheyAreDecoded(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`{"headers":[{}` + strings.Repeat(`,{}`, 600_000) + `]}`, ` {"\u0048eaders":{"":1` + strings.Repeat(`,"":1`, 600_000) + `}}`} {
		c := &Call{Server: New(Config{}), R: httptest.NewRequest(http.MethodPost, "/", nil)}
		parsed, err := Parse(c, func([]byte) (bool, error) { return true, nil }, []byte(text))
		if parsed || ProblemOf(err).Status != http.StatusRequestEntityTooLarge {
			t.Errorf("%.30s: %v", text, err)
		}
	}
}

// pipedResponse writes to a connection, as a server's response does.
type pipedResponse struct {
	http.ResponseWriter
	net.Conn
}

func (p pipedResponse) Write(b []byte) (int, error) { return p.Conn.Write(b) }

func TestStalledReaderIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, _ := net.Pipe()
		began := time.Now()
		if _, err := (&Call{W: pipedResponse{Conn: conn}}).Write([]byte("record")); err == nil || time.Since(began) != stallTimeout {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
