package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareAcknowledge handles key 79. Version 2 adds renewal (KIP-1222).
func (h shareHandlers) shareAcknowledge(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.Acknowledge(ctx, r.Body.(*kmsg.ShareAcknowledgeRequest), r.fetcher()), nil
}
