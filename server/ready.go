package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/replication/metadata"
)

// WaitReady returns nil once the broker can serve (see [Broker.Ready]). If ctx ends first, the
// error matches ctx's and says what the broker is waiting for; the broker runs on. If the broker
// stops, or has stopped, the error says why, and wraps what [Config.OnFatal] was given.
//
// The brokers of a new cluster wait for each other: open all of them before waiting for one.
func (b *Broker) WaitReady(ctx context.Context) error {
	select {
	case <-b.ready:
	case <-b.stopping.Done():
	case <-ctx.Done():
	}
	switch {
	case b.stopping.Err() != nil:
		cause := errors.New("it was closed")
		if failure := b.failure.Load(); failure != nil {
			cause = *failure
		}
		return fmt.Errorf("broker %d has stopped: %w", b.config.NodeID, cause)
	case closed(b.ready):
		return nil
	}
	return fmt.Errorf("broker %d is not ready (%w): %s", b.config.NodeID, ctx.Err(), b.waitingFor())
}

// waitingFor describes the first condition of readiness that is not met.
func (b *Broker) waitingFor() string {
	meta := b.host.Meta()
	if text := meta.Waiting(); text != "" {
		return text
	}
	if b.host.ClusterID() == "" {
		return "it has not joined a cluster yet"
	}
	view := meta.View()
	if progress, founding := view.Bootstrapping(); founding {
		return fmt.Sprintf("the cluster is being founded: %s", progress)
	}
	if leader, known := meta.Leader(); !known || !b.host.Up(leader) {
		return "the metadata group has no leader; it needs a majority of the brokers"
	}
	if text := meta.BelowFloor(); text != "" {
		return text
	}
	here := func(r metadata.Replica) bool { return r.Node == b.host.Node() }
	first, count := "", 0
	for topic := range view.Topics() {
		for i, p := range topic.Partitions {
			if _, led := b.host.Leader(topic.ID, int32(i)); led || !slices.ContainsFunc(p.Replicas, here) {
				continue
			}
			if count++; count == 1 {
				first = fmt.Sprintf("%s/%d", topic.Name, i)
			}
		}
	}
	if count > 0 {
		return fmt.Sprintf("partitions without a leader: %d, the first is %s", count, first)
	}
	return "it is catching up with the metadata and opening its replicas"
}

// closed reports whether a channel is closed.
func closed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
