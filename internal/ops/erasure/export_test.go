package erasure

import (
	"context"
	"time"
)

// The tests with a cluster are in package erasure_test, since they import the SDK, which imports this package.

const Pause, SampleOffsets = pause, sampleOffsets

func (p *Plan) WriteTombstones(ctx context.Context) error { return p.writeTombstones(ctx) }

func (p *Plan) Began() time.Time { return p.began }

// OpenClaim has the plan wait for a claim of a topic's schedule that never ends.
func (p *Plan) OpenClaim(topic string) {
	p.schedules[topic].openClaims[claimKey{0, "\x00\x00\x00\x00\x00"}] = true
}
