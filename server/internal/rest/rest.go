// Package rest serves the HTTP API under /api/v1/ (docs/http-api.md). Every route is a row of one
// table, passes the same guard, and reaches records only through package gateway.
package rest

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/server/internal/gateway"
)

const (
	// Prefix is the path below which the API is served.
	Prefix = "/api/v1/"
	// stallTimeout is how long a client may take to send its body, or to read a part of a response.
	stallTimeout = 30 * time.Second
	// streamsOfCaller bounds the streams and long polls of one caller.
	streamsOfCaller = 16
)

// Config is what the API needs.
type Config struct {
	Guard   Guard
	Gateway *gateway.Gateway
	// BodyMemory bounds the bodies of all requests, with the records that are decoded from them.
	BodyMemory int64
	// MaxStreams bounds the streams and long polls.
	MaxStreams int
	// Detach takes a request's connection out of the server's own limit, until its response ends.
	Detach func(http.ResponseWriter, *http.Request)
	// Stopping ends the streams, whose clients then resume at another broker.
	Stopping context.Context
}

// API is an http.Handler.
type API struct {
	config  Config
	mux     *http.ServeMux
	memory  *semaphore.Weighted
	parsing sync.Mutex // see parse

	mu         sync.Mutex     // guards the rest
	streams    map[string]int // by caller
	allStreams int
}

// call is a request that has passed the guard.
type call struct {
	*caller
	api        *API
	w          http.ResponseWriter
	r          *http.Request
	query      url.Values
	used, held int64 // see reserve
}

// New returns the API.
func New(config Config) *API {
	a := &API{config: config, mux: http.NewServeMux(), memory: semaphore.NewWeighted(config.BodyMemory), streams: map[string]int{}}
	methods := map[string][]string{}
	for _, row := range routes() {
		methods[row.path] = append(methods[row.path], row.method)
		a.mux.Handle(row.method+" "+Prefix+row.path, a.guarded(row.serve))
	}
	for path, allowed := range methods {
		a.mux.Handle(Prefix+path, a.guarded(func(c *call) error {
			c.w.Header().Set("Allow", strings.Join(allowed, ", "))
			return problemf(http.StatusMethodNotAllowed, "this route takes %s", strings.Join(allowed, " and "))
		}))
	}
	a.mux.Handle(Prefix, a.guarded(func(c *call) error {
		return problemf(http.StatusNotFound, "there is no route %.100q", c.r.URL.Path).
			hint("records are at " + Prefix + "topics/NAME/records; " + Prefix + "openapi.json lists all routes")
	}))
	return a
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) { a.mux.ServeHTTP(w, r) }

func (a *API) guarded(serve func(*call) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 { // without a body, the deadline would end the request's context
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(stallTimeout))
		}
		c := &call{api: a, w: w, r: r}
		defer func() { a.memory.Release(c.held) }()
		var err error
		if c.caller, err = a.config.Guard.admit(w, r); c.caller != nil {
			err = serve(c)
		}
		if err != nil {
			c.fail(problemOf(err), nil)
		}
	}
}

// Write sends a part of the response. A client that does not take it in time loses its connection.
func (c *call) Write(p []byte) (int, error) {
	_ = http.NewResponseController(c.w).SetWriteDeadline(time.Now().Add(stallTimeout)) // if the client is gone, the write fails too
	return c.w.Write(p)
}

func (c *call) respond(status int, body any) {
	c.w.Header().Set("Content-Type", "application/json")
	c.w.WriteHeader(status)
	encoder := json.NewEncoder(c)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(body) // fails only if the client is gone
}

// open returns the topic that the path names.
func (c *call) open(operation kmsg.ACLOperation) (*gateway.Topic, error) {
	const maxName = 249
	name := c.r.PathValue("topic")
	if len(name) > maxName {
		return nil, invalid("the name of a topic has %d characters at most", maxName)
	}
	return c.api.config.Gateway.Open(c.r.Context(), c.subject, operation, name)
}

// beginStream counts a response that stays open. Callers without a login are told apart by address.
func (c *call) beginStream() (end func(), err error) {
	a, key := c.api, c.subject.Principal
	if c.identity == nil {
		key = c.subject.Host.String()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.streams[key] >= streamsOfCaller:
		return nil, problemf(http.StatusTooManyRequests, "%s has %d streams or long polls on this broker, which is the limit", key, streamsOfCaller)
	case a.allStreams >= a.config.MaxStreams:
		return nil, problemf(http.StatusServiceUnavailable, "this broker has %d streams or long polls, which is its limit", a.allStreams).hint("use another broker")
	}
	a.streams[key]++
	a.allStreams++
	a.config.Detach(c.w, c.r)
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.allStreams--
		if a.streams[key]--; a.streams[key] == 0 {
			delete(a.streams, key)
		}
	}, nil
}
