package soak

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
)

const (
	// slowResume is the pause in writes above which a line is printed.
	slowResume = durability.ResumeLimit / 2
	// resumeLimit bounds the wait for writes. The tighter, promised limit is checked afterward.
	resumeLimit = time.Minute
	// maxDown and maxRest bound how long brokers stay down and are left alone.
	maxDown = 1500 * time.Millisecond
	maxRest = 2 * time.Second
	// awaitEndedEvery is the number of faults between two looks for stuck transactions. It is above
	// one, so that faults also meet the transactions that an earlier fault left open.
	awaitEndedEvery = 3
	// longRun is the -duration from which a run goes on until a zombie member was fenced.
	longRun = 5 * time.Minute
)

// fault is something that the nemesis does to brokers.
type fault struct {
	name string
	// weight is its relative frequency.
	weight int
	// victims is how many brokers it hits; the first is the leader of a partition.
	victims int
	// kill selects SIGKILL instead of SIGTERM.
	kill bool
	// again kills the broker once more while it starts.
	again bool
	// pause suspends the broker instead of ending it.
	pause bool
}

var faultKinds = []fault{
	{name: "SIGKILL a leader", weight: 56, victims: 1, kill: true},
	{name: "SIGKILL all three", weight: 14, victims: 3, kill: true},
	{name: "SIGKILL two", weight: 8, victims: 2, kill: true},
	{name: "SIGKILL a leader, and again while it starts", weight: 8, victims: 1, kill: true, again: true},
	{name: "SIGTERM a leader", weight: 9, victims: 1},
	{name: "SIGTERM all three", weight: 5, victims: 3},
	{name: "SIGSTOP a leader", weight: 12, victims: 1, pause: true},
}

