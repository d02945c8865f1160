package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/wire"
)

// listenerConfig returns the configuration of the listener whose requests n handles.
func (n *node) listenerConfig() network.Config {
	return network.Config{
		Name: "PLAINTEXT", Handler: n, Memory: n.memory, Logger: n.logger,
		MaxRequestBytes: n.settings.RequestMaxBytes, MaxInFlight: n.settings.InFlight, IdleTimeout: n.settings.Idle,
		ConnectionLimit: func(host string, total, fromHost int) (string, int) {
			return n.current().ConnectionLimit(host, total, fromHost)
		},
		CreationRate: func() int { return n.current().CreationRate },
		FileLimit:    network.FileLimit,
	}
}

// Route implements network.Handler.
func (n *node) Route(key int16) network.Route {
	row := lookup(n.apis, key)
	if row == nil {
		return network.Route{}
	}
	route := network.Route{
		API:   wire.API{Name: row.name, MinVersion: max(row.min, row.served), MaxVersion: row.max},
		Large: key == keyProduce || growsWithGroup(key), Idempotent: row.repeatable(),
	}
	switch {
	case row.begin != nil:
		route.Mode = network.Pipelined
	case row.stream != nil:
		route.Mode = network.LongPoll
	}
	return route
}

// Connect implements network.Handler.
func (n *node) Connect(s *network.Session) network.SessionHandler {
	return &client{Session: s, node: n, number: n.accepted.Add(1)}
}

// client is the handlers' state of one connection.
type client struct {
	*network.Session
	node *node
	// number counts the broker's connections in the order in which they were accepted, from 1.
	number uint64
	// software is the name that the client gave in ApiVersions. Only the connection's writer uses it.
	software string
	// produce orders the connection's Produce requests.
	produce produceOrder
}

// request is a request that has begun.
type request struct {
	*network.Request
	api    *api
	client *client
	finish func(context.Context) (kmsg.Response, error) // from api.begin
	// followed is set by a handler that knows that the response to the next request is ready.
	followed bool
}

// Begin implements network.SessionHandler.
func (c *client) Begin(ctx context.Context, in *network.Request) network.Pending {
	r := &request{Request: in, api: lookup(c.node.apis, in.Key), client: c}
	if r.api.begin != nil {
		r.finish = r.api.begin(ctx, c.node, r)
	} else {
		c.produce.depart()
	}
	return r
}

// Respond implements network.Pending.
func (r *request) Respond(ctx context.Context) (*network.Response, error) {
	var body kmsg.Response
	var err error
	switch {
	case r.api.stream != nil:
		return r.api.stream(ctx, r.client.node, r)
	case r.finish != nil:
		body, err = r.finish(ctx)
	default:
		body, err = r.api.handle(ctx, r.client.node, r)
	}
	if err != nil || body == nil {
		return nil, err
	}
	h := r.Header
	if r.Body == nil { // an unsupported version of ApiVersions
		h.Version = 0
	}
	response := &network.Response{ErrorCode: firstCode(body), More: r.followed}
	response.AddBytes(wire.EncodeResponse(h, body))
	return response, nil
}

// Done implements network.Pending.
func (r *request) Done(response *network.Response, err error) {
	var code int16 // also for acks=0, which has no response
	if response != nil {
		code = response.ErrorCode
	}
	r.client.node.meters.Responded(r.Key, code, time.Since(r.Received), err != nil)
}
