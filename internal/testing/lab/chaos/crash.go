//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/timeutil"
)

func killLeaders(ctx context.Context, s *testbed) error {
	for i := range 8 {
		n, err := s.leader(ctx, topic, i%partitions)
		if err != nil {
			return err
		}
		if err := s.killed(ctx, n); err != nil {
			return err
		}
		timeutil.Sleep(ctx, time.Second)
		if err := s.restart(ctx, n); err != nil {
			return err
		}
		if missing := s.waitInSync(ctx); missing != "" {
			return errors.New(missing)
		}
	}
	s.calm(ctx) // also after the last restart
	s.promise(killGap, killMedian, killLongest)
	s.within(returnGap, returnLongest)
	return nil
}

// killHundredLeaders tests the consumer with auto.offset.reset=latest, which must receive every
// record once, and the gap that an idempotent producer sees.
func killHundredLeaders(ctx context.Context, s *testbed) error {
	for i := range 100 {
		n, err := s.leader(ctx, topic, i%partitions)
		if err != nil {
			return err
		}
		if err := s.killed(ctx, n); err != nil {
			return err
		}
		if err := s.restart(ctx, n); err != nil {
			return err
		}
	}
	s.promise(killGap, killMedian, killLongest)
	return nil
}

func killAll(ctx context.Context, s *testbed) error {
	for range 4 {
		var ending sync.WaitGroup
		errs := make([]error, s.cluster.Nodes())
		for i := range errs {
			ending.Go(func() { errs[i] = s.cluster.Kill(i + 1) })
		}
		ending.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
		for _, i := range s.rng.Perm(s.cluster.Nodes()) {
			if err := s.cluster.StartNode(i + 1); err != nil {
				return err
			}
			timeutil.Sleep(ctx, time.Duration(s.rng.IntN(300))*time.Millisecond)
		}
		for _, n := range s.others() {
			if err := s.cluster.WaitReady(ctx, n); err != nil {
				return err
			}
		}
		s.resumed(ctx, time.Now(), "all brokers are ready again")
		timeutil.Sleep(ctx, 500*time.Millisecond)
	}
	return nil
}

// pausedMajorities is the recipe that made another system serve two histories: each
// majority of five knows only what it saw itself.
func pausedMajorities(ctx context.Context, s *testbed) error {
	created, err := s.admin.CreateTopic(ctx, 1, int16(s.scenario.factor()), nil, newClientTopic)
	if err = errors.Join(err, created.Err); err != nil {
		return err
	}

	for range 2 {
		order := s.rng.Perm(5)
		a, b, c, d, e := order[0]+1, order[1]+1, order[2]+1, order[3]+1, order[4]+1
		if err := errors.Join(s.pause(a), s.pause(b)); err != nil {
			return err
		}
		timeutil.Sleep(ctx, 2*time.Second)
		if err := s.cluster.Kill(c); err != nil {
			return err
		}
		if err := errors.Join(s.resume(a), s.resume(b), s.pause(d), s.pause(e)); err != nil {
			return err
		}
		timeutil.Sleep(ctx, 4*time.Second) // a and b alone are no majority
		if err := s.majority(ctx, c, d, e); err != nil {
			return err
		}
		if err := errors.Join(s.resume(d), s.resume(e)); err != nil {
			return err
		}
		if missing := s.waitInSync(ctx); missing != "" {
			return errors.New(missing)
		}
	}
	return nil
}

// majorityLimit is how soon every partition must have a leader once a majority is back: a broker
// starts, and learns that two of the others are silent.
const majorityLimit = 5 * time.Second

// oldClientLimit is how soon a client must then write again that has requests in flight to the silent
// brokers. For each of those it tries to connect twice, a second each, before it refreshes its metadata.
const oldClientLimit = majorityLimit + 15*time.Second

// newClientTopic is for the writes that the load does not know.
const newClientTopic = "new-client"

