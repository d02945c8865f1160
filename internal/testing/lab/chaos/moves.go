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

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// moveLimit bounds the wait for a reassignment.
	moveLimit = 90 * time.Second
	// retryInterval is the pause before a request is repeated.
	retryInterval = 50 * time.Millisecond
)

// assign requests a reassignment, and retries until the cluster accepts it.
func (s *testbed) assign(ctx context.Context, replicas [][]int32) error {
	waiting, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	for {
		err := s.assignOnce(waiting, replicas)
		if err == nil || !timeutil.Sleep(waiting, retryInterval) {
			return err
		}
	}
}

// assignOnce is one request of assign. Partitions without replicas are left alone.
func (s *testbed) assignOnce(ctx context.Context, replicas [][]int32) error {
	var req kadm.AlterPartitionAssignmentsReq
	for p, brokers := range replicas {
		if len(brokers) > 0 {
			req.Assign(topic, int32(p), brokers)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 5*requestLimit)
	defer cancel()
	answers, err := s.admin.AlterPartitionAssignments(ctx, req)
	if err = errors.Join(err, answers.Error()); err != nil {
		return fmt.Errorf("move replicas: %w", err)
	}
	return nil
}

// awaitMoved waits until no reassignment is in progress and the partitions have these replicas.
func (s *testbed) awaitMoved(ctx context.Context, replicas [][]int32) error {
	waiting, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	since := time.Now()
	for {
		moving, err := s.moving(waiting)
		if err == nil && moving == 0 {
			st, looked := s.describe(waiting, topic)
			if looked == nil && slices.EqualFunc(st.replicas, replicas, sameBrokers) {
				s.note("all replicas have moved", time.Since(since))
				return nil
			}
			err = errors.Join(looked, fmt.Errorf("the replicas are %v, not %v", st.replicas, replicas))
		}
		if !timeutil.Sleep(waiting, retryInterval) {
			return fmt.Errorf("%d partitions still move after %s: %w", moving, moveLimit, errors.Join(err, waiting.Err()))
		}
	}
}

// moving returns how many partitions are being reassigned.
func (s *testbed) moving(ctx context.Context) (n int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*requestLimit)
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

// without returns the assignment in which each replica on broker gone is replaced by one on a
// broker that does not have the partition.
func (s *testbed) without(ctx context.Context, gone int) ([][]int32, error) {
	st, err := s.describe(ctx, topic)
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

// removedBroker replaces an unreachable leader. When it comes back it does not know that, and must
// not disturb the groups that removed it.
func removedBroker(ctx context.Context, s *testbed) error {
	n, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	since := time.Now()
	if err := errors.Join(s.plug(n, false), s.replaced(ctx, since, n)); err != nil {
		return err
	}
	s.resumedAfterSilence(ctx, since, "a broker fell silent")
	replicas, err := s.without(ctx, n)
	if err != nil {
		return err
	}
	if err := errors.Join(s.assign(ctx, replicas), s.awaitMoved(ctx, replicas)); err != nil {
		return err
	}
	s.electPreferred(ctx, topic, partitions) // so that no leadership moves meanwhile
	timeutil.Sleep(ctx, time.Second)
	return s.keepsLeaders(ctx, "a replaced broker came back", func() error {
		since = time.Now()
		if err := s.plug(n, true); err != nil {
			return err
		}
		s.resumed(ctx, since, "the replaced broker came back")
		timeutil.Sleep(ctx, 8*time.Second)
		return nil
	})
}

// competingMoves has two clients request different assignments at once, while the leaders that
// carry them out are killed. The result must be a single history.
func competingMoves(ctx context.Context, s *testbed) error {
	st, err := s.describe(ctx, topic)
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
		timeutil.Sleep(ctx, time.Duration(s.rng.IntN(300))*time.Millisecond)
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

// replacedBroker replaces a dead broker. While its replicas are rebuilt elsewhere, another broker
// is killed, and some partitions have no majority for a while.
func replacedBroker(ctx context.Context, s *testbed) error {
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
	timeutil.Sleep(ctx, time.Duration(s.rng.IntN(200))*time.Millisecond)
	if err := s.cluster.Kill(second); err != nil {
		return err
	}
	timeutil.Sleep(ctx, 2*time.Second)
	if err := s.restart(ctx, second); err != nil {
		return err
	}
	s.resumed(ctx, time.Now(), "the second one is back")
	return s.awaitMoved(ctx, replicas)
}

// changingFactor changes the replication factor under load, down to 1.
func changingFactor(ctx context.Context, s *testbed) error {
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
		if missing := s.waitInSync(ctx); missing != "" {
			s.faults.Add(durability.LV, "with %d replicas: %s", factor, missing)
		}
	}
	return nil
}
