package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// expireDelegationToken handles ExpireDelegationToken (key 40), as Kafka with tokens disabled.
func expireDelegationToken(context.Context, *request) (kmsg.Response, error) {
	return &kmsg.ExpireDelegationTokenResponse{ErrorCode: kerr.DelegationTokenAuthDisabled.Code}, nil
}
