package api

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// Metadata is what handlers need of the metadata group.
type Metadata interface {
	// Node returns this broker's id.
	Node() metadata.NodeID
	// ClusterID returns the cluster's id, or "" before this broker has joined.
	ClusterID() string
	// View returns this broker's copy of the metadata.
	View() *metadata.View
	// Controller returns the leader of the metadata group, if one is known.
	Controller() (metadata.NodeID, bool)
	// CaughtUp returns once View holds every change that was acknowledged before the call.
	CaughtUp(ctx context.Context) error
	// Change proposes a command through the leader, and returns once View shows its effect. A
	// rejection is a *metadata.Refusal.
	Change(ctx context.Context, cmd metadata.Command) (metadata.Result, error)
	// AwaitApplied returns once every reachable broker has applied an index, or after 2 seconds.
	AwaitApplied(ctx context.Context, index uint64)
	// WatchMetadata sends to ch, without blocking, whenever View has changed.
	WatchMetadata(ch chan<- struct{}) (cancel func())
}

// metadataClient adds to Metadata the waits that several handlers share.
type metadataClient struct {
	Metadata
	// stopping is done once the broker begins to stop. It ends the waits that would delay that.
	stopping context.Context
	// brokersDeadline is when awaitBrokers stops waiting; nil before its first wait.
	brokersDeadline atomic.Pointer[time.Time]
}

// changeEverywhere is Change for what a client may rely on at another broker right afterward, such
// as a password or an ACL: it also waits until the reachable brokers have applied the command.
func (m *metadataClient) changeEverywhere(ctx context.Context, cmd metadata.Command) (metadata.Result, error) {
	result, err := m.Change(ctx, cmd)
	if err == nil {
		m.AwaitApplied(ctx, result.Index)
	}
	return result, err
}

// catchUpWait bounds how long recentView waits for the metadata to catch up.
const catchUpWait = 250 * time.Millisecond

// recentView returns the metadata with every acknowledged change, so that a client reads what it
// has altered through another broker. If catching up takes too long, it returns the local view.
func (m *metadataClient) recentView(ctx context.Context) *metadata.View {
	if _, known := m.Controller(); known {
		_ = m.catchUp(ctx, catchUpWait)
	}
	return m.View()
}

// caughtUpSoon is CaughtUp for writes, which wait a second at most because their senders retry.
func (m *metadataClient) caughtUpSoon(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return m.CaughtUp(ctx)
}

// catchUp waits until this broker has applied every acknowledged metadata change.
func (m *metadataClient) catchUp(ctx context.Context, limit time.Duration) *apierror.Error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if m.CaughtUp(ctx) != nil {
		return apierror.New(kerr.RequestTimedOut, "the metadata group did not answer in time; nothing was changed")
	}
	return nil
}
