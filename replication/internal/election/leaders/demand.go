package leaders

import (
	"context"
	"slices"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
)

// A client asks any one broker for a partition's leader, but the election needs the brokers that
// have its replicas. So that broker passes the demand on:
//
//	MethodDemand request: up to maxDemand groups, as raftutil.EncodeGroup has them

// maxDemand is the most partitions that one request of a client moves forward. A tool that lists
// the whole cluster shows no preference, and would only hide that of other clients.
const maxDemand = 1000

// Demand tells all brokers that a client waits for the leaders of partitions. It does not block.
func (t *Tracker) Demand(groups []transport.GroupID) {
	if len(groups) == 0 || len(groups) > maxDemand {
		return
	}

	// All brokers should take them in the same order.
	groups = slices.SortedFunc(slices.Values(groups), raftutil.CompareGroups)
	t.config.Order.Request(groups...)
	for _, link := range t.allLinks() {
		link.queue(&link.demands, groups)
	}
}

// sendDemand does not retry, because a client that still waits asks again.
func (l *link) sendDemand(ctx context.Context, groups []transport.GroupID) {
	slices.SortFunc(groups, raftutil.CompareGroups)
	for part := range slices.Chunk(groups, maxDemand) {
		var body []byte
		for _, group := range part {
			body = append(body, raftutil.EncodeGroup(group)...)
		}

		if _, err := l.call(ctx, transport.MethodDemand, body); err != nil {
			l.tracker.config.Logger.Debug("a broker was not told what clients wait for", "peer", l.peer, "err", err)
			return
		}
	}
}

// handleDemand serves transport.MethodDemand.
func (t *Tracker) handleDemand(r *transport.Request) {
	if len(r.Body)%raftutil.GroupSize != 0 || len(r.Body) > maxDemand*raftutil.GroupSize {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: "no list of partitions, or too long a one"})
		return
	}

	for encoded := range slices.Chunk(r.Body, raftutil.GroupSize) {
		group, _ := raftutil.DecodeGroup(encoded) // its size is checked above
		t.config.Order.Request(group)
	}
	r.Reply()
}
