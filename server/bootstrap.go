package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication/metadata"
)

// awaitBootstrap waits until a new cluster can place topics, or fails with a retriable error
// shortly before the context's deadline. The port of a broker opens as soon as it has metadata,
// and start-up scripts send their requests then. A topic that was placed before all founding
// brokers have joined would keep its few replicas for good.
func (n *node) awaitBootstrap(ctx context.Context) *failure {
	if bootstrapping(n.cluster.View()) == nil {
		return nil
	}
	if deadline, ok := ctx.Deadline(); ok { // the client must still be there to read the reason
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/10*9)
		defer cancel()
	}
	changed := make(chan struct{}, 1)
	defer n.cluster.WatchMetadata(changed)()
	for {
		f := bootstrapping(n.cluster.View())
		if f == nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return f
		case <-n.stopping.Done():
			return f
		}
	}
}

// brokersWait is for how long after the first request for the list of brokers such requests wait
// for a new cluster. It is short, since tools must be able to show a bootstrap that is stuck.
const brokersWait = 2 * time.Second

// awaitBrokers holds back the list of a new cluster's brokers while it is still growing. Clients
// take an empty list for an error, and scripts derive replication factors from a short one.
func (n *node) awaitBrokers(ctx context.Context) {
	if bootstrapping(n.cluster.View()) == nil {
		return
	}
	n.creating.brokersDeadline.CompareAndSwap(nil, new(time.Now().Add(brokersWait)))
	ctx, cancel := context.WithDeadline(ctx, *n.creating.brokersDeadline.Load())
	defer cancel()
	_ = n.awaitBootstrap(ctx) // the response then lists the brokers that are there
}

// bootstrapping says why topics cannot be placed yet, or is nil.
func bootstrapping(view *metadata.View) *failure {
	if progress, founding := view.Founding(); founding {
		return fail(kerr.LeaderNotAvailable, progress+"; topics can be created after that")
	}
	if view.BrokerCount() == 0 {
		return fail(kerr.LeaderNotAvailable, "the first broker is registering; topics can be created after that")
	}
	return nil
}
