// Package probe asks a cluster how it is: its health, its disks, the status of each broker, and the
// records that its groups have lost. It changes nothing.
package probe

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/rules"
)

// Timeout bounds a request whose response only adds detail.
const Timeout = 2 * time.Second

// DescribeCluster asks for all registered brokers, also for those that are fenced
// because they are down (KIP-1073).
func DescribeCluster(ctx context.Context, c *client.Client) (*kmsg.DescribeClusterResponse, error) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	d, err := request.RequestWith(ctx, c.Kgo())
	if err == nil {
		err = kerr.ErrorForCode(d.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("describe cluster: %w", client.Typed(err))
	}
	return d, nil
}

// MayDescribeCluster reports false if a broker says that the client may not. Unlike an attempt, the
// question leaves no denial in the brokers' logs, the audit and acl suggest.
func MayDescribeCluster(ctx context.Context, c *client.Client) bool {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeClusterAuthorizedOperations = true
	response, err := request.RequestWith(ctx, c.Kgo())
	if err != nil || response.ErrorCode != 0 {
		return true
	}
	operations := response.ClusterAuthorizedOperations // negative if they are not told
	return operations < 0 || operations&(1<<kmsg.ACLOperationDescribe) != 0
}

// May is MayDescribeCluster for an operation on a topic. It asks only a secured cluster.
func May(ctx context.Context, a *app.App, c *client.Client, operation kmsg.ACLOperation, topic string) bool {
	if !a.Secure() {
		return true
	}
	allowed, _, err := ops.TopicOperations(ctx, ops.KgoTransport(c.Kgo()), topic)
	isTold := err == nil && allowed != 0
	return !isTold || allowed.Allow(operation)
}

// StayingReplicas counts the replicas of some topics, or of all, without those that leave in a move.
// It is empty if the client may not ask about moves.
func StayingReplicas(ctx context.Context, a *app.App, c *client.Client, topics ...string) (map[string]rules.ReplicaRange, error) {
	replicas := map[string]rules.ReplicaRange{}
	if a.Secure() && !MayDescribeCluster(ctx, c) {
		return replicas, nil
	}
	partitions, err := app.Service(c).Partitions(ops.Optional(ctx), topics...)
	for _, p := range partitions {
		staying := slices.DeleteFunc(p.Replicas, func(r int32) bool { return slices.Contains(p.Removing, r) })
		replicas[p.Topic] = replicas[p.Topic].With(len(staying))
	}
	return replicas, app.ExplainAdmin(ctx, c, err)
}
