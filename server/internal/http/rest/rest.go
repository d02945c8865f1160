// Package rest serves the HTTP API under /api/v1/ (docs/http-api.md). Every route is a row of one
// table, passes the same guard, and reaches records only through package gateway.
package rest

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/internal/http/web"
)

// Prefix is the path below which the API is served.
const Prefix = "/api/v1/"

// call is a request to the API.
type call struct {
	*web.Call
	query     url.Values
	noOutcome bool // of its route
}

// New returns the API.
func New(server *web.Server) http.Handler {
	mux, methods := http.NewServeMux(), map[string][]string{}
	handle := func(pattern string, noOutcome bool, serve func(*call) error) {
		mux.Handle(pattern, server.Handler(web.Program, func(c *web.Call) error { return serve(&call{Call: c, noOutcome: noOutcome}) },
			func(c *web.Call, p *web.Problem) { (&call{Call: c, noOutcome: noOutcome}).fail(p, nil) }))
	}
	for _, row := range routes() {
		methods[row.path] = append(methods[row.path], row.method)
		handle(row.method+" "+Prefix+row.path, row.noOutcome, row.serve)
	}
	for path, allowed := range methods {
		handle(Prefix+path, false, func(c *call) error {
			c.W.Header().Set("Allow", strings.Join(allowed, ", "))
			return web.Errorf(http.StatusMethodNotAllowed, "this route takes %s", strings.Join(allowed, " and "))
		})
	}
	handle(Prefix, false, func(c *call) error {
		return web.Errorf(http.StatusNotFound, "there is no route %.100q", c.R.URL.Path).
			WithHint("records are at " + Prefix + "topics/NAME/records; " + Prefix + "openapi.json lists all routes")
	})
	return mux
}

// follows reports whether the client asks for server-sent events.
func (c *call) follows() bool {
	return c.R.Method == http.MethodGet && strings.Contains(c.R.Header.Get("Accept"), eventStream)
}

// fail responds with a problem, and with the result of each record if some were sent.
func (c *call) fail(p *web.Problem, results *batchResult) {
	if (c.R.Method == http.MethodPost || c.R.Method == http.MethodDelete) && !c.noOutcome {
		p.Outcome = cmp.Or(p.Outcome, web.NotWritten)
	}
	if p.Status == http.StatusNotFound && p.Code == kerr.UnknownTopicOrPartition.Message {
		p.Hint = "the API creates no topic; see: millrace topic create --help"
	}
	if c.AdviseRetry(p) && c.follows() && c.R.Header.Get("Last-Event-ID") != "" {
		c.W.Header().Set("Content-Type", eventStream) // a browser reconnects again only after a 200
		c.failStream(p)
		return
	}
	c.Respond(p.Status, struct {
		Error *web.Problem `json:"error"`
		*batchResult
	}{p, results})
}
