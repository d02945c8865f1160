package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// createACLs handles CreateAcls (key 30), whose versions are as those of DescribeAcls.
func (h aclHandlers) createACLs(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.Create(ctx, r.Body.(*kmsg.CreateACLsRequest), r.client.Session), nil
}
