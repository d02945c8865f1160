package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// maxCompression is more than any codec shrinks the events by.
	maxCompression = 10

	// catchUpTimeout is how long a far follower may take to get a step's records.
	catchUpTimeout = 20 * time.Second

	// A follower has caught up when its links carry less than quietBytes in a round trip and quietTime.
	// That is longer than a stall, and than Millrace defers a follower.
	quietBytes = 32 << 10
	quietTime  = 300 * time.Millisecond

	// cpuSinceStart is the figure with all CPU seconds that the brokers had used when a step ended.
	cpuSinceStart = "broker_cpu_since_start_s"
)

// A stepFunc makes a step and returns its figures.
type stepFunc func(context.Context, step) (figures, error)

// verified returns a function that makes a step, and fails it unless the delay applied between the
// brokers and only there. It adds the proxy's own cost and error to the figures.
func (p *proxy) verified(run stepFunc) stepFunc {
	return func(ctx context.Context, s step) (figures, error) {
		before := p.trafficSince(traffic{})
		usedBefore := usageOf(os.Getpid())

		f, err := run(ctx, s)
		if failure := p.err(); failure != nil {
			// That is the cause, if the step has failed too.
			return nil, failure
		}
		if err != nil {
			return nil, err
		}

		during := p.trafficSince(before)
		f["delay_cpu_s"] = usageOf(os.Getpid()).cpuSeconds - usedBefore.cpuSeconds
		f["delay_late_ms"] = milliseconds(during.lateness) / float64(max(1, during.chunks))

		if s.Mode != produce && s.Mode != e2e && s.Mode != update {
			// The step replicates no records.
			return f, nil
		}
		if err := checkAcks(p.network, f); err != nil {
			return nil, err
		}
		if p.network.needsNearLeaders() {
			if err := p.addCatchUp(ctx, f, s); err != nil {
				return nil, err
			}
		}
		return f, p.awaitReplication(ctx, before, s.Records*int64(s.Size))
	}
}

// addCatchUp waits until the far broker has caught up, and adds the CPU time of that to the step's. A
// system that acknowledges without that broker would otherwise leave a part of its work to the next step.
func (p *proxy) addCatchUp(ctx context.Context, f figures, s step) error {
	used, err := p.awaitQuiet(ctx, func() float64 { return usageOf(s.Pids...).cpuSeconds })
	if err != nil {
		return err
	}

	catchUp := max(0, used-f[cpuSinceStart])
	f["broker_cpu_s"] += catchUp
	f["broker_cpu_s_per_gb"] += catchUp / (float64(s.Records) * float64(s.Size) / 1e9)
	return nil
}

// awaitQuiet waits until the far broker's links are quiet. It returns what cpuSeconds gave before the
// quiet time.
func (p *proxy) awaitQuiet(ctx context.Context, cpuSeconds func() float64) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()

	for {
		before := p.trafficSince(traffic{})
		used := cpuSeconds()
		inTime := timeutil.Sleep(ctx, p.network.roundTrip+quietTime)

		if p.trafficSince(before).carried[farBroker-1] < quietBytes {
			return used, nil
		}
		if !inTime {
			return 0, fmt.Errorf("broker %d has not caught up: %w", farBroker, context.Cause(ctx))
		}
	}
}

// checkAcks fails if records were acknowledged sooner than a follower could have confirmed them.
func checkAcks(n network, f figures) error {
	median := f["ack_p50_ms"]
	if median < milliseconds(n.shortestAck()) {
		return fmt.Errorf("the delay does not apply: the median acknowledgement took %g ms, less than the round trip of %v", median, n.roundTrip)
	}
	return nil
}

// awaitReplication waits until the links of each broker have carried a step's records.
func (p *proxy) awaitReplication(ctx context.Context, before traffic, produced int64) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()

	for {
		err := checkReplication(p.trafficSince(before), produced)
		if err == nil {
			return nil
		}
		if !timeutil.Sleep(ctx, 50*time.Millisecond) {
			return err
		}
	}
}

// checkReplication fails if a broker's links carried too little to hold the produced bytes. Each
// broker has a replica of each partition, so it either sends or receives each record.
func checkReplication(t traffic, produced int64) error {
	for i, carried := range t.carried {
		if carried < produced/maxCompression {
			return fmt.Errorf("replication does not go through the delay: of %d bytes produced, the links of broker %d carried %d", produced, i+1, carried)
		}
	}
	return nil
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
