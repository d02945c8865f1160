package ops

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Transport sends Kafka requests to a cluster. It chooses the version of a request, and returns
// when the context ends. It must be safe for concurrent use.
type Transport interface {
	// Request sends a request to any broker, or to the controller if it is a [kmsg.AdminRequest].
	// It waits for a controller, and retries at another broker as needed. It also returns the ID of
	// the broker that responded.
	Request(ctx context.Context, request kmsg.Request) (response kmsg.Response, broker int32, err error)
	// RequestBroker sends a request to one broker, once.
	RequestBroker(ctx context.Context, broker int32, request kmsg.Request) (kmsg.Response, error)
}

// AnyBroker returns a Transport's Request as a [kmsg.Requestor].
func AnyBroker(t Transport) kmsg.Requestor {
	return RequestorFunc(func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		response, _, err := t.Request(ctx, request)
		return response, err
	})
}

// KgoTransport returns a Transport that uses a franz-go client, which the caller closes.
func KgoTransport(client *kgo.Client) Transport { return kgoTransport{client} }

type kgoTransport struct{ client *kgo.Client }

// Request implements [Transport]. The caller passes no request that franz-go would split.
func (t kgoTransport) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, int32, error) {
	shard, err := Abandoning(ctx, func() (kgo.ResponseShard, error) {
		shard := t.client.RequestSharded(ctx, request)[0]
		return shard, shard.Err
	})
	return shard.Resp, shard.Meta.NodeID, err
}

// RequestBroker implements [Transport]. It needs no [Abandoning], because this call of franz-go returns
// as soon as ctx ends.
func (t kgoTransport) RequestBroker(ctx context.Context, broker int32, request kmsg.Request) (kmsg.Response, error) {
	return t.client.Broker(int(broker)).Request(ctx, request)
}
