package share

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

// Heartbeat serves ShareGroupHeartbeat.
func (h *Handler) Heartbeat(ctx context.Context, r *kmsg.ShareGroupHeartbeatRequest, client sharegroup.Client) kmsg.Response {
	resp, failure := kmsg.NewPtrShareGroupHeartbeatResponse(), sharegroup.CheckHeartbeat(r)
	own := tags.Has(&r.UnknownTags, tags.OwnQueue)
	if failure == nil {
		failure = h.withGroup(ctx, r.GroupID, r.MemberEpoch == 0, own, func(g *sharegroup.Group) *apierror.Error {
			return g.Heartbeat(r, client, resp)
		})
	}
	if failure != nil {
		if r.MemberEpoch == 0 && failure.Code == kerr.GroupIDNotFound.Code { // franz-go joins again at once, for ever
			timeutil.Sleep(ctx, failedWait)
		}
		return &kmsg.ShareGroupHeartbeatResponse{ErrorCode: failure.Code, ErrorMessage: failure.Text()}
	}
	if own {
		s := h.deps.Configs.ShareGroup(r.GroupID)
		policy, _ := json.Marshal(tags.QueuePolicy{ // no field can fail
			DeliveryLimit: int(s.DeliveryLimit), DeadLetters: s.DeadLetterTopic != "", DefaultBackoff: s.DefaultBackoff})
		resp.UnknownTags.Set(tags.OwnQueue, policy)
	}
	return resp
}

// Describe serves ShareGroupDescribe. It describes a group once, however often it is named.
func (h *Handler) Describe(ctx context.Context, r *kmsg.ShareGroupDescribeRequest, caller *access.Caller) kmsg.Response {
	resp, seen := kmsg.NewPtrShareGroupDescribeResponse(), map[string]bool{}
	for _, id := range r.GroupIDs {
		if seen[id] {
			continue
		}
		out := kmsg.NewShareGroupDescribeResponseGroup()
		failure := h.deps.Groups.WithShareGroup(ctx, id, false, func(g *sharegroup.Group) *apierror.Error {
			g.Describe(&out)
			return nil
		})
		if failure != nil {
			out = kmsg.NewShareGroupDescribeResponseGroup()
			out.ErrorCode, out.ErrorMessage = fields(failure)
		} else if r.IncludeAuthorizedOperations {
			out.AuthorizedOperations = caller.Operations(acl.Group, id)
		}
		out.GroupID, seen[id] = id, true
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}
