package rest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/configs"
	"github.com/millrace/millrace/server/internal/gateway"
	"github.com/millrace/millrace/server/internal/referencetest"
)

func TestReferenceOpenAPI(t *testing.T) {
	text, err := json.MarshalIndent(openAPI(), "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	for _, ref := range regexp.MustCompile(`schemas/(\w+)`).FindAllSubmatch(text, -1) {
		if !bytes.Contains(schemas, fmt.Appendf(nil, "\n  %q:", ref[1])) {
			t.Errorf("there is no schema %s", ref[1])
		}
	}
	var file referencetest.Page
	file.Line("%s", text)
	file.Check(t, "../../../docs/reference/openapi.json")
}

// S15: an address that was bound for Prometheus opens nothing.
func TestGuard(t *testing.T) {
	type keys = configs.HTTPAPI
	proxies := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")} // httptest's client
	for i, row := range []struct {
		guard              Guard
		host, header, want string
	}{
		{Guard{}, "broker", "", "403 the HTTP API is closed"},
		{Guard{Loopback: true, HTTPAPI: keys{Mode: "off"}}, "broker", "", "403 the HTTP API is off"},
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
		r := httptest.NewRequest(http.MethodPost, "http://"+row.host+Prefix, nil)
		if name, value, ok := strings.Cut(row.header, ": "); ok {
			r.Header.Set(name, value)
		}
		var got string
		if c, err := row.guard.admit(httptest.NewRecorder(), r); err != nil {
			got = fmt.Sprint(problemOf(err).status, err)
		} else {
			got = c.subject.Principal + " " + c.subject.Host.String()
		}
		if !strings.HasPrefix(got, row.want) {
			t.Errorf("row %d: got %q, want %q", i, got, row.want)
		}
	}
}

// A status below 500 promises that nothing was written.
func TestOutcomeOfSeveralRecords(t *testing.T) {
	a, b := new(kgo.Record), new(kgo.Record)
	rejected, lost := &gateway.Error{Code: kerr.InvalidTimestamp}, &gateway.Error{Code: kerr.RequestTimedOut, Unknown: true}
	for want, failures := range map[string]map[*kgo.Record]*gateway.Error{
		"400  0 not_written":        {a: rejected, b: rejected},
		"502 partial 1 not_written": {b: rejected},
		"504 unknown 0 unknown":     {a: rejected, b: lost},
		"504 unknown 1 ":            {a: lost},
	} {
		all, p := summarize([]*kgo.Record{a, b}, failures)
		if got := fmt.Sprintf("%d %s %d %s", p.status, p.Outcome, all.Written, all.Results[1].Outcome); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSmallBodiesPassWithoutMemory(t *testing.T) {
	for size, passes := range map[int]bool{20_000: true, 100_000: false} {
		c := &call{api: New(Config{}), r: httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(make([]byte, size)))}
		if body, err := c.body(); passes != (len(body) == size) || !passes && problemOf(err).status != http.StatusServiceUnavailable {
			t.Errorf("of %d bytes it read %d: %v", size, len(body), err)
		}
	}
}
