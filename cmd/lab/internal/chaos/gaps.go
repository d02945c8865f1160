//go:build linux

package chaos

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/internal/durability"
)

// What an idempotent producer sees of a broker's end: for how long, at most, one of the
// partitions acknowledges nothing. It is measured over all partitions, also those that the
// broker did not lead: a machine that is too busy shows there, and in the calm gap.
const (
	killGap     = "longest gap of a partition at SIGKILL of a leader"
	killMedian  = 700 * time.Millisecond
	killLongest = 1500 * time.Millisecond
	stopGap     = "longest gap of a partition at a graceful stop"
	stopMedian  = 200 * time.Millisecond
	stopLongest = 500 * time.Millisecond
	// returnGap is of the time from one measurement to the next, in which a broker comes back.
	returnGap     = "longest gap of a partition between two faults"
	returnLongest = 2 * time.Second
	// calmLongest is what a busy machine and the pace of the load may do by themselves: 300
	// records a second come 64 at a time. More is a stall that a fault left behind, and must
	// not excuse others.
	calmGap     = "longest gap of a partition in 500 ms without a fault"
	calm        = 500 * time.Millisecond
	calmLongest = 500 * time.Millisecond
)

// killed kills a broker and waits until every partition takes writes again.
func (s *stage) killed(ctx context.Context, n int) error {
	s.calm(ctx)
	if err := s.cluster.Kill(n); err != nil {
		return err
	}
	s.resumed(ctx, time.Now(), "SIGKILL of a leader")
	s.note(killGap, s.load.Gaps().TakeRecent())
	return nil
}

// stopped stops a broker with SIGTERM and waits until every partition takes writes again.
func (s *stage) stopped(ctx context.Context, n int) error {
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

// calm notes what gaps there were since the last measurement, and what there are when
// nothing is wrong, and begins the next.
func (s *stage) calm(ctx context.Context) {
	s.note(returnGap, s.load.Gaps().TakeRecent())
	rest(ctx, calm)
	s.note(calmGap, s.load.Gaps().TakeRecent())
}

// promise holds a figure against its limits; 0 is none. What the machine alone does counts
// for nobody, within a limit of its own.
func (s *stage) promise(name string, median, longest time.Duration) {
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

// within holds every time of a figure against a limit, whatever the machine does.
func (s *stage) within(name string, limit time.Duration) {
	if times := s.sorted(name); len(times) > 0 && times[len(times)-1] > limit {
		s.faults.Add(durability.LV, "%s: %s, more than %s", name, times[len(times)-1].Round(time.Millisecond), limit.Round(time.Millisecond))
	}
}

// sorted are the times of a figure.
func (s *stage) sorted(name string) []time.Duration {
	for _, f := range s.figures {
		if f.name == name {
			return slices.Sorted(slices.Values(f.times))
		}
	}
	return nil
}

// electionLimit is how soon every partition of a silent broker is led by another: a
// silent machine is noticed in 1.5 s, and all its groups have a leader 0.7 s later.
const electionLimit = 2200 * time.Millisecond

// replaced waits until the other brokers know of another leader in the place of one that
// fell silent, in every partition. No client's patience has a part in that.
func (s *stage) replaced(ctx context.Context, since time.Time, n int) error {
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
