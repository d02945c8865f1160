package cleanup

import (
	"cmp"
	"context"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

const defaultExpiryInterval = 10 * time.Minute

// ProducerExpiry has every log of a node forget the producers that stopped writing to it.
type ProducerExpiry struct {
	Replicas Replicas
	Policies *Policies
	// After returns how long a log remembers a producer (producer.id.expiration.ms).
	After func(*metadata.View) time.Duration
	// Interval is the time between two checks; 10 minutes if 0. A producer is forgotten up to two
	// intervals late.
	Interval time.Duration
}

// Run works until ctx ends. It returns at once if After is nil.
func (e ProducerExpiry) Run(ctx context.Context) {
	if e.After == nil {
		return
	}
	tick := time.NewTicker(cmp.Or(e.Interval, defaultExpiryInterval))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if !e.Policies.confirm(ctx) { // the time may have been raised since this node's view
			continue
		}
		after := e.After(e.Policies.meta.View())
		for _, p := range e.Replicas.All() {
			p.Log().ExpireProducers(after)
		}
	}
}
