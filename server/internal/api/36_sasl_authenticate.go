package api

import (
	"context"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/network"
)

// SaslAuthenticate (key 36) carries a token of a login; see package login. Version 1 adds how long
// the login lasts (KIP-368), and 2 flexible encoding.

func saslAuthenticate(ctx context.Context, r *request) (*network.Response, error) {
	if r.client.Login == nil {
		message := "the listener " + r.client.Listener + " has no SASL login"
		return encode(r, &kmsg.SASLAuthenticateResponse{ErrorCode: kerr.IllegalSaslState.Code, ErrorMessage: &message}), nil
	}
	resp, err := r.client.Login.Authenticate(ctx, r.Body.(*kmsg.SASLAuthenticateRequest))
	switch {
	case err != nil:
		return nil, err
	case !r.Bare:
		return encode(r, resp), nil
	case resp.ErrorCode != 0: // without a header, the end of the connection is all that the client gets
		return nil, nil
	}
	response := &network.Response{}
	response.AddBytes(append(binary.BigEndian.AppendUint32(nil, uint32(len(resp.SASLAuthBytes))), resp.SASLAuthBytes...))
	return response, nil
}
