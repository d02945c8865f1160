package keyedload

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
)

// client is an ops.Transport for one goroutine. Like any rawclient, it drops some responses.
type client struct {
	*rawclient.Client
	seeds   []string
	brokers map[int32]string
}

func (l *Load) newClient() *client {
	return &client{l.cluster.NewClient(), l.cluster.Seeds, map[int32]string{}}
}

// Request takes only Metadata.
func (c *client) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, int32, error) {
	response, err := c.send(ctx, c.seeds[c.Rand.IntN(len(c.seeds))], request)
	if err != nil {
		return nil, -1, fmt.Errorf("%w: %w", keyed.ErrNotSent, err)
	}
	for _, b := range response.(*kmsg.MetadataResponse).Brokers {
		c.brokers[b.NodeID] = net.JoinHostPort(b.Host, fmt.Sprint(b.Port))
	}
	return response, -1, nil
}

// RequestBroker implements ops.Transport.
func (c *client) RequestBroker(ctx context.Context, broker int32, request kmsg.Request) (kmsg.Response, error) {
	if c.brokers[broker] == "" {
		return nil, keyed.ErrNotSent
	}
	return c.send(ctx, c.brokers[broker], request)
}

func (c *client) send(ctx context.Context, address string, request kmsg.Request) (kmsg.Response, error) {
	request.SetVersion(12) // Metadata, Produce and Fetch all have it, with tagged fields
	response, err := c.Call(ctx, rawclient.At(address), request)
	if errors.Is(err, rawclient.ErrNotSent) {
		return nil, fmt.Errorf("%w: %w", keyed.ErrNotSent, err)
	} else if errors.As(err, new(*kerr.Error)) {
		return response, nil
	}
	return response, err
}
