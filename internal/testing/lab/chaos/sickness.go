//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/latency"
	"github.com/millrace/millrace/internal/testing/machines"
	"github.com/millrace/millrace/internal/timeutil"
)

// workedRoundWithin is how soon after a broker has fallen sick clients must have their usual latency.
const workedRoundWithin = 15 * time.Second

// sickness keeps a broker sick until ctx ends. Faults of the network may be left to heal.
type sickness func(ctx context.Context, s *testbed, n int) error

// workingRound returns a scenario in which the metadata's leader falls sick. After a time, new clients
// must have their usual latency, and health must say something.
func workingRound(sick sickness, after time.Duration, says string) func(context.Context, *testbed) error {
	return func(ctx context.Context, s *testbed) error {
		created, err := s.admin.CreateTopic(ctx, latency.Partitions, int16(s.scenario.factor()), nil, latency.Topic)
		if err = errors.Join(err, created.Err); err != nil {
			return err
		}
		usual, err := s.measure(ctx)
		if err != nil {
			return err
		}
		cluster, err := s.admin.BrokerMetadata(ctx)
		if err != nil {
			return err
		}

		sickly, cure := context.WithCancel(ctx)
		ended := make(chan error, 1)
		go func() { ended <- sick(sickly, s, int(cluster.Controller)) }()

		timeutil.Sleep(ctx, after)
		err = s.checkWorkedRound(ctx, usual, says)
		cure()
		return errors.Join(err, <-ended)
	}
}

// checkWorkedRound compares the latency with the usual one, and reads health and the events.
func (s *testbed) checkWorkedRound(ctx context.Context, usual latency.Medians, says string) error {
	began := time.Now()
	now, err := s.measure(ctx)
	if err != nil {
		return err
	}
	s.note("the new clients' whole work", time.Since(began))
	s.tell("write, commit and transaction, to the usual", "%.2f of %v", now.Ratios(usual), usual)

	_, healthErr := s.awaitHealth(ctx, says)
	_, eventsErr := awaitText(ctx, "cluster events", "it is impaired", func() string {
		events, _ := s.millrace(ctx, "cluster", "events") // An error is in the text too.
		return events
	})
	return errors.Join(now.Check(usual), healthErr, eventsErr)
}

// measure returns the latency of clients that start now.
func (s *testbed) measure(ctx context.Context) (latency.Medians, error) {
	const samples = 31
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	return latency.Measure(ctx, s.cluster.Addrs(), samples, s.cluster.Admin().Options()...)
}

// slowDisk makes a broker's writes wait for 400 ms on average.
func slowDisk(ctx context.Context, s *testbed, n int) error {
	return s.volumes[n-1].Slow(ctx, 800*time.Millisecond, 5*time.Millisecond)
}

// processorQuota stops a broker for 0.7 s of every 0.75 s.
func processorQuota(ctx context.Context, s *testbed, n int) error {
	for timeutil.Sleep(ctx, 50*time.Millisecond) {
		if err := s.pause(n); err != nil {
			return err
		}
		timeutil.Sleep(ctx, 700*time.Millisecond)
		if err := s.resume(n); err != nil {
			return err
		}
	}
	return nil
}

func wrongMTU(_ context.Context, s *testbed, n int) error {
	return s.network.Lose(machines.LargeFrames, apart([]int{n}, s.others(n))...)
}

func brokenLink(_ context.Context, s *testbed, n int) error {
	return s.network.Lose(100, link{From: n, To: slices.Max(s.others(n))})
}

// crashLoop kills a broker every 7 s.
func crashLoop(ctx context.Context, s *testbed, n int) error {
	for {
		if err := errors.Join(s.cluster.Kill(n), s.cluster.StartNode(n)); err != nil {
			return err
		}
		if !timeutil.Sleep(ctx, 7*time.Second) {
			return nil
		}
	}
}

// relapses makes a broker sick every other minute for 20 minutes. It may be impaired anew only four times.
func relapses(ctx context.Context, s *testbed) error {
	const patient, limit = 1, 4
	for range 10 {
		minute, cure := context.WithTimeout(ctx, time.Minute)
		err := processorQuota(minute, s, patient)
		cure()
		if err != nil {
			return err
		}
		timeutil.Sleep(ctx, time.Minute)
	}

	events, err := s.millrace(ctx, "cluster", "events")
	if err != nil {
		return err
	}
	times := strings.Count(events, "it is impaired")
	s.tell("times impaired", "%d", times)
	if times == 0 || times > limit {
		return fmt.Errorf("the broker became impaired %d times:\n%s", times, events)
	}
	return nil
}

// withoutVerdict returns a scenario after which no broker may have been impaired, and nothing have moved.
func withoutVerdict(play func(context.Context, *testbed) error) func(context.Context, *testbed) error {
	return func(ctx context.Context, s *testbed) error {
		if err := play(ctx, s); err != nil {
			return err
		}

		events, err := s.millrace(ctx, "cluster", "events")
		return errors.Join(err, durability.CheckNoVerdict(events))
	}
}
