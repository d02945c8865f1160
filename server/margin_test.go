package server

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/server/admin"
)

// zones is a cluster on virtual time whose brokers are gone after five seconds. An operator sees it only
// through the admin service.
type zones struct {
	*testing.T
	network *transporttest.Network
	configs []Config
	brokers []*Broker
}

// openZones starts a broker for each letter, in the rack of that name. "-" stands for none.
func openZones(t *testing.T, racks string) *zones {
	z := &zones{T: t, network: transporttest.New(), brokers: make([]*Broker, len(racks))}
	z.configs = foundersOn(t, z.network, len(racks))

	var ids []int32
	for i := range z.configs {
		config := &z.configs[i]
		config.Rack = strings.Trim(racks[i:i+1], "-")
		config.Settings = map[string]string{"millrace.rebalance.replace.after.ms": "5000", "millrace.rebalance.quiet.ms": "1000"}
		ids = append(ids, config.NodeID)
	}

	z.start(ids...)
	return z
}

func (z *zones) start(ids ...int32) {
	z.Helper()
	for _, id := range ids {
		z.brokers[id-1] = openOnly(z.T, z.configs[id-1])
	}

	ctx, cancel := context.WithTimeout(z.Context(), time.Minute)
	defer cancel()
	for _, id := range ids {
		z.must(z.brokers[id-1].WaitReady(ctx))
	}
}

func (z *zones) kill(ids ...int32) {
	for _, id := range ids {
		z.brokers[id-1].Kill()
		z.brokers[id-1] = nil
	}
}

func (z *zones) must(err error) {
	z.Helper()
	if err != nil {
		z.Fatal(err)
	}
}

// client returns a new client, which begins at a broker that runs.
func (z *zones) client() *kgo.Client {
	runs := slices.IndexFunc(z.brokers, func(b *Broker) bool { return b != nil })
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return z.network.Dialer("client")(ctx, address)
	}

	client, err := kgo.NewClient(kgo.SeedBrokers(z.configs[runs].KafkaAddr), kgo.Dialer(dial))
	z.must(err)
	z.Cleanup(client.Close)
	return client
}

// await asks for the cluster's health until it is healthy or not, with a margin.
func (z *zones) await(healthy bool, survives admin.Survival) (health admin.Health) {
	z.Helper()
	var err error
	for range 60 {
		time.Sleep(time.Second)
		client := z.client()
		health, err = admin.New(admin.KgoTransport(client)).Health(z.Context())
		client.Close()
		if err == nil && health.Healthy == healthy && health.Survives == survives && health.Moving == 0 {
			return health
		}
	}

	z.Fatalf("want healthy %t and %s, got %+v, %v", healthy, survives, health, err)
	return health
}

// write has a new idempotent producer, which needs the metadata, write to each partition of t.
func (z *zones) write(partitions int32) {
	z.Helper()
	ctx, cancel := context.WithTimeout(z.Context(), 15*time.Second)
	defer cancel()

	for key := range 4 * partitions {
		z.must(z.client().ProduceSync(ctx, &kgo.Record{Topic: "t", Key: []byte{byte(key)}}).FirstErr())
	}
}

func TestClusterSurvivesARackAfterAnotherWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "aabbc")
		createTopic1(t, z.client(), "t", 2, 1)
		z.await(true, admin.SurvivesNone)

		service := admin.New(admin.KgoTransport(z.client()))
		moves, err := service.PlanReplicas(t.Context(), 3, "t")
		z.must(err)
		pinned := admin.Move{Topic: "t", Partition: 0, To: []int32{1, 3, 5}}
		z.must(service.Move(t.Context(), []admin.Move{pinned, moves[1]}, admin.MoveOptions{}))
		z.await(true, admin.SurvivesAnyRack)

		z.kill(3, 4)
		z.await(true, admin.SurvivesAnyBroker)
		z.start(3, 4)
		z.await(true, admin.SurvivesAnyRack)

		z.kill(1, 2)
		z.write(2)
	})
}

func TestClusterSurvivesAThirdLossAfterTwoWereReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "-----")
		createTopic1(t, z.client(), "t", 2, 3)

		z.kill(1)
		z.await(true, admin.SurvivesAnyBroker)
		z.kill(2)
		z.await(true, admin.SurvivesAnyBroker)
		z.kill(3)
		z.write(2)

		health := z.await(false, admin.SurvivesNone)
		if !slices.Equal(health.BrokersDown, []int32{3}) {
			t.Errorf("brokers %v are down, want only the one that was not replaced", health.BrokersDown)
		}
		if want := "the metadata and 2 partitions, such as t/0: broker 3 is down"; health.Shortfalls[0].String() != want {
			t.Errorf("short are %q, want %q", health.Shortfalls, want)
		}

		listed, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), z.client())
		z.must(err)
		if len(listed.Brokers) != 2 {
			t.Errorf("clients are told of %+v, want the two that run", listed.Brokers)
		}
	})
}

func TestRemedyForAPinnedPartitionRestoresTheMargin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "aabc")
		createTopic1(t, z.client(), "t", 1, 3)
		service := admin.New(admin.KgoTransport(z.client()))
		z.must(service.Move(t.Context(), []admin.Move{{Topic: "t", To: []int32{1, 2, 3}}}, admin.MoveOptions{}))

		time.Sleep(5 * time.Second)
		problems := z.await(true, admin.SurvivesAnyBroker).Problems
		want := []string{"millrace", "cluster", "move", "t", "-p", "0", "--to", "1,4,3"}
		if len(problems) != 1 || !slices.Equal(problems[0].Remedy.Commands[0].Args, want) {
			t.Fatalf("the problems are %+v, want one with the command %q", problems, want)
		}

		z.must(service.Move(t.Context(), []admin.Move{{Topic: "t", To: []int32{1, 4, 3}}}, admin.MoveOptions{}))
		z.await(true, admin.SurvivesAnyRack)
	})
}

func TestHealthNamesABrokerWithoutARack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := openZones(t, "aab-")
		createTopic1(t, z.client(), "t", 4, 3)

		warnings := z.await(true, admin.SurvivesAnyRack).Warnings
		if len(warnings) != 1 || warnings[0].Name != tags.RackWarning || warnings[0].Broker != 4 {
			t.Errorf("the warnings are %+v, want one about the rack of broker 4", warnings)
		}
	})
}

func TestConsoleShowsTheMargin(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		c.awaitPage("/ui/brokers", "The cluster survives no further failure")
		c.awaitPage("/ui/brokers", "1 partition: only 1 replica.")

		cluster.brokers[2].Kill()
		c.awaitPage("/ui/", "The metadata: broker 3 is down.")
	})
}
