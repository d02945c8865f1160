package gateway

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// Client sends administrative requests in a caller's name. It is an ops.Transport.
type Client struct{ caller }

// Client returns the Client of a caller.
func (g *Gateway) Client(who acl.Subject) Client { return Client{caller{g, who, acl.Alter}} }

// Request sends a request to the controller if it needs one, and otherwise to this broker.
func (c Client) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, int32, error) {
	cluster := c.gateway.config.Cluster
	node := cluster.Node()
	if _, forController := request.(kmsg.AdminRequest); forController {
		if controller, known := cluster.Controller(); known && cluster.Alive(controller) {
			node = controller
		}
	}
	response, err := c.RequestBroker(ctx, int32(node), request)
	return response, int32(node), err
}

// RequestBroker sends a request to one broker, after the caller's throttle time.
func (c Client) RequestBroker(ctx context.Context, broker int32, request kmsg.Request) (kmsg.Response, error) {
	if wait := c.throttleLeft(); wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return c.request(ctx, metadata.NodeID(broker), request, maxResponse)
}

// Check returns nil for the error code 0. message may be nil.
func Check(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	return errorOf("", code, message)
}

func errorOf(prefix string, code int16, message *string) *Error {
	known := kerr.TypedErrorForCode(code)
	return &Error{Code: known, Message: prefix + *cmp.Or(message, &known.Description)}
}

// HasCode reports whether err is an Error with one of these codes.
func HasCode(err error, codes ...*kerr.Error) bool {
	failure, ok := errors.AsType[*Error](err)
	return ok && slices.Contains(codes, failure.Code)
}

// TopicConfigs returns the configuration of a topic, with the defaults and the documentation.
func (c Client) TopicConfigs(ctx context.Context, topic string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	return c.configs(ctx, kmsg.ConfigResourceTypeTopic, topic)
}

// GroupConfigs is TopicConfigs for a group.
func (c Client) GroupConfigs(ctx context.Context, group string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	return c.configs(ctx, kmsg.ConfigResourceTypeGroupConfig, group)
}

func (c Client) configs(ctx context.Context, kind kmsg.ConfigResourceType, name string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	query := ops.ConfigsQuery{Kind: kind, Names: []string{name}, Synonyms: true, Documentation: true}
	described, err := query.Ask(ctx, ops.AnyBroker(c))
	if err != nil {
		return nil, err
	}
	return described[0].Configs, Check(described[0].ErrorCode, described[0].ErrorMessage)
}
