package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/admin"
)

func (z *zones) service() *admin.Service { return admin.New(admin.KgoTransport(z.client())) }

// create creates a topic of three partitions, and returns the error of the brokers.
func (z *zones) create(name string, replicas int16, configs map[string]*string) error {
	_, err := kadm.NewClient(z.client()).CreateTopic(z.Context(), 3, replicas, configs, name)
	return err
}

// requireReplicas requires that each partition of a topic has a leader, and its replicas on these brokers.
func (z *zones) requireReplicas(topic string, want ...int32) {
	z.Helper()
	time.Sleep(time.Second)
	partitions, err := z.service().Partitions(z.Context(), topic)
	z.must(err)

	for _, p := range partitions {
		if p.Leader < 0 || !slices.Equal(slices.Sorted(slices.Values(p.Replicas)), want) {
			z.Fatalf("%s/%d has the leader %d and the replicas %v, want %v", topic, p.Partition, p.Leader, p.Replicas, want)
		}
	}
}

// ledBy counts the partitions of a topic that a broker leads.
func (z *zones) ledBy(broker int32, topic string) int {
	z.Helper()
	partitions, err := z.service().Partitions(z.Context(), topic)
	z.must(err)
	return len(slices.DeleteFunc(partitions, func(p admin.Partition) bool { return p.Leader != broker }))
}

func (z *zones) drain(broker int32) admin.DrainStatus {
	z.Helper()
	status, err := z.service().Drain(z.Context(), broker, admin.DrainOptions{})
	z.must(err)
	return status
}

func TestDrainOfOneOfThreeStopsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "---")
		z.drain(3)

		z.must(z.create("t", -1, nil))
		requests := kadm.NewClient(z.client())
		_, err := requests.CreatePartitions(t.Context(), 3, "t")
		z.must(err)
		z.must(requests.FindGroupCoordinators(t.Context(), "g").Error())
		z.must(requests.FindTxnCoordinators(t.Context(), "x").Error())
		for _, topic := range []string{"t", "__consumer_offsets", "__transaction_state"} {
			z.requireReplicas(topic, 1, 2, 3)
		}
		if led := z.ledBy(3, "t"); led != 0 {
			t.Errorf("the drained broker leads %d partitions", led)
		}

		z.must(z.create("small", 2, nil))
		z.requireReplicas("small", 1, 2)
		err = z.service().Move(t.Context(), []admin.Move{{Topic: "small", To: []int32{1, 3}}}, admin.MoveOptions{})
		if err == nil || !strings.Contains(err.Error(), "drained") {
			t.Errorf("a move to the drained broker: %v", err)
		}

		moves, err := z.service().PlanReplicas(t.Context(), 3, "small")
		z.must(err)
		z.must(z.service().CheckMoves(t.Context(), moves))
		z.must(z.service().Move(t.Context(), moves, admin.MoveOptions{}))
		z.requireReplicas("small", 1, 2, 3)

		_, err = z.service().Undrain(t.Context(), 3, admin.DrainOptions{})
		z.must(err)
		time.Sleep(time.Minute)
		if led := z.ledBy(3, "t"); led != 2 {
			t.Errorf("a minute after its drain, the broker leads %d of 6 partitions", led)
		}
	})
}

func TestDecommissionedBrokerGetsNoNewTopicAndNeverReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "---")
		z.must(z.create("before", 2, nil))
		_, err := z.service().Decommission(t.Context(), 3, admin.MoveOptions{})
		z.must(err)

		z.must(z.create("t", -1, nil))
		z.requireReplicas("t", 1, 2)
		if err := z.create("wide", 3, nil); !errors.Is(err, kerr.InvalidReplicationFactor) {
			t.Errorf("a topic that needs the emptied broker: %v", err)
		}

		z.kill(3)
		time.Sleep(5 * time.Second)
		result, err := z.service().Decommission(t.Context(), 3, admin.MoveOptions{})
		if err != nil || !result.Unregistered {
			t.Fatalf("%+v, %v", result, err)
		}

		failed := make(chan error, 1)
		z.configs[2].OnFatal = func(err error) { failed <- err }
		openOnly(t, z.configs[2])
		select {
		case err := <-failed:
			if !strings.Contains(err.Error(), "it was decommissioned") {
				t.Errorf("it stops with %v", err)
			}
		case <-time.After(time.Minute):
			t.Error("it goes on with its old disk")
		}
	})
}

func TestMarginAndDrainObeyMinInSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "---")
		z.must(z.create("t", 3, map[string]*string{"min.insync.replicas": new("3")}))

		health := z.await(true, admin.SurvivesNone)
		if want := "3 partitions, such as t/0: min.insync.replicas asks for 3 replicas in sync"; health.Shortfalls[0].String() != want {
			t.Errorf("short are %q, want %q", health.Shortfalls, want)
		}
		if status := z.drain(3); status.SafeToStop || status.MinInSync["t"] != 3 {
			t.Errorf("the drain ends with %+v", status)
		}

		z.kill(3)
		time.Sleep(15 * time.Second)
		health = z.await(false, admin.SurvivesNone)
		want := "3 partitions refusing writes, with fewer replicas in sync than min.insync.replicas, such as t/0, because of broker 3"
		if !slices.ContainsFunc(health.Problems, func(p admin.Problem) bool { return p.Message == want }) {
			t.Errorf("the problems are %q, without %q", health.Problems, want)
		}
	})
}

func TestDecommissionSaysThatItLosesARack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "abca")
		z.must(z.create("t", 3, nil))
		time.Sleep(time.Second)

		preview, err := z.service().PreviewDecommission(t.Context(), 4)
		if err != nil || preview.RackCaution(4) != "" {
			t.Errorf("for a broker whose rack has another: %+v, %v", preview, err)
		}

		preview, err = z.service().PreviewDecommission(t.Context(), 3)
		if err != nil || !strings.Contains(preview.RackCaution(3), "3 partitions will no longer survive the loss of any rack") {
			t.Errorf("for the last broker of a rack: %+v, %v", preview, err)
		}
	})
}

func TestUnreachedBrokerNamesItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "-")
		second := foundersOn(t, z.network, 2)[1]
		second.Join = z.configs[0].Join
		second.RPCAdvertise = "nowhere:2"
		lost := openOnly(t, second)

		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		err := lost.WaitReady(ctx)
		if err == nil || !strings.Contains(err.Error(), "not reached it at nowhere:2") || strings.Contains(err.Error(), "no leader") {
			t.Errorf("it waits with %v", err)
		}
	})
}

func TestUnreachedBrokerStopsWhenItIsDecommissioned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "-")
		failed := make(chan error, 1)
		second := foundersOn(t, z.network, 2)[1]
		second.Join = z.configs[0].Join
		second.RPCAdvertise = "nowhere:2"
		second.OnFatal = func(err error) { failed <- err }
		openOnly(t, second)
		time.Sleep(15 * time.Second)

		result, err := z.service().Decommission(t.Context(), 2, admin.MoveOptions{})
		if err != nil || !result.Unregistered {
			t.Fatalf("%+v, %v", result, err)
		}

		select {
		case err := <-failed:
			if !strings.Contains(err.Error(), "it was decommissioned") {
				t.Errorf("it stops with %v", err)
			}
		case <-time.After(time.Minute):
			t.Error("it goes on waiting to be reached")
		}
	})
}

func TestNoTopicWaitsForABrokerThatIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "-")
		second := foundersOn(t, z.network, 2)[1]
		second.Join = z.configs[0].Join
		second.RPCAdvertise = "nowhere:2"
		lost := openOnly(t, second)
		time.Sleep(5 * time.Second)
		if brokers, err := z.service().Brokers(t.Context()); err != nil || len(brokers) != 2 {
			t.Fatalf("the registered brokers are %+v, %v", brokers, err)
		}

		z.must(z.create("t", -1, nil))
		z.requireReplicas("t", 1)
		if err := z.create("wide", 2, nil); !errors.Is(err, kerr.InvalidReplicationFactor) {
			t.Errorf("a topic that needs the broker that never arrived: %v", err)
		}

		lost.Kill()
		second.RPCAdvertise = ""
		z.configs, z.brokers = append(z.configs, second), append(z.brokers, nil)
		z.start(2)
		time.Sleep(10 * time.Second)
		z.requireReplicas("t", 1, 2)

		// Now that it has been there, it counts, and a topic with one replica would be a surprise.
		z.kill(2)
		time.Sleep(4 * time.Second)
		if err := z.create("later", -1, nil); !errors.Is(err, kerr.InvalidReplicationFactor) {
			t.Errorf("a topic whose majority is down: %v", err)
		}
	})
}
