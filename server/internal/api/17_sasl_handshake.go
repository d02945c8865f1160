package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/api/access"
)

// SaslHandshake (key 17) chooses the mechanism of a login; see package login. After version 1 the
// tokens come in SaslAuthenticate, and after version 0 without a header.

// loginRows returns the rows of the APIs of a login. They need no cluster level, because a login
// concerns one connection only.
func loginRows() table {
	return table{
		{key: 17, name: "SaslHandshake", min: 0, max: 1, handle: encoded(saslHandshake), access: access.Anyone, preAuth: true},
		{key: 36, name: "SaslAuthenticate", min: 0, max: 2, handle: saslAuthenticate, access: access.Anyone, preAuth: true},
	}
}

func saslHandshake(ctx context.Context, r *request) (kmsg.Response, error) {
	if r.client.Login == nil {
		return &kmsg.SASLHandshakeResponse{ErrorCode: kerr.IllegalSaslState.Code}, nil
	}
	return r.client.Login.Handshake(ctx, r.Body.(*kmsg.SASLHandshakeRequest))
}
