package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// lossyBrokers loses the response to its first request, and every request while it is cut off.
type lossyBrokers struct {
	deadletter.Brokers
	used, cutOff atomic.Bool
}

// RequestBroker implements deadletter.Brokers.
func (l *lossyBrokers) RequestBroker(ctx context.Context, node int32, request kmsg.Request) (kmsg.Response, error) {
	if !l.cutOff.Load() {
		if response, err := l.Brokers.RequestBroker(ctx, node, request); l.used.Swap(true) {
			return response, err
		}
	}
	return nil, io.EOF
}

func onLockCluster(t *testing.T, minSession string, test func(*testing.T, *rpcCluster, [16]byte)) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newRPCCluster(t)
		for i := range cluster.configs {
			cluster.configs[i].Settings["group.initial.rebalance.delay.ms"] = "3000"
			cluster.configs[i].Settings["group.min.session.timeout.ms"] = minSession
		}
		cluster.open(0, 1, 2)
		createTopic1(t, cluster.client(), "t", 2, 3) // a group of one partition has no initial delay
		topics, err := kadm.NewClient(cluster.client()).ListTopics(t.Context(), "t")
		apitest.Must(t, cmp.Or(err, topics.Error()))
		test(t, cluster, topics["t"].ID)
	})
}

func TestRedriveLockHasOneHolder(t *testing.T) {
	onLockCluster(t, "20000", func(t *testing.T, cluster *rpcCluster, topicID [16]byte) {
		holders := make(chan *deadletter.Lock, 4)
		try := func(through deadletter.Brokers) {
			if lock, err := deadletter.Acquire(t.Context(), through, "t", time.Minute); err == nil {
				t.Cleanup(lock.Release)
				holders <- lock
			} else if !errors.Is(err, deadletter.ErrLocked) {
				t.Error(err)
			}
		}
		var trying sync.WaitGroup
		for range 3 {
			client := admin.KgoTransport(cluster.client())
			trying.Go(func() { try(client) })
		}
		trying.Wait()
		other, group := admin.KgoTransport(cluster.client()), rules.RedriveGroup("t")
		coordinator := kadm.NewClient(cluster.client()).FindGroupCoordinators(t.Context(), group)[group]
		apitest.Must(t, coordinator.Err)
		for _, b := range cluster.brokers {
			if int32(b.host.Node()) == coordinator.NodeID {
				b.Kill()
			}
		}
		apitest.Elapse(time.Minute)
		if try(other); len(holders) != 1 {
			t.Fatalf("%d hold the lock", len(holders))
		}
		lock := <-holders
		apitest.Must(t, lock.Commit(t.Context(), topicID, map[int32]deadletter.Offset{0: {}}))
		lock.Release()

		interrupted, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := deadletter.Acquire(interrupted, other, "t", time.Minute); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("a join that ends within the initial delay: %v", err)
		}
		if try(other); len(holders) != 1 {
			t.Error("an interrupted join keeps the lock")
		}
	})
}

func TestRedriveLockFencesASilentHolder(t *testing.T) {
	onLockCluster(t, "6000", func(t *testing.T, cluster *rpcCluster, topicID [16]byte) {
		lossy := &lossyBrokers{Brokers: admin.KgoTransport(cluster.client())}
		first, err := deadletter.Acquire(t.Context(), lossy, "t", time.Minute)
		apitest.Must(t, err)
		defer first.Release()
		apitest.Must(t, first.Check(t.Context()))
		lossy.cutOff.Store(true)
		apitest.Elapse(11 * time.Second)
		second, err := deadletter.Acquire(t.Context(), admin.KgoTransport(cluster.client()), "t", time.Minute)
		apitest.Must(t, err)
		defer second.Release()
		lossy.cutOff.Store(false)
		for _, err := range []error{first.Check(t.Context()), first.Commit(t.Context(), topicID, map[int32]deadletter.Offset{0: {}})} {
			if !errors.Is(err, deadletter.ErrLockLost) {
				t.Errorf("the former holder gets %v", err)
			}
		}
		first.Release()
		apitest.Must(t, second.Check(t.Context()))
	})
}
