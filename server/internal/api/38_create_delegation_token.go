package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// createDelegationToken handles CreateDelegationToken (key 38), as Kafka with tokens disabled.
func createDelegationToken(context.Context, *request) (kmsg.Response, error) {
	return &kmsg.CreateDelegationTokenResponse{ErrorCode: kerr.DelegationTokenAuthDisabled.Code}, nil
}
