package gateway

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/rules"
)

// CreateShapedTopic creates a topic with the given partitions, replicas and configuration.
func (c Client) CreateShapedTopic(ctx context.Context, name string, shape rules.TopicShape) error {
	topic := ops.TopicSpec{Name: name, Partitions: int32(shape.Partitions), Replicas: int16(cmp.Or(shape.Replicas, ops.BrokersDefault)), Configs: shape.Configs}
	created, err := ops.Creation{Wait: leaderTimeout}.Create(ctx, ops.AnyBroker(c), topic)
	if err != nil {
		return err
	}
	return Check(created.ErrorCode, created.ErrorMessage)
}
