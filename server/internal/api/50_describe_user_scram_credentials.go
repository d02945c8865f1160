package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/auth/users"
)

// userHandlers serves the APIs of users. Package users has their logic.
type userHandlers struct {
	meta    *metadataClient
	service *users.Service
}

// describeUsers handles DescribeUserScramCredentials (key 50, KIP-554).
func (h *userHandlers) describeUsers(ctx context.Context, r *request) (kmsg.Response, error) {
	return users.Describe(h.meta.recentView(ctx), r.Body.(*kmsg.DescribeUserSCRAMCredentialsRequest)), nil
}
