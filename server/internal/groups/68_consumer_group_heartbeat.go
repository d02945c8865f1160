package groups

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/consumergroup"
)

// ConsumerGroupHeartbeat, key 68 (KIP-848).
//
// Version notes:
//   - v1 adds subscriptions by pattern, and has the client choose its member id (KIP-1082)

// errCatchUp never reaches a client. It tells the handler to catch up with the metadata and try
// again; see consumergroup.Shard.Upgrade.
var errCatchUp = &apierror.Error{}

func (c *Coordinator) consumerHeartbeat(ctx context.Context, r *kmsg.ConsumerGroupHeartbeatRequest, client ClientInfo) kmsg.Response {
	resp := r.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	reply := make(chan consumergroup.Result, 1)
	h, failure := consumergroup.NewHeartbeat(r, consumergroup.Client{
		ID: strings.Clone(client.ID[:min(len(client.ID), maxName)]), Host: client.Host[:min(len(client.Host), maxName)],
	}, client.Connection)
	if failure == nil {
		h.MayDescribe, h.Software = client.MayDescribe, client.Software
		h.LoginVersion = client.LoginVersion
		failure = c.beginConsumerHeartbeat(r.Group, h, reply, false)
	}
	if failure == errCatchUp {
		failure = apierror.New(kerr.CoordinatorNotAvailable, "the group cannot be converted while the metadata is unavailable; try again")
		if c.cfg.CatchUp(ctx) == nil {
			failure = c.beginConsumerHeartbeat(r.Group, h, reply, true)
		}
	}
	result := consumergroup.Result{Failure: failure}
	if failure == nil {
		select {
		case result = <-reply:
		case <-ctx.Done():
			result.Failure = &apierror.Error{Code: codeNotAvailable}
		}
	}
	result.Fill(resp)
	return resp
}

// beginConsumerHeartbeat returns a failure, or nil if reply will get the result.
func (c *Coordinator) beginConsumerHeartbeat(id string, h *consumergroup.Heartbeat, reply chan<- consumergroup.Result, caughtUp bool) *apierror.Error {
	s, code := c.runtime.Lock(id)
	if code != codeNone {
		return &apierror.Error{Code: code}
	}
	defer s.Unlock()
	g := s.group(id, false)
	if g != nil && g.consumer != nil {
		g.consumer.Heartbeat(h, reply)
		return nil
	}
	if g != nil && g.share != nil {
		return errNoGroup(id, g, consumerType)
	}
	if g != nil && h.Continues() {
		// The group has become classic since this member's session ended. Kafka's GROUP_ID_NOT_FOUND
		// would stop the consumer for good.
		return h.UnknownIn(id)
	}
	if !h.Joins() {
		return errNoGroup(id, g, consumerType)
	}
	switch g = s.admitGroup(id); {
	case g == nil:
		return errTooManyGroups
	case g.deleting:
		return errDeleting
	case len(g.members) > 0 && !caughtUp:
		return errCatchUp
	}
	defer s.dropIfVacant(g)
	return g.joinAsConsumer(h, reply)
}
