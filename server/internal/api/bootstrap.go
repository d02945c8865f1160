package api

import (
	"context"
	"time"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/topics"
)

// awaitBootstrap waits until a new cluster can place topics, or fails with a retriable error
// shortly before the context's deadline. A broker's port opens as soon as it has metadata, and
// startup scripts send their requests then. A topic placed before all bootstrap brokers have joined
// would keep its few replicas permanently.
func (m *metadataClient) awaitBootstrap(ctx context.Context) *apierror.Error {
	if topics.Bootstrapping(m.View()) == nil {
		return nil
	}
	if deadline, ok := ctx.Deadline(); ok { // the client must still be there to read the reason
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/10*9)
		defer cancel()
	}
	changed := make(chan struct{}, 1)
	defer m.WatchMetadata(changed)()
	for {
		f := topics.Bootstrapping(m.View())
		if f == nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return f
		case <-m.stopping.Done():
			return f
		}
	}
}

// brokersWait is how long requests for the list of brokers wait for a new cluster, counted from the
// first one. It is short, since tools must be able to show a bootstrap that is stuck.
const brokersWait = 2 * time.Second

// awaitBrokers delays the list of a new cluster's brokers while it is still growing. Clients take
// an empty list for an error, and scripts derive replication factors from a short one.
func (m *metadataClient) awaitBrokers(ctx context.Context) {
	if topics.Bootstrapping(m.View()) == nil {
		return
	}
	m.brokersDeadline.CompareAndSwap(nil, new(time.Now().Add(brokersWait)))
	ctx, cancel := context.WithDeadline(ctx, *m.brokersDeadline.Load())
	defer cancel()
	_ = m.awaitBootstrap(ctx) // the response then lists the brokers that are there
}
