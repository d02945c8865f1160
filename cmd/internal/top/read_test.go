package top

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/timeutil"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually polls until look has nothing to object.
func eventually(t *testing.T, look func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for err := look(); err != nil; err = look() {
		if !timeutil.Sleep(ctx, 20*time.Millisecond) {
			t.Fatal(err)
		}
	}
}

// fill makes a topic with so many records, and groups that have read one of them.
func fill(t *testing.T, c *client.Client, topic string, replicas, records int, groups ...string) {
	t.Helper()
	check(t, c.Admin().Create(t.Context(), client.TopicSpec{Name: topic, Partitions: 1, Replicas: replicas}))
	produce(t, c, topic, records)
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 1, -1)
	for _, group := range groups {
		eventually(t, func() error { return c.Admin().Kadm().CommitAllOffsets(t.Context(), group, offsets) })
	}
}

func produce(t *testing.T, c *client.Client, topic string, n int) {
	t.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: []byte("value"), Timestamp: time.Now().Add(-time.Hour)}
	}
	check(t, c.Kgo().ProduceSync(t.Context(), records...).FirstErr())
}

func TestReadingARealCluster(t *testing.T) {
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	c := cluster.Client()
	fill(t, c, "orders", 3, 10, "billing")
	var tr tracker
	r := &reader{client: c}
	until := func(want string) {
		t.Helper()
		eventually(t, func() error {
			s, err := r.read(t.Context())
			if err != nil {
				return err
			}
			tr.addSample(time.Now(), s)
			i := slices.IndexFunc(s.topics, func(t Topic) bool { return t.Name == "orders" })
			if i < 0 {
				return fmt.Errorf("no orders in %v", s.topics)
			}
			h, orders := tr.snapshot.Health, s.topics[i]
			got := fmt.Sprintf("healthy=%t down=%d end=%d stored=%t", h.Healthy, h.BrokersDown, orders.partitions[0].end, orders.Bytes > 0)
			if got != want {
				return fmt.Errorf("got %s, want %s", got, want)
			}
			return nil
		})
	}
	until("healthy=true down=0 end=10 stored=true")
	eventually(t, func() error {
		s, err := Measure(t.Context(), c, Options{Interval: time.Millisecond, Timeout: time.Minute})
		if err == nil && (len(s.Topics) != 1 || len(s.Groups) != 1 || s.Groups[0].Lag != 9 || !(s.Groups[0].LagSeconds >= 3600) || s.Rate != 0) {
			return fmt.Errorf("snapshot %+v", s)
		}
		return err
	})
	topic, err := c.Admin().Describe(t.Context(), "orders")
	check(t, err)
	leader := int(max(topic.Partitions[0].Leader, 1))
	cluster.Kill(leader)
	produce(t, c, "orders", 5)
	until("healthy=false down=1 end=15 stored=true")
	if b := tr.snapshot.Brokers[leader-1]; b.State() != "down" || b.Bytes.known() || b.Rate.known() || b.Replicas == 0 {
		t.Errorf("the killed broker: %+v", b)
	}
	if !(peak(tr.snapshot.history, historyLength) > 0) {
		t.Errorf("the five records are in no rate: %v", tr.snapshot.history)
	}
}

// The first address accepts connections and never answers.
func TestABrokerThatHangsHoldsUpNoReading(t *testing.T) {
	cluster := millracetest.Start(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer silent.Close()
	fresh, err := kgo.NewClient(kgo.SeedBrokers(silent.Addr().String(), cluster.Addrs()[0]), kgo.RequestTimeoutOverhead(15*time.Minute))
	check(t, err)
	defer fresh.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if l, err := firstLayout(ctx, fresh.SeedBrokers()); err != nil || len(l.brokers()) != 1 {
		t.Errorf("%v, %v", l, err)
	}
}

func TestAMoveIsNoLackOfReplicas(t *testing.T) {
	moving, other := &partition{needed: 4}, &partition{needed: 3}
	layout{moves: &kmsg.ListPartitionReassignmentsResponse{Topics: []kmsg.ListPartitionReassignmentsResponseTopic{{
		Topic: "t", Partitions: []kmsg.ListPartitionReassignmentsResponseTopicPartition{
			{Replicas: []int32{1, 2, 3, 4}, AddingReplicas: []int32{4}, RemovingReplicas: []int32{1}}, {Partition: 9},
		},
	}}}}.allowForMoves(map[partitionKey]*partition{{"t", 0}: moving, {"t", 1}: other})
	if moving.needed != 3 || other.needed != 3 {
		t.Errorf("needed: %d and %d", moving.needed, other.needed)
	}
}
