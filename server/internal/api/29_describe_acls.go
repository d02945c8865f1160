package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeACLs handles DescribeAcls (key 29). Version 2 adds flexible encoding, 3 users as resources.
func (h aclHandlers) describeACLs(ctx context.Context, r *request) (kmsg.Response, error) {
	return h.Describe(ctx, r.Body.(*kmsg.DescribeACLsRequest)), nil
}
