package admin

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
)

const (
	// probeTimeout is how long a broker may take to respond before it counts as down.
	probeTimeout = 2 * time.Second
	// pollInterval is the pause between two checks of something that takes a moment.
	pollInterval = 100 * time.Millisecond
)

// Transport sends Kafka requests for a [Service]. It chooses the version of a request, and returns
// when the context ends. It must be safe for concurrent use. Its methods are:
//
//	Request(ctx context.Context, request kmsg.Request) (response kmsg.Response, broker int32, err error)
//	RequestBroker(ctx context.Context, broker int32, request kmsg.Request) (kmsg.Response, error)
//
// Request sends to any broker, or to the controller if it gets a [kmsg.AdminRequest], retries as
// needed, and also returns which broker responded. RequestBroker sends to one broker, once.
type Transport = ops.Transport

// KgoTransport returns a Transport that uses a franz-go client, such as the one that the Kgo method
// of a Millrace client returns. That one passes over a frozen broker after a second, where a plain
// franz-go client waits for ten. The caller closes the client.
func KgoTransport(client *kgo.Client) Transport { return ops.KgoTransport(client) }

// Service operates one cluster. It is safe for concurrent use and needs no closing.
type Service struct{ transport Transport }

// New returns a Service that sends its requests through transport.
func New(transport Transport) *Service { return &Service{transport} }

// sendFunc is one way to route a request.
type sendFunc func(context.Context, kmsg.Request) (kmsg.Response, error)

// Request implements [kmsg.Requestor], which gives responses their types.
func (f sendFunc) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	return f(ctx, request)
}

// routed leaves the choice of the broker to the transport.
func (s *Service) routed() sendFunc {
	return func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		response, _, err := s.transport.Request(ctx, request)
		return response, err
	}
}

// to sends an idempotent request to one broker. It tries twice, since the first attempt may use a
// connection to a process that has ended.
func (s *Service) to(broker int32) sendFunc {
	return func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		response, err := s.transport.RequestBroker(ctx, broker, request)
		if err != nil && ctx.Err() == nil {
			response, err = s.transport.RequestBroker(ctx, broker, request)
		}
		return response, err
	}
}

// toAnyOf sends an idempotent request about brokers to the first broker that responds. A Kafka
// client would route it to the brokers that it names, which may be down. A broker that fails is
// retried only after the others: it may have stopped a moment ago and still be listed.
func (s *Service) toAnyOf(brokers []Broker) sendFunc {
	return func(ctx context.Context, request kmsg.Request) (response kmsg.Response, err error) {
		err = kerr.BrokerNotAvailable
		for _, b := range slices.Concat(brokers, brokers) {
			if !b.Up {
				continue
			}
			if response, err = s.transport.RequestBroker(ctx, b.ID, request); err == nil || ctx.Err() != nil {
				return response, err
			}
		}
		return nil, err
	}
}

// without returns a copy of brokers that lacks the excluded ones.
func without(brokers []int32, excluded ...int32) []int32 {
	return slices.DeleteFunc(slices.Clone(brokers), func(b int32) bool { return slices.Contains(excluded, b) })
}
