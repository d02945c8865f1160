package topics

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

// CheckDeletion rejects a client's deletion of an internal topic.
func CheckDeletion(t *metadata.Topic) *apierror.Error {
	if !IsInternal(t) {
		return nil
	}
	return apierror.New(kerr.InvalidTopicException, t.Name+" is the system's own: it holds "+internals[t.Name].holds)
}

// LastTerm returns the highest known leader epoch of a topic, so that a later topic of the same
// name starts above it.
func LastTerm(router *routing.Router, t *metadata.Topic) uint64 {
	var last uint64
	for i := range t.Partitions {
		l, _ := router.Leader(t.ID, int32(i))
		last = max(last, uint64(l.Term))
	}
	return last
}

// deleteForeign deletes a client's topic that is to be replaced, unless another broker has.
func (c *Creator) deleteForeign(ctx context.Context, t *metadata.Topic) *apierror.Error {
	ctx, cancel := context.WithTimeout(ctx, automaticWait)
	defer cancel()
	_, err := c.deps.Meta.Change(ctx, &metadata.DeleteTopic{ID: t.ID, LastTerm: LastTerm(c.deps.Router, t)})
	switch _, rejected := errors.AsType[*metadata.Refusal](err); {
	case err == nil:
		c.deps.Logger.Info("replacing an empty internal topic that a client created", "topic", t.Name)
	case rejected:
		c.deps.RecentView(ctx)
	default:
		return apierror.FromChange(err)
	}
	return nil
}