// writeAsNewClient fails unless a client that begins at a broker writes a second after the leaders
// are due. since is when there was a majority again.
func (s *testbed) writeAsNewClient(ctx context.Context, n int, since time.Time) error {
	const limit = majorityLimit + time.Second
	client, err := kgo.NewClient(s.cluster.Admin().Options(kgo.SeedBrokers(s.cluster.Addrs()[n-1]), kgo.MetadataMinAge(10*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer client.Close()

	written := make(chan error, 1)
	client.Produce(ctx, &kgo.Record{Topic: newClientTopic}, func(_ *kgo.Record, err error) { written <- err })
	select {
	case err := <-written:
		s.note("a new client writes after a broker made a majority", time.Since(since))
		return err
	case <-time.After(limit - time.Since(since)):
		return fmt.Errorf("a new client has not written %v after there was a majority", limit)
	}
}

// majority starts a broker that completes a majority, while others are silent. It checks how soon there
// are leaders, and how soon new and old clients write.
func (s *testbed) majority(ctx context.Context, n int, silent ...int) error {
	since := time.Now()
	if err := s.cluster.StartNode(n); err != nil {
		return err
	}
	for p := range partitions {
		if _, err := s.leader(ctx, topic, p, silent...); err != nil {
			return fmt.Errorf("with a majority that was dead or silent before: %w", err)
		}
	}
	took := time.Since(since)
	s.note("leaders for all partitions after a broker made a majority", took)
	if took > majorityLimit {
		s.faults.Add(durability.LV, "some partition had no leader for %s after there was a majority", took.Round(time.Millisecond))
	}
	if err := s.writeAsNewClient(ctx, n, since); err != nil {
		return err
	}

	waiting, cancel := context.WithDeadline(ctx, since.Add(oldClientLimit))
	defer cancel()
	took, quiet := s.load.Gaps().WaitResumed(waiting, since)
	s.note("writes go on after a broker made a majority", took)
	if len(quiet) > 0 && ctx.Err() == nil {
		s.faults.Add(durability.LV, "partitions %v take no writes %s after there was a majority", quiet, took.Round(time.Millisecond))
	}
	return nil
}

func killWhileRecovering(ctx context.Context, s *testbed) error {
	n, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	if err := s.cluster.Kill(n); err != nil {
		return err
	}
	s.resumed(ctx, time.Now(), "SIGKILL of a leader")
	before, err := s.elections(ctx)
	if err != nil {
		return err
	}
	for range 20 {
		if err := s.cluster.StartNode(n); err != nil {
			return err
		}
		timeutil.Sleep(ctx, time.Duration(1+s.rng.IntN(150))*time.Millisecond)
		if err := s.cluster.Kill(n); err != nil {
			return err
		}
	}
	after, err := s.elections(ctx)
	if err != nil {
		return err
	}
	s.needless(after-before, "a broker was killed again and again")
	return s.restart(ctx, n)
}

func stopLeaders(ctx context.Context, s *testbed) error {
	for i := range 6 {
		n, err := s.leader(ctx, topic, i%partitions)
		if err != nil {
			return err
		}
		if err := s.stopped(ctx, n); err != nil {
			return err
		}
		if err := s.restart(ctx, n); err != nil {
			return err
		}
		if missing := s.waitInSync(ctx); missing != "" {
			return errors.New(missing)
		}
	}
	s.promise(stopGap, stopMedian, stopLongest)
	return nil
}

// killCoordinators kills the group's coordinator while its committed offsets are watched: an
// acknowledged commit must never go back.
func killCoordinators(ctx context.Context, s *testbed) error {
	for range 6 {
		n, err := s.coordinator(ctx)
		if err != nil {
			return err
		}
		if err := s.cluster.Kill(n); err != nil {
			return err
		}
		since, before := time.Now(), s.crowd.Group.CommittedSum()
		for s.crowd.Group.CommittedSum() <= before {
			if !timeutil.Sleep(ctx, 10*time.Millisecond) {
				s.faults.Add(durability.LV, "no position was committed after SIGKILL of the coordinator")
				return ctx.Err()
			}
		}
		s.note("commits go on after SIGKILL of the coordinator", time.Since(since))
		if err := s.restart(ctx, n); err != nil {
			return err
		}
		timeutil.Sleep(ctx, 500*time.Millisecond)
	}
	return nil
}

// coordinator returns the broker that coordinates the group.
func (s *testbed) coordinator(ctx context.Context) (int, error) {
	waiting, cancel := context.WithTimeout(ctx, leaderLimit)
	defer cancel()
	for {
		found := s.admin.FindGroupCoordinators(waiting, group)
		n := int(found[group].NodeID)
		if found[group].Err == nil && n >= 1 && n <= s.cluster.Nodes() && s.crowd.Group.CommittedSum() > 0 {
			return n, nil
		}
		if !timeutil.Sleep(waiting, 50*time.Millisecond) {
			return 0, fmt.Errorf("the group has no coordinator, or has committed nothing: %w", errors.Join(waiting.Err(), found[group].Err))
		}
	}
}

func rollingRestart(ctx context.Context, s *testbed) error {
	for range 6 {
		for _, n := range s.others() {
			if err := s.stopped(ctx, n); err != nil {
				return err
			}
			if err := s.restart(ctx, n); err != nil {
				return err
			}
			if missing := s.waitInSync(ctx); missing != "" {
				return errors.New(missing)
			}
		}
	}
	s.promise(stopGap, stopMedian, 0)
	return nil
}