// runNemesis injects faults until the run has reached its minimums.
func (s *soak) runNemesis(ctx context.Context) error {
	if took, quiet := s.load.Gaps().WaitResumed(ctx, s.began); len(quiet) > 0 {
		return fmt.Errorf("partitions %v took no record in %s: %w", quiet, took, ctx.Err())
	}
	report := time.NewTicker(progressInterval)
	defer report.Stop()
	for injected := 1; !s.enough(); injected++ {
		select {
		case <-report.C:
			s.progress()
		case <-s.faults.Any():
			return errors.New("stopped at the first broken promise")
		default:
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if s.delayedEnough() {
			s.links.end()
		}
		if err := s.inject(ctx, s.draw()); err != nil {
			return err
		}
		if injected%awaitEndedEvery == 0 {
			if err := s.awaitEnded(ctx); err != nil {
				return err
			}
		}
		s.sleepUpTo(ctx, maxRest)
	}
	return nil
}

// awaitEnded holds the next fault back until the open transactions have ended and the queue
// moves, because it might free what is stuck.
func (s *soak) awaitEnded(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	if err := s.transactions.AwaitEnded(waiting); err != nil {
		return err
	}
	return errors.Join(s.queue.AwaitAccepts(waiting), s.keyed.AwaitAppends(waiting))
}

// enough reports whether the run has reached all three minimums. A long run must also have fenced
// a zombie.
func (s *soak) enough() bool {
	if s.duration >= longRun && s.transactions.Moves()[txnload.ZombieFenced] == 0 {
		return false
	}
	return time.Since(s.began) >= s.duration && s.kills >= s.options.kills && s.ledger.Counts().Acknowledged >= s.records
}

// delayedEnough reports whether the rest of the run is for short links, on which brokers replicate
// otherwise.
func (s *soak) delayedEnough() bool {
	return time.Since(s.began) >= s.duration/2 && s.pipelined.Total() > 0
}

// draw picks the next fault.
func (s *soak) draw() fault {
	total := 0
	for _, m := range faultKinds {
		total += m.weight
	}
	n := s.rng.IntN(total)
	for _, m := range faultKinds {
		if n -= m.weight; n < 0 {
			return m
		}
	}
	return faultKinds[0]
}

// inject injects a fault, and restarts its victims.
func (s *soak) inject(ctx context.Context, m fault) error {
	leader, err := s.leader(ctx, s.rng.IntN(partitions))
	if err != nil {
		return err
	}
	if m.pause {
		if err = s.pause(ctx, leader); err == nil {
			s.resumed(ctx, time.Now(), "SIGCONT after "+m.name)
		}
		return err
	}
	victims := []int{leader}
	for _, i := range s.rng.Perm(s.cluster.Nodes()) {
		if i+1 != leader && len(victims) < m.victims {
			victims = append(victims, i+1)
		}
	}
	if err := s.end(ctx, m, victims); err != nil {
		return err
	}
	since := time.Now()
	if m.kill {
		s.kills++
	}
	if len(victims) == 1 {
		s.resumed(ctx, since, m.name)
	}
	s.sleepUpTo(ctx, maxDown)
	if m.again {
		if err := s.cluster.StartNode(victims[0]); err != nil {
			return err
		}
		s.sleepUpTo(ctx, 300*time.Millisecond)
		if err := s.cluster.Kill(victims[0]); err != nil {
			return err
		}
		s.kills++
	}
	majority, err := s.start(ctx, victims)
	if err != nil {
		return err
	}
	s.resumed(ctx, majority, "restart after "+m.name)
	return nil
}

// end kills or stops brokers at the same moment.
func (s *soak) end(ctx context.Context, m fault, victims []int) error {
	errs := make([]error, len(victims))
	var ending sync.WaitGroup
	for i, n := range victims {
		ending.Go(func() {
			if m.kill {
				errs[i] = s.cluster.Kill(n)
				return
			}
			stopping, cancel := context.WithTimeout(ctx, stopLimit)
			defer cancel()
			errs[i] = s.cluster.Stop(stopping, n)
		})
	}
	ending.Wait()
	return firstOf(errs)
}

// start starts brokers in random order and waits until all are ready. It returns the time at which
// a majority of the cluster was.
func (s *soak) start(ctx context.Context, down []int) (majority time.Time, err error) {
	missing := 2 - (s.cluster.Nodes() - len(down)) // of a majority
	begin := time.Now()
	for _, i := range s.rng.Perm(len(down)) {
		if err := s.cluster.StartNode(down[i]); err != nil {
			return begin, err
		}
		s.sleepUpTo(ctx, 200*time.Millisecond)
	}
	ready := make(chan time.Time, len(down))
	errs := make([]error, len(down))
	var waiting sync.WaitGroup
	for i, n := range down {
		waiting.Go(func() {
			errs[i] = s.cluster.WaitReady(ctx, n)
			ready <- time.Now()
		})
	}
	waiting.Wait()
	for range missing {
		majority = <-ready
	}
	if missing <= 0 {
		majority = begin
	}
	return majority, firstOf(errs)
}

// resumed checks that writes resume in time.
func (s *soak) resumed(ctx context.Context, since time.Time, after string) {
	waiting, cancel := context.WithTimeout(ctx, resumeLimit)
	defer cancel()
	took := s.load.MustResume(waiting, since, after)
	s.resumes[after] = append(s.resumes[after], took)
	if took > slowResume {
		fmt.Printf("  %s: writes resumed after %s\n", after, took.Round(time.Millisecond))
	}
}

// leader returns the node that leads a partition.
func (s *soak) leader(ctx context.Context, partition int) (int, error) {
	client, err := kgo.NewClient(s.user.Options(kgo.SeedBrokers(s.cluster.Addrs()...))...)
	if err != nil {
		return 0, fmt.Errorf("open client: %w", err)
	}
	defer client.Close()
	waiting, cancel := context.WithTimeout(ctx, resumeLimit)
	defer cancel()
	for {
		topics, err := kadm.NewClient(client).ListTopics(waiting, topic)
		if err == nil {
			if n := int(topics[topic].Partitions[int32(partition)].Leader); n >= 1 && n <= s.cluster.Nodes() {
				return n, nil
			}
		}
		if !s.sleepUpTo(waiting, 100*time.Millisecond) {
			return 0, fmt.Errorf("partition %d has no leader: %w", partition, waiting.Err())
		}
	}
}

// sleepUpTo waits for a random time up to longest. It returns false if ctx has ended.
func (s *soak) sleepUpTo(ctx context.Context, longest time.Duration) bool {
	select {
	case <-time.After(time.Duration(s.rng.Int64N(int64(longest)))):
		return true
	case <-ctx.Done():
		return false
	}
}

func firstOf(errs []error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
