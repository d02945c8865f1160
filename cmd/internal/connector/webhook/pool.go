package webhook

import (
	"net/http"
	"sync"
	"time"
)

const (
	// maxPoolAge lets requests follow a change of DNS or of a load balancer's servers.
	maxPoolAge = time.Minute
	// After poolFailures in a row, the connections may lead to a server that is being retired.
	poolFailures = 3
	// minPoolAge keeps failures from costing a handshake each.
	minPoolAge = time.Second
)

// pool has the connections that are used again, and replaces them all when they are old or keep failing.
type pool struct {
	mu        sync.Mutex
	transport *http.Transport
	began     time.Time
	failures  int // in a row
}

// take returns the transport for a request.
func (p *pool) take(now time.Time) *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()

	age := now.Sub(p.began)
	keepsFailing := p.failures >= poolFailures && age >= minPoolAge
	if keepsFailing || age >= maxPoolAge {
		// This also closes those in use, once their requests have ended.
		p.transport.CloseIdleConnections()
		p.transport = p.transport.Clone()
		p.began = now
		p.failures = 0
	}
	return p.transport
}

// note takes the result of a request.
func (p *pool) note(r result) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.failures++
	if r == delivered {
		p.failures = 0
	}
}
