package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/auth/quota"
)

// quotaHandlers serves the APIs of client quotas (KIP-546).
type quotaHandlers struct{ meta *metadataClient }

// describeClientQuotas handles DescribeClientQuotas (key 48). Version 1 adds flexible encoding.
func (h *quotaHandlers) describeClientQuotas(ctx context.Context, r *request) (kmsg.Response, error) {
	return quota.Describe(h.meta.recentView(ctx), r.Body.(*kmsg.DescribeClientQuotasRequest)), nil
}
