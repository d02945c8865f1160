package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeDelegationToken handles DescribeDelegationToken (key 41), as Kafka with tokens disabled.
func describeDelegationToken(context.Context, *request) (kmsg.Response, error) {
	return &kmsg.DescribeDelegationTokenResponse{ErrorCode: kerr.DelegationTokenAuthDisabled.Code}, nil
}
