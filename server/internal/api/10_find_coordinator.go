package api

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/routing"
	"github.com/millrace/millrace/server/internal/topics"
	"github.com/millrace/millrace/server/internal/transactions"
	"github.com/millrace/millrace/server/internal/wire"
)

// FindCoordinator (key 10). Version 1 adds the coordinator type, 4 several keys in one request.
//
// A group's coordinator is the leader of its partition of __consumer_offsets, and a transactional
// id's that of its partition of __transaction_state. The first request creates the topic.

const (
	// The coordinator types.
	groupCoordinator       = 0
	transactionCoordinator = 1
	// maxCoordinatorKey bounds the name of a group, as its records do.
	maxCoordinatorKey = wire.MaxStringBytes
)

func (h *metadataHandlers) findCoordinator(ctx context.Context, r *request) (kmsg.Response, error) {
	ctx, cancel := briefIfCutOff(ctx, h.router)
	defer cancel()

	body := r.Body.(*kmsg.FindCoordinatorRequest)
	resp := kmsg.NewPtrFindCoordinatorResponse()
	if body.Version >= 4 {
		for _, key := range body.CoordinatorKeys {
			resp.Coordinators = append(resp.Coordinators, h.coordinatorEntry(ctx, r, body.CoordinatorType, key))
		}
		return resp, nil
	}
	c := h.coordinatorEntry(ctx, r, body.CoordinatorType, body.CoordinatorKey)
	resp.ErrorCode, resp.ErrorMessage = c.ErrorCode, c.ErrorMessage
	resp.NodeID, resp.Host, resp.Port = c.NodeID, c.Host, c.Port
	return resp, nil
}

// coordinatorEntry returns the response for one key.
func (h *metadataHandlers) coordinatorEntry(ctx context.Context, r *request, kind int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	c := kmsg.NewFindCoordinatorResponseCoordinator()
	c.Key, c.NodeID, c.Port = key, -1, -1
	a, failure := h.coordinatorOf(ctx, r.client, kind, key)
	r.client.disconnectIfCutOff(failure == nil, h.router)
	if failure != nil {
		c.ErrorCode, c.ErrorMessage = failure.Code, failure.Text()
		return c
	}
	c.NodeID, c.Host, c.Port = int32(a.Node), a.Host, a.Port
	return c
}

// coordinatorTopic returns the internal topic that holds a key, and creates it if there is none.
func (h *metadataHandlers) coordinatorTopic(ctx context.Context, c *client, kind int8, key string) (*metadata.Topic, *apierror.Error) {
	internal := topics.Offsets
	switch {
	case kind == transactionCoordinator && len(key) > transactions.MaxIDBytes:
		return nil, apierror.New(kerr.InvalidRequest, fmt.Sprintf("the transactional id has %d bytes, and may have %d", len(key), transactions.MaxIDBytes))
	case kind == transactionCoordinator:
		internal = topics.Transactions
	case kind != groupCoordinator:
		return nil, apierror.New(kerr.InvalidRequest, "there are coordinators for groups and transactions only; a share group has a group coordinator")
	case len(key) > maxCoordinatorKey:
		return nil, apierror.New(kerr.InvalidGroupID, "the group id is too long")
	}
	topic, failure := h.creator.EnsureOrWarn(ctx, internal)
	if failure != nil {
		return nil, apierror.New(kerr.CoordinatorNotAvailable, failure.Message)
	}
	return topic, nil
}

func (h *metadataHandlers) coordinatorOf(ctx context.Context, c *client, kind int8, key string) (routing.Address, *apierror.Error) {
	topic, failure := h.coordinatorTopic(ctx, c, kind, key)
	if failure != nil {
		return routing.Address{}, failure
	}
	number := groups.PartitionFor(key, int32(len(topic.Partitions)))
	h.router.AwaitLeaders(ctx, map[routing.PartitionID]segment.Term{{Topic: topic.ID, Partition: number}: 0}, routing.LeaderWait, c.Backlogged)
	l, ok := h.router.Leader(topic.ID, number)
	if !ok || l.Node == replication.NoLeader {
		return routing.Address{}, apierror.New(kerr.CoordinatorNotAvailable, "")
	}
	b, ok := h.meta.View().Broker(l.Node)
	if !ok {
		return routing.Address{}, apierror.New(kerr.CoordinatorNotAvailable, "")
	}
	a, ok := h.router.Address(h.meta.View(), b, c.Session)
	if !ok {
		return a, apierror.New(kerr.CoordinatorNotAvailable, fmt.Sprintf("the coordinator, broker %d, has no listener %s; see: millrace cluster health", b.Node, c.Listener))
	}
	return a, nil
}
