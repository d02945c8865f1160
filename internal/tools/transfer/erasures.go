package transfer

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// HasErasedFrom reports whether an erasure was ever ordered for a topic of that name.
func (c *Cluster) HasErasedFrom(ctx context.Context, topic string) (bool, error) {
	var orders []tags.ErasureListed
	err := c.aboutErasures(ctx, "list the erasures", func(ctx context.Context, broker int32) error {
		response, err := ops.CallErasure(ctx, ops.KgoTransport(c.Kgo()), broker, tags.ErasureRequest{List: true})
		orders = response.Orders
		return cmp.Or(err, kerr.ErrorForCode(response.Code))
	})

	hasTopic := func(order tags.ErasureListed) bool { return slices.Contains(order.Topics, topic) }
	return slices.ContainsFunc(orders, hasTopic), err
}

// Orders returns whole orders of erasures, oldest first. Kafka has none.
func (c *Cluster) Orders(ctx context.Context, asked tags.ErasureRead) (orders []tags.ErasureOrder, _ error) {
	err := c.aboutErasures(ctx, "read the list of erasures", func(ctx context.Context, broker int32) (err error) {
		orders, err = ops.ReadOrders(ctx, ops.KgoTransport(c.Kgo()), broker, asked)
		return err
	})
	return orders, err
}

// aboutErasures repeats a call until a broker has answered it. Each attempt asks the next, since one may be down. It
// does nothing on a cluster that cannot have erasures.
func (c *Cluster) aboutErasures(ctx context.Context, what string, call func(ctx context.Context, broker int32) error) error {
	level, err := c.level(ctx)
	if err != nil || level < metadata.SafeDefaultsLevel {
		return err
	}

	attempts := 0
	return c.Do(ctx, what, func(ctx context.Context) error {
		brokers, err := ops.BrokerIDs(ctx, c.Kgo())
		if err != nil {
			return err
		}
		if len(brokers) == 0 {
			return kerr.BrokerNotAvailable
		}

		attempts++
		err = call(ctx, brokers[attempts%len(brokers)])
		if errors.Is(err, ops.ErrNoErasures) {
			// A broker that does not know the call could not have joined a cluster with an order.
			return nil
		}
		return err
	})
}
