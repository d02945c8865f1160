//go:build linux

package chaos

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/timeutil"
)

// The names of the figures for what an idempotent producer sees when a broker goes down: the
// longest time in which some partition acknowledges nothing. They cover all partitions, also those
// that the broker did not lead: an overloaded machine shows there, and in calmGap.
const (
	killGap     = "longest gap of a partition at SIGKILL of a leader"
	killMedian  = 700 * time.Millisecond
	killLongest = 1500 * time.Millisecond
	stopGap     = "longest gap of a partition at a graceful stop"
	stopMedian  = 200 * time.Millisecond
	stopLongest = 500 * time.Millisecond
	// returnGap covers the time between two measurements, in which a broker comes back.
	returnGap     = "longest gap of a partition between two faults"
	returnLongest = 2 * time.Second
	// calmGap is what a busy machine and the pace of the load cause by themselves: 300 records a
	// second come 64 at a time. Above calmLongest it is a stall left by a fault, and must not
	// excuse other gaps.
	calmGap     = "longest gap of a partition in 500 ms without a fault"
	calm        = 500 * time.Millisecond
	calmLongest = 500 * time.Millisecond
)

// killed kills a broker and waits until every partition takes writes again.
func (s *testbed) killed(ctx context.Context, n int) error {
	s.calm(ctx)
	if err := s.cluster.Kill(n); err != nil {
		return err
	}
	s.resumed(ctx, time.Now(), "SIGKILL of a leader")
	s.note(killGap, s.load.Gaps().TakeRecent())
	return nil
}

// stopped stops a broker with SIGTERM and waits until every partition takes writes again.
func (s *testbed) stopped(ctx context.Context, n int) error {
	s.calm(ctx)
	began := time.Now()
	stopping, cancel := context.WithTimeout(ctx, stopLimit)
	defer cancel()
	if err := s.cluster.Stop(stopping, n); err != nil {
		return err
	}
	s.note("SIGTERM to exit", time.Since(began))
	s.resumed(ctx, time.Now(), "the exit of a leader that was stopped")
	s.note(stopGap, s.load.Gaps().TakeRecent())
	return nil
}

// calm records the gaps since the last measurement and those of a period without faults, and starts
// the next measurement.
func (s *testbed) calm(ctx context.Context) {
	s.note(returnGap, s.load.Gaps().TakeRecent())
	timeutil.Sleep(ctx, calm)
	s.note(calmGap, s.load.Gaps().TakeRecent())
}

// promise checks a figure against its limits; 0 means no limit. The gap that the machine causes
// without any fault is allowed on top, up to its own limit.
func (s *testbed) promise(name string, median, longest time.Duration) {
	times, noise := s.sorted(name), s.sorted(calmGap)
	if len(times) == 0 || len(noise) == 0 {
		return
	}
	s.within(calmGap, calmLongest)
	if m := times[len(times)/2]; m > median+noise[len(noise)/2] {
		s.faults.Add(durability.LV, "%s: %s in the median, more than %s", name, m.Round(time.Millisecond), median)
	}
	if longest > 0 {
		s.within(name, longest+noise[len(noise)-1])
	}
}

// within checks every sample of a figure against a limit, with no allowance for the machine.
func (s *testbed) within(name string, limit time.Duration) {
	if times := s.sorted(name); len(times) > 0 && times[len(times)-1] > limit {
		s.faults.Add(durability.LV, "%s: %s, more than %s", name, times[len(times)-1].Round(time.Millisecond), limit.Round(time.Millisecond))
	}
}

// sorted returns the samples of a figure in ascending order.
func (s *testbed) sorted(name string) []time.Duration {
	for _, f := range s.figures {
		if f.name == name {
			return slices.Sorted(slices.Values(f.times))
		}
	}
	return nil
}

// electionLimit is how soon every partition of a silent broker must have another leader: a silent
// machine is detected in 1.5 s, and all its groups have a leader 0.7 s later.
const electionLimit = 2200 * time.Millisecond

// replaced waits until the other brokers report a new leader for every partition of a silent
// broker. Client timeouts play no part in that.
func (s *testbed) replaced(ctx context.Context, since time.Time, n int) error {
	for p := range partitions {
		if _, err := s.leader(ctx, topic, p, n); err != nil {
			return fmt.Errorf("after broker %d fell silent: %w", n, err)
		}
	}
	took := time.Since(since)
	s.note("other leaders for all that a silent broker led", took)
	if took > electionLimit {
		s.faults.Add(durability.LV, "all that broker %d led had other leaders %s after it fell silent", n, took.Round(time.Millisecond))
	}
	return nil
}
