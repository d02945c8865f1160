package api

import (
	"context"

	"github.com/millrace/millrace/server/internal/network"
)

// shareFetch handles key 78. Version 2 adds an exact limit (KIP-1206) and renewal (KIP-1222).
func (h shareHandlers) shareFetch(ctx context.Context, r *request) (*network.Response, error) {
	return h.Fetch(ctx, r.Request, r.fetcher())
}
