package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareGroupDescribe handles key 77. It returns the members of share groups.
func (h shareHandlers) shareGroupDescribe(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.Describe(ctx, r.Body.(*kmsg.ShareGroupDescribeRequest), r.client.caller), nil
}
