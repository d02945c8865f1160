package relay

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

// Service is a function that every broker has, and that the others can call. It serves brokers, so the
// caller decides what a user may see of the response. Both types travel as gob, which lets later
// versions add fields.
type Service[Request, Response any] struct {
	relay *Relay
	name  string
}

// Register adds a Service. The caller does so before Start.
func Register[Request, Response any](r *Relay, name string, serve func(context.Context, Request) Response) Service[Request, Response] {
	r.services[name] = func(ctx context.Context, body []byte) (_ []byte, err error) {
		defer func() { // as on a listener, a bug that one request hits must not stop the broker
			if p := recover(); p != nil {
				r.logger.Error("a request handler panicked", "panic", p, "stack", string(debug.Stack()))
				err = fmt.Errorf("a request handler panicked: %v", p)
			}
		}()
		request, err := decode[Request](body)
		if err != nil {
			return nil, err
		}
		return encode(serve(ctx, request))
	}
	return Service[Request, Response]{r, name}
}

// Ask calls one broker, which may be this one.
func (s Service[Request, Response]) Ask(ctx context.Context, node metadata.NodeID, request Request) (response Response, err error) {
	body, err := encode(request)
	if err == nil {
		body, err = s.relay.send(ctx, node, caller{Service: s.name}, body)
	}
	if err != nil {
		return response, err
	}
	return decode[Response](body)
}

// AskAll returns the responses that come in time, from the brokers that are up and this one.
func (s Service[Request, Response]) AskAll(ctx context.Context, wait time.Duration, request Request) map[metadata.NodeID]Response {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	peers, responses := s.relay.peers, map[metadata.NodeID]Response{}
	view := peers.View()
	type result struct {
		node     metadata.NodeID
		response Response
		err      error
	}
	results, asked := make(chan result, view.BrokerCount()), 0
	for b := range view.Brokers() {
		if peers.Alive(b.Node) {
			asked++
			go func() { // not awaited, since this broker's own disk may hang; Stop waits for it
				response, err := s.Ask(ctx, b.Node, request)
				results <- result{b.Node, response, err}
			}()
		}
	}
	for range asked {
		select {
		case r := <-results:
			if r.err == nil {
				responses[r.node] = r.response
			}
		case <-ctx.Done():
			return responses
		}
	}
	return responses
}

func encode(value any) ([]byte, error) {
	var out bytes.Buffer
	err := gob.NewEncoder(&out).Encode(value)
	return out.Bytes(), err
}

func decode[T any](body []byte) (value T, err error) {
	err = gob.NewDecoder(bytes.NewReader(body)).Decode(&value)
	return value, err
}
