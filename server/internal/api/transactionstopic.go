package api

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// Under version 0.1.0 any client could create __transaction_state, with any number of partitions
// and any configuration. Nobody could write to it, so the broker replaces it when the first
// transactional producer comes. The broker knows its own by the id, which nothing can alter: that
// is a UUID of version 8, and every other topic's is of version 4.
const (
	uuidVersionByte = 6
	ownUUIDVersion  = 8
)

// newTopicID returns the id for a new topic of that name.
func newTopicID(name string) segment.TopicID {
	id := segment.NewTopicID()
	if name == txnrpc.StateTopic {
		id[uuidVersionByte] = ownUUIDVersion<<4 | id[uuidVersionByte]&0x0f
	}
	return id
}

// holdsTransactions reports whether t is the __transaction_state that a broker created.
func holdsTransactions(t *metadata.Topic) bool {
	return t.Name == txnrpc.StateTopic && t.ID[uuidVersionByte]>>4 == ownUUIDVersion
}

// transactionsTopic returns the __transaction_state that a broker created, if there is one.
func transactionsTopic(view *metadata.View) (*metadata.Topic, bool) {
	t, ok := view.TopicNamed(txnrpc.StateTopic)
	return t, ok && holdsTransactions(t)
}

// transactions returns __transaction_state, and creates it if there is none. The caller has checked
// the cluster's level.
func (c *topicCreator) transactions(ctx context.Context) (*metadata.Topic, *apierror.Error) {
	t, own := transactionsTopic(c.meta.View())
	if own {
		return t, nil
	}
	if t != nil {
		if f := c.deleteForeign(ctx, t); f != nil {
			return nil, f
		}
	}
	s := c.configs.Static()
	t, f := c.once(ctx, &topicSpec{name: txnrpc.StateTopic, partitions: int32(s.Number("transaction.state.log.num.partitions")),
		factor: cmp.Or(max(int16(s.Number("transaction.state.log.replication.factor")), 0), s.OffsetReplicas), configs: coordinatorTopicConfigs()})
	if f == nil && !holdsTransactions(t) { // another broker has deleted it, and this one lags
		return nil, apierror.New(kerr.LeaderNotAvailable, "")
	}
	return t, f
}

// deleteForeign deletes the __transaction_state that a client created, unless another broker has.
func (c *topicCreator) deleteForeign(ctx context.Context, t *metadata.Topic) *apierror.Error {
	ctx, cancel := context.WithTimeout(ctx, automaticWait)
	defer cancel()
	_, err := c.meta.Change(ctx, &metadata.DeleteTopic{ID: t.ID, LastTerm: lastTerm(c.router, t)})
	switch _, rejected := errors.AsType[*metadata.Refusal](err); {
	case err == nil:
		c.logger.Info("replacing an empty internal topic that a client created", "topic", t.Name)
	case rejected:
		c.meta.recentView(ctx)
	default:
		return apierror.FromChange(err)
	}
	return nil
}
