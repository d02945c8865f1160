package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// deleteACLs handles DeleteAcls (key 31), whose versions are as those of DescribeAcls.
func (h aclHandlers) deleteACLs(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.Delete(ctx, r.Body.(*kmsg.DeleteACLsRequest), r.client.Session), nil
}
