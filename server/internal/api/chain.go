package api

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/internal/auth/quota"
	"github.com/millrace/millrace/server/internal/network"
)

// link is one step of the chain that wraps every handler.
type link interface {
	// admit decides about a request before its handler starts. It runs on the connection's reader, so
	// it sees the requests in order, and a rejected Produce writes nothing. An error rejects the
	// request and closes the connection.
	admit(*request) error
	// done sees the outcome of a request before the response is written, even if a link has rejected
	// it. It runs on the connection's writer. The response is nil after an error, and for acks=0.
	done(*request, *network.Response, error)
}

// chain is the links in the order in which they see a request.
type chain []link

// newChain returns the broker's chain. Produce and Fetch pass through it, so a link must not
// allocate or lock for a request that it admits.
func newChain(m Meter) chain { return chain{authenticate{}, throttle{}, authorize{}, meter{m}} }

// admit returns the first rejection. The links after the one that rejects are not asked.
func (c chain) admit(r *request) error {
	for _, l := range c {
		if err := l.admit(r); err != nil {
			return err
		}
	}
	return nil
}

func (c chain) done(r *request, response *network.Response, err error) {
	for _, l := range c {
		l.done(r, response, err)
	}
}

// authenticate allows only the preAuth APIs on a connection without a principal. The connection
// passes on no others before the login, so this is a second guard.
type authenticate struct{}

func (authenticate) admit(r *request) error {
	if r.client.Principal == "" && !r.row.preAuth {
		return fmt.Errorf("the client sent %s before it authenticated", r.row.name)
	}
	return nil
}

func (authenticate) done(*request, *network.Response, error) {}

// authorize denies an API whose row has no access rule. The rule itself is applied when the request's
// turn has come (see encoded), so that it sees the ACLs and topics that earlier requests have changed.
type authorize struct{}

func (authorize) admit(r *request) error {
	if r.row.access == nil {
		return fmt.Errorf("%s is denied: its row in the API table has no access rule", r.row.name)
	}
	return nil
}

func (authorize) done(*request, *network.Response, error) {}

// throttle begins to count a request against its client's quotas. It rejects nothing: a client that
// is over a quota gets its response, and then its connection is not read for a time. Produce is
// charged here, on the reader, so that no further request is read ahead.
type throttle struct{}

func (throttle) admit(r *request) error {
	if r.client.Principal == "" || r.Key == int16(kmsg.SASLHandshake) || r.Key == int16(kmsg.SASLAuthenticate) {
		return nil // a login has limits of its own
	}
	user, _ := principals.Name(r.client.Principal)
	r.usage = r.client.quotas.Begin(user, r.ClientID)
	if r.Key == int16(kmsg.Produce) {
		r.usage.Charge(quota.ProducedBytes, float64(r.Size))
	}
	return nil
}

func (throttle) done(*request, *network.Response, error) {}

// meter counts every request by its first error code, and measures its duration.
type meter struct{ Meter }

func (meter) admit(*request) error { return nil }

func (m meter) done(r *request, response *network.Response, err error) {
	var code int16 // also for acks=0, which has no response
	if response != nil {
		code = response.ErrorCode
	}
	m.Responded(r.Key, code, time.Since(r.Received), err != nil)
}
