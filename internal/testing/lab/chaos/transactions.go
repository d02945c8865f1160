//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/internal/testing/lab/proxy"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// markerDelay slows the links between brokers, so that a kill can fall between two markers.
	markerDelay = 10 * time.Millisecond
	// leastMoves is how often the move of a scenario must be made.
	leastMoves = 20
)

// startTransactions starts the transactional load, which is light beside the other one.
func (s *testbed) startTransactions(ctx context.Context) error {
	config := txnload.Config{
		Seeds: s.cluster.Addrs(), Dial: s.user.Dial, Seed: s.rng.Uint64(), Partitions: 3, Writers: 1, Favor: s.scenario.favor,
		Pause: 100 * time.Millisecond, Patience: 3 * time.Second, Timeout: 8 * time.Second,
	}
	if s.scenario.transactional {
		config.Writers, config.Pause = 3, 20*time.Millisecond
	}
	if s.scenario.flaky {
		config.Dial = s.flakyLogin
	}
	if err := config.CreateTopics(ctx, s.admin, int16(s.scenario.factor())); err != nil {
		return err
	}
	s.transactions = txnload.Start(config, s.faults)
	return s.awaitCommits(ctx)
}

// awaitCommits waits until every transactional producer commits.
func (s *testbed) awaitCommits(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, resumeLimit)
	defer cancel()
	return s.transactions.AwaitCommits(waiting)
}

// awaitEnded waits until the open transactions have ended. The faults must be healed.
func (s *testbed) awaitEnded(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	return s.transactions.AwaitEnded(waiting)
}

// verifyTransactions ends the transactional load, and checks its history.
func (s *testbed) verifyTransactions(ctx context.Context) error {
	if err := s.awaitCommits(ctx); err != nil {
		return err
	}
	if err := s.awaitEnded(ctx); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	if err := s.transactions.Drain(waiting); err != nil {
		return err
	}
	s.tell("transactions", "%s", s.transactions)
	return s.transactions.Verify(waiting)
}

// killAtCommit kills a transaction's coordinator up to some time after it has responded to a
// commit, and returns it.
func (s *testbed) killAtCommit(ctx context.Context, within time.Duration) (int, error) {
	select {
	case n := <-s.transactions.Commits():
		timeutil.Sleep(ctx, time.Duration(s.rng.Int64N(int64(within))))
		return int(n), s.cluster.Kill(int(n))
	case <-ctx.Done():
		return 0, errors.New("no transaction is committed")
	}
}

// killCoordinatorAtCommit is killAtCommit with the recovery from it.
func (s *testbed) killCoordinatorAtCommit(ctx context.Context, within time.Duration) error {
	n, err := s.killAtCommit(ctx, within)
	if err != nil {
		return err
	}
	since := time.Now()
	if err := s.awaitCommits(ctx); err != nil {
		return err
	}
	s.note("all producers commit after SIGKILL of a coordinator", time.Since(since))
	if err := s.restart(ctx, n); err != nil {
		return err
	}
	return s.awaitEnded(ctx)
}

// killBetweenMarkers kills coordinators whose decision is durable while none or some of its markers
// are. A marker for another broker's partition crosses a link four times.
func killBetweenMarkers(ctx context.Context, s *testbed) error {
	for _, p := range s.proxies {
		p.Set(proxy.Impairment{Delay: markerDelay, Jitter: markerDelay / 2})
	}
	for range 10 {
		if err := s.killCoordinatorAtCommit(ctx, 4*markerDelay); err != nil {
			return err
		}
	}
	return nil
}

// killCoordinatorAndLeader kills a coordinator at a commit, and with it the leader of a partition
// that its markers go to.
func killCoordinatorAndLeader(ctx context.Context, s *testbed) error {
	for i := range 6 {
		leader, err := s.leader(ctx, txnload.InputTopic, i%3)
		if err != nil {
			return err
		}
		coordinator, err := s.killAtCommit(ctx, time.Millisecond)
		if err = errors.Join(err, s.cluster.Kill(leader)); err != nil {
			return err
		}
		timeutil.Sleep(ctx, time.Second)
		if err := errors.Join(s.cluster.StartNode(leader), s.restart(ctx, coordinator), s.cluster.WaitReady(ctx, leader)); err != nil {
			return err
		}
		if err := s.awaitCommits(ctx); err != nil {
			return err
		}
		if err := s.awaitEnded(ctx); err != nil {
			return err
		}
	}
	return nil
}

// repeatMove kills coordinators while the producers keep making the scenario's move.
func repeatMove(ctx context.Context, s *testbed) error {
	made := func() int { return s.transactions.Moves()[s.scenario.favor] }
	for kills := 0; kills < 4 || made() < leastMoves; kills++ {
		if !timeutil.Sleep(ctx, time.Second) {
			return fmt.Errorf("only %d times: %s", made(), s.scenario.favor)
		}
		if err := s.killCoordinatorAtCommit(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
	s.tell(string(s.scenario.favor), "%d times", made())
	return nil
}

// fenceInstancesAndMembers is repeatMove, and goes on until the group has fenced a zombie too.
func fenceInstancesAndMembers(ctx context.Context, s *testbed) error {
	if err := repeatMove(ctx, s); err != nil {
		return err
	}
	fenced := func() int { return s.transactions.Moves()[txnload.ZombieFenced] }
	for fenced() == 0 {
		if !timeutil.Sleep(ctx, time.Second) {
			return fmt.Errorf("never: %s", txnload.ZombieFenced)
		}
	}
	s.tell(string(txnload.ZombieFenced), "%d times", fenced())
	return nil
}
