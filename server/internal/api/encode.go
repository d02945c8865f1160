package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/wire"
)

// encoded adapts a handler whose response is one kmsg message, and applies the row's access rule.
func encoded(handle func(context.Context, *request) (kmsg.Response, error)) handler {
	return func(ctx context.Context, r *request) (*network.Response, error) {
		body, err := r.audited(ctx, handle)
		if err != nil {
			return nil, err
		}
		return encode(r, body), nil
	}
}

// encode encodes the response to r. It returns nil for a nil body.
func encode(r *request, body kmsg.Response) *network.Response {
	if body == nil {
		return nil
	}
	h := r.Header
	if r.Body == nil { // an unsupported version of ApiVersions
		h.Version = 0
	}
	if millis := r.usage.ThrottleMillis(); millis > 0 {
		if throttled, ok := body.(kmsg.SetThrottleResponse); ok {
			throttled.SetThrottle(millis)
		}
	}
	response := &network.Response{ErrorCode: apierror.FirstCode(body)}
	response.AddBytes(wire.EncodeResponse(h, body))
	return response
}
