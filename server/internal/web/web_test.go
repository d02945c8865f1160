package web

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/server/internal/configs"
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

func TestSmallBodiesPassWithoutMemory(t *testing.T) {
	for size, passes := range map[int]bool{20_000: true, 100_000: false} {
		c := &Call{Server: New(Config{}), R: httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(make([]byte, size)))}
		if body, err := c.Body(); passes != (len(body) == size) || !passes && ProblemOf(err).Status != http.StatusServiceUnavailable {
			t.Errorf("of %d bytes it read %d: %v", size, len(body), err)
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
