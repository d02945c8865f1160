package topics

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
)

// newCreator returns the Creator of the first of some brokers in a fake cluster.
func newCreator(t *testing.T, brokers int, settings map[string]string) (*Creator, *apitest.Node) {
	n := apitest.NewNode(t, apitest.Options{Brokers: brokers, Settings: settings})
	return NewCreator(Deps{Meta: n.Cluster, Router: n.Router, Configs: n.Configs, Logger: n.Logger, Stopping: n.Stopping,
		CatchUp:        func(context.Context, time.Duration) *apierror.Error { return nil },
		RecentView:     func(context.Context) *metadata.View { return n.Cluster.View() },
		AwaitBootstrap: func(context.Context) *apierror.Error { return nil },
	}), n
}

// Many clients that name a new topic at once create it once.
func TestAutomaticCreationHappensOnce(t *testing.T) {
	c, _ := newCreator(t, 1, nil)
	ids, attempts := make(chan segment.TopicID, 20), make(chan int16, 20)
	for range cap(ids) {
		go func() {
			topic, failure := c.Automatic(context.Background(), "new", func(code int16) { attempts <- code })
			if failure != nil {
				t.Error(failure)
				ids <- segment.TopicID{}
				return
			}
			ids <- topic.ID
		}()
	}
	first := <-ids
	for range cap(ids) - 1 {
		if id := <-ids; id != first || id.IsZero() {
			t.Fatalf("topics %s and %s", first, id)
		}
	}
	if count := len(attempts); count != 1 || <-attempts != 0 {
		t.Errorf("the audit would have %d creations, or a failed one", count)
	}
}

func TestInvalidCompactionKeysAreRejected(t *testing.T) {
	c, n := newCreator(t, 1, map[string]string{"log.cleaner.min.compaction.lag.ms": "1000"})
	for _, tt := range []struct {
		configs map[string]string
		refused bool
	}{
		{map[string]string{"min.compaction.lag.ms": "10", "max.compaction.lag.ms": "10"}, false},
		{map[string]string{"min.compaction.lag.ms": "10", "max.compaction.lag.ms": "9"}, true},
		{map[string]string{"max.compaction.lag.ms": "999"}, true},
		{map[string]string{"min.cleanable.dirty.ratio": "Infinity"}, true},
	} {
		_, failure := c.plan(n.Cluster.View(), &Spec{Name: "t", Partitions: 1, Factor: 1, Configs: tt.configs})
		if (failure != nil) != tt.refused || tt.refused && failure.Code != kerr.InvalidConfig.Code {
			t.Errorf("%v: %+v", tt.configs, failure)
		}
	}
	if _, err := configs.NewBroker(map[string]string{"log.cleaner.min.compaction.lag.ms": "10", "log.cleaner.max.compaction.lag.ms": "9"}); err == nil {
		t.Error("a broker takes defaults with which no topic can be created")
	}
}

func TestConcurrentCreationsFillTheLimitExactly(t *testing.T) {
	c, _ := newCreator(t, 1, map[string]string{"millrace.max.topics": "10"})
	var created atomic.Int32
	var requests sync.WaitGroup
	for i := range 30 {
		requests.Go(func() {
			if _, f := c.Create(t.Context(), &Spec{Name: fmt.Sprint("t", i), Partitions: 1, Factor: 1}); f == nil {
				created.Add(1)
			}
		})
	}
	if requests.Wait(); created.Load() != 10 {
		t.Errorf("%d topics were created", created.Load())
	}
}

// A creation waits for a partition's leader only while a majority of its brokers responds.
func TestCreationDoesNotWaitForSilentBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := newCreator(t, 3, nil)
		topic, done := n.Cluster.LeaderlessTopic(0, 1), make(chan struct{})
		go func() {
			defer close(done)
			c.AwaitLeaders(t.Context(), topic)
		}()
		for _, step := range []struct {
			silent metadata.NodeID
			waits  bool
		}{{3, true}, {2, false}} {
			synctest.Wait()
			n.Cluster.Mu.Lock()
			n.Cluster.Up[step.silent] = false
			n.Cluster.Mu.Unlock()
			select {
			case <-done:
				if step.waits {
					t.Fatal("it did not wait for two of three brokers")
				}
			case <-time.After(time.Second):
				if !step.waits {
					t.Fatal("it waits for one of three brokers")
				}
			}
		}
	})
}
