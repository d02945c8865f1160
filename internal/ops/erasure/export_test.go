package erasure

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The tests with a cluster are in package erasure_test, since they import the SDK, which imports this package.

const Pause, SampleOffsets = pause, sampleOffsets

func (p *Plan) WriteTombstones(ctx context.Context) error { return p.writeTombstones(ctx) }

func (p *Plan) Began() time.Time { return p.began }

// ReadAgain has the plan take a record of a topic's schedule as if that were the last one.
func (p *Plan) ReadAgain(topic string, r *kgo.Record) error {
	return p.schedules[topic].take(r, matchNothing)
}

// DeferredOffsets returns the tombstones that the first partition's deferred order would have.
func (p *Plan) DeferredOffsets(ctx context.Context) ([]int64, error) {
	if err := p.findTombstones(ctx); err != nil {
		return nil, err
	}
	return deferredOrders(p.where(isTouched))[0].Topics[0].Partitions[0].Offsets, nil
}
