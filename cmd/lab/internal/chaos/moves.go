//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/cmd/internal/durability"
)

const (
	// moveLimit bounds the wait for replicas that move.
	moveLimit = 90 * time.Second
	// askAgain is the pause between two requests for the same.
	askAgain = 50 * time.Millisecond
)

// assign asks for other replicas of partitions, until the cluster takes that.
func (s *stage) assign(ctx context.Context, replicas [][]int32) error {
	waiting, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	for {
		err := s.assignOnce(waiting, replicas)
		if err == nil || !rest(waiting, askAgain) {
			return err
		}
	}
}

// assignOnce is one request of assign. Partitions without replicas are left alone.
func (s *stage) assignOnce(ctx context.Context, replicas [][]int32) error {
	var req kadm.AlterPartitionAssignmentsReq
	for p, brokers := range replicas {
		if len(brokers) > 0 {
			req.Assign(topic, int32(p), brokers)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 5*questionLimit)
	defer cancel()
	answers, err := s.admin.AlterPartitionAssignments(ctx, req)
	if err = errors.Join(err, answers.Error()); err != nil {
		return fmt.Errorf("move replicas: %w", err)
	}
	return nil
}

// awaitMoved waits until nothing moves any more and the replicas are those.
func (s *stage) awaitMoved(ctx context.Context, replicas [][]int32) error {
	waiting, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	since := time.Now()
	for {
		moving, err := s.moving(waiting)
		if err == nil && moving == 0 {
			st, looked := s.look(waiting, topic)
			if looked == nil && slices.EqualFunc(st.replicas, replicas, sameBrokers) {
				s.note("all replicas have moved", time.Since(since))
				return nil
			}
			err = errors.Join(looked, fmt.Errorf("the replicas are %v, not %v", st.replicas, replicas))
		}
		if !rest(waiting, askAgain) {
			return fmt.Errorf("%d partitions still move after %s: %w", moving, moveLimit, errors.Join(err, waiting.Err()))
		}
	}
}

// moving is how many partitions change their replicas.
func (s *stage) moving(ctx context.Context) (n int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*questionLimit)
	defer cancel()
	set := kadm.TopicsSet{}
	for p := range int32(partitions) {
		set.Add(topic, p)
	}
	moves, err := s.admin.ListPartitionReassignments(ctx, set)
	if err != nil {
		return 0, fmt.Errorf("list moves: %w", err)
	}
	moves.Each(func(kadm.ListPartitionReassignmentsResponse) { n++ })
	return n, nil
}

// sameBrokers compares two sets.
func sameBrokers(a, b []int32) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// without is the replicas with a broker that has none of a partition in the place of
// the one that goes.
func (s *stage) without(ctx context.Context, gone int) ([][]int32, error) {
	st, err := s.look(ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, brokers := range st.replicas {
		i := slices.Index(brokers, int32(gone))
		if i < 0 {
			continue
		}
		for _, n := range s.others(gone) {
			if !slices.Contains(brokers, int32(n)) {
				brokers[i] = int32(n)
				break
			}
		}
	}
	return st.replicas, nil
}

// removedBroker replaces a leader that nobody reaches. When it is back it knows nothing
// of that, and must not disturb the groups that go on without it.
func removedBroker(ctx context.Context, s *stage) error {
	n, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	since := time.Now()
	if err := errors.Join(s.plug(n, false), s.replaced(ctx, since, n)); err != nil {
		return err
	}
	s.outlived(ctx, since, "a broker fell silent")
	replicas, err := s.without(ctx, n)
	if err != nil {
		return err
	}
	if err := errors.Join(s.assign(ctx, replicas), s.awaitMoved(ctx, replicas)); err != nil {
		return err
	}
	s.electPreferred(ctx, topic, partitions) // so that nobody moves leaderships meanwhile
	rest(ctx, time.Second)
	return s.keepsLeaders(ctx, "a replaced broker came back", func() error {
		since = time.Now()
		if err := s.plug(n, true); err != nil {
			return err
		}
		s.resumed(ctx, since, "the replaced broker came back")
		rest(ctx, 8*time.Second)
		return nil
	})
}

// quarrelledMoves lets two clients want different replicas at the same time, while the
// leaders that carry it out are killed. One history is what must come of it.
func quarrelledMoves(ctx context.Context, s *stage) error {
	st, err := s.look(ctx, topic)
	if err != nil {
		return err
	}
	first, taken := st.replicas, 0
	for i := range 5 {
		n, err := s.leader(ctx, topic, i)
		if err != nil {
			return err
		}
		other, err := s.without(ctx, 1+s.rng.IntN(s.cluster.Nodes()))
		if err != nil {
			return err
		}
		var quarrel sync.WaitGroup
		var errs [2]error
		for j, replicas := range [][][]int32{first, other} {
			quarrel.Go(func() { errs[j] = s.assignOnce(ctx, replicas) })
		}
		rest(ctx, time.Duration(s.rng.IntN(300))*time.Millisecond)
		if err := s.cluster.Kill(n); err != nil {
			return err
		}
		since := time.Now()
		quarrel.Wait()
		for _, err := range errs {
			if err == nil {
				taken++
			}
		}
		s.resumed(ctx, since, "SIGKILL of a leader that moves replicas")
		if err := s.restart(ctx, n); err != nil {
			return err
		}
	}
	s.tell("changes taken of those that were asked for", "%d of 10", taken)
	if taken == 0 {
		s.faults.Add(durability.CE, "no change was taken: nothing was shown")
	}
	return errors.Join(s.assign(ctx, first), s.awaitMoved(ctx, first))
}

// replacedBroker replaces a broker that is dead. While its replicas are made anew
// elsewhere, another one is killed, and some partitions have no majority for a while.
func replacedBroker(ctx context.Context, s *stage) error {
	dead, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	if err := s.cluster.Kill(dead); err != nil {
		return err
	}
	s.resumed(ctx, time.Now(), "SIGKILL of a leader")
	replicas, err := s.without(ctx, dead)
	if err != nil {
		return err
	}
	if err := s.assign(ctx, replicas); err != nil {
		return err
	}
	second := s.others(dead)[s.rng.IntN(s.cluster.Nodes()-1)]
	rest(ctx, time.Duration(s.rng.IntN(200))*time.Millisecond)
	if err := s.cluster.Kill(second); err != nil {
		return err
	}
	rest(ctx, 2*time.Second)
	if err := s.restart(ctx, second); err != nil {
		return err
	}
	s.resumed(ctx, time.Now(), "the second one is back")
	return s.awaitMoved(ctx, replicas)
}

// changingFactor changes the number of replicas, down to a single one, at load.
func changingFactor(ctx context.Context, s *stage) error {
	for _, factor := range []int{3, 1, 3, 5} {
		replicas := make([][]int32, partitions)
		for p := range replicas {
			for i := range factor {
				replicas[p] = append(replicas[p], int32(1+(p+i)%s.cluster.Nodes()))
			}
		}
		since := time.Now()
		if err := errors.Join(s.assign(ctx, replicas), s.awaitMoved(ctx, replicas)); err != nil {
			return err
		}
		s.resumed(ctx, since, "the number of replicas changed")
		if missing := s.waitInStep(ctx); missing != "" {
			s.faults.Add(durability.LV, "with %d replicas: %s", factor, missing)
		}
	}
	return nil
}
