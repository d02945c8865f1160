package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// renewDelegationToken handles RenewDelegationToken (key 39), as Kafka with tokens disabled.
func renewDelegationToken(context.Context, *request) (kmsg.Response, error) {
	return &kmsg.RenewDelegationTokenResponse{ErrorCode: kerr.DelegationTokenAuthDisabled.Code}, nil
}
