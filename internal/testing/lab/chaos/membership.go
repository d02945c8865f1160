//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

// movingLeadership keeps electing the preferred leaders while kills move leadership elsewhere.
func movingLeadership(ctx context.Context, s *testbed) error {
	moved := 0
	for i := range 6 {
		n, err := s.leader(ctx, topic, i%partitions)
		if err != nil {
			return err
		}
		if err := s.cluster.Kill(n); err != nil {
			return err
		}
		s.resumed(ctx, time.Now(), "SIGKILL of a leader")
		if err := s.restart(ctx, n); err != nil {
			return err
		}
		until := time.Now().Add(3 * time.Second)
		for time.Now().Before(until) && ctx.Err() == nil {
			moved += s.electPreferred(ctx, topic, partitions)
			timeutil.Sleep(ctx, 50*time.Millisecond)
		}
	}
	s.tell("leaders moved on request", "%d", moved)
	if moved == 0 {
		s.faults.Add(durability.CE, "no leader moved: nothing was shown")
	}
	return nil
}

// electPreferred moves leadership to the preferred replicas, and returns for how many partitions.
func (s *testbed) electPreferred(ctx context.Context, name string, count int) (moved int) {
	asking, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	set := kadm.TopicsSet{}
	for p := range int32(count) {
		set.Add(name, p)
	}
	results, err := s.admin.ElectLeaders(asking, kadm.ElectPreferredReplica, set)
	if err != nil {
		return 0
	}
	for _, p := range results[name] {
		if p.Err == nil {
			moved++
		}
	}
	return moved
}

// foreignBroker replaces a broker with one of another cluster at the same address. The remaining
// two must keep serving, and the foreign one must receive nothing. If the cluster is secure, the
// foreign one has a CA of its own.
func foreignBroker(ctx context.Context, s *testbed) error {
	const gone = 3
	if err := s.cluster.Kill(gone); err != nil {
		return err
	}
	s.resumed(ctx, time.Now(), "SIGKILL of a broker")
	ports := localcluster.Ports{Kafka: 9092, RPC: 33145, HTTP: 9644}
	if !s.cluster.Secure() {
		ports.Kafka++ // without TLS, a client trusts any broker at a bootstrap address, and joins its groups
	}
	other, err := localcluster.New(localcluster.Config{
		Binary: s.binary, Dir: s.dir + "/foreign", Ports: []localcluster.Ports{ports},
		Hosts: []string{s.network.Address(gone)}, Secure: s.cluster.Secure(),
		Wrap: func(_ int, line []string) []string { return s.network.Wrap(gone, line) },
	})
	if err != nil {
		return err
	}
	if err := other.Start(ctx); err != nil {
		return errors.Join(err, other.Close(ctx))
	}
	timeutil.Sleep(ctx, 5*time.Second)
	s.resumed(ctx, time.Now(), "a stranger has the address of a broker")
	st, err := s.describe(ctx, topic)
	if err == nil {
		for p, leader := range st.leaders {
			if leader == gone {
				s.faults.Add(durability.CE, "partition %d is led by the broker that is gone", p)
			}
		}
	}
	stopping, cancel := context.WithTimeout(ctx, stopLimit)
	defer cancel()
	if err := other.Close(stopping); err != nil {
		return fmt.Errorf("the broker of the other cluster: %w", err)
	}
	return s.restart(ctx, gone)
}
