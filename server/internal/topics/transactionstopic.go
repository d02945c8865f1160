package topics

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

// HoldsTransactions reports whether t is the __transaction_state that a broker created.
func HoldsTransactions(t *metadata.Topic) bool {
	return t.Name == txnrpc.StateTopic && t.ID[uuidVersionByte]>>4 == ownUUIDVersion
}

// TransactionsTopic returns the __transaction_state that a broker created, if there is one.
func TransactionsTopic(view *metadata.View) (*metadata.Topic, bool) {
	t, ok := view.TopicNamed(txnrpc.StateTopic)
	return t, ok && HoldsTransactions(t)
}

// Transactions returns __transaction_state, and creates it if there is none. The caller has checked
// the cluster's level.
func (c *Creator) Transactions(ctx context.Context) (*metadata.Topic, *apierror.Error) {
	t, own := TransactionsTopic(c.deps.Meta.View())
	if own {
		return t, nil
	}
	if t != nil {
		if f := c.deleteForeign(ctx, t); f != nil {
			return nil, f
		}
	}
	s := c.deps.Configs.Static()
	t, f := c.once(ctx, &Spec{Name: txnrpc.StateTopic, Partitions: int32(s.Number("transaction.state.log.num.partitions")),
		Factor: cmp.Or(max(int16(s.Number("transaction.state.log.replication.factor")), 0), s.OffsetReplicas), Configs: coordinatorTopicConfigs()})
	if f == nil && !HoldsTransactions(t) { // another broker has deleted it, and this one lags
		return nil, apierror.New(kerr.LeaderNotAvailable, "")
	}
	return t, f
}

// deleteForeign deletes the __transaction_state that a client created, unless another broker has.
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
