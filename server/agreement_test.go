package server

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
)

const aMonth = 30 * 24 * time.Hour

// oddBrokerScene is three brokers on virtual time, of which the third differs from the others.
type oddBrokerScene struct {
	*rpcCluster
	kafka *kgo.Client
}

// onOddBrokerScene runs a test, which sets the brokers up and then calls start.
func onOddBrokerScene(t *testing.T, test func(*oddBrokerScene)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &oddBrokerScene{rpcCluster: newRPCCluster(t)}
		for _, config := range s.configs {
			config.Settings["log.retention.check.interval.ms"] = "500"
			config.Settings["offsets.topic.num.partitions"] = "1"
			config.Settings["transaction.state.log.num.partitions"] = "1"
		}
		test(s)
	})
}

// skewThird makes the wall clock of broker 3 wrong from its next start on.
func (s *oddBrokerScene) skewThird(skew time.Duration) {
	hook.Of(&s.configs[2]).OpenHost = func(ctx context.Context, config replication.Config) (*replication.Host, error) {
		config.WallClock = func() time.Time { return time.Now().Add(skew) }
		return replication.Open(ctx, config)
	}
}

// start starts the brokers, and creates the topic t with one partition on all of them.
func (s *oddBrokerScene) start(topicConfigs ...string) {
	s.open(0, 1, 2)
	s.kafka = s.client()
	s.create("t", topicConfigs...)
}

func (s *oddBrokerScene) create(topic string, configs ...string) {
	s.Helper()
	response, err := s.kafka.Request(s.Context(), apitest.CreateRequest(topic, 1, 3, configs...))
	apitest.Must(s.T, err)
	apitest.Must(s.T, kerr.ErrorForCode(apierror.FirstCode(response)))
}

// leadAll makes a broker the leader of every topic.
func (s *oddBrokerScene) leadAll(node metadata.NodeID) {
	s.Helper()
	host := s.brokers[node-1].host
	apitest.Must(s.T, host.Meta().CaughtUp(s.Context()))
	for topic := range host.Meta().View().Topics() {
		apitest.Eventually(s.T, "a new leader of "+topic.Name, func() bool {
			leader, known := host.Leader(topic.ID, 0)
			return known && leader.Node == node || host.MoveLeader(s.Context(), topic.ID, 0, node) == nil
		})
	}
}

func (s *oddBrokerScene) write(r *kgo.Record) {
	s.Helper()
	apitest.Must(s.T, s.kafka.ProduceSync(s.Context(), r).FirstErr())
}

// expectRecords checks how many records of t broker 3 has.
func (s *oddBrokerScene) expectRecords(when string, want int) {
	s.Helper()
	host := s.brokers[2].host
	topic, _ := host.Meta().View().TopicNamed("t")
	p, _ := host.Partition(topic.ID, 0)
	if got := int(p.Log().NextOffset() - p.Log().StartOffset()); got != want {
		s.Fatalf("%s the topic has %d records, want %d", when, got, want)
	}
}

// expectWarnings checks the warnings of the cluster's health, which must all be those of broker 3.
func (s *oddBrokerScene) expectWarnings(messages ...string) {
	s.Helper()
	health, err := admin.New(admin.KgoTransport(s.client())).Health(s.Context())
	apitest.Must(s.T, err)

	matches := func(w admin.Warning, message string) bool {
		return w.Broker == 3 && strings.Contains(w.Message, message)
	}
	if !slices.EqualFunc(health.Warnings, messages, matches) {
		s.Fatalf("health warns of %+v, want %q", health.Warnings, messages)
	}
}

// expectRetention checks the retention.ms with which each of some brokers describes t.
func (s *oddBrokerScene) expectRetention(want string, nodes ...int) {
	s.Helper()
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", ConfigNames: []string{protocol.RetentionMsKey}},
	}
	for _, node := range nodes {
		response, err := request.RequestWith(s.Context(), s.client().SeedBrokers()[node-1])
		apitest.Must(s.T, err)
		described := response.Resources[0].Configs[0]
		if *described.Value != want || described.Source != kmsg.ConfigSourceStaticBrokerConfig {
			s.Errorf("broker %d describes retention.ms=%s from %v, want %s", node, *described.Value, described.Source, want)
		}
	}
}

func TestBrokerWithAFastClockExpiresNothingEarly(t *testing.T) {
	onOddBrokerScene(t, func(s *oddBrokerScene) {
		s.start(protocol.RetentionMsKey, "15000")
		s.write(&kgo.Record{Topic: "t"})
		written := time.Now()

		// The replacement has no earlier time on its disk.
		apitest.Must(s.T, s.brokers[2].Close())
		s.configs[2].DataDir = s.TempDir()
		s.skewThird(aMonth)
		s.open(2)
		s.leadAll(3)

		apitest.Elapse(2 * time.Second)
		s.expectRecords("before the retention", 1)
		s.expectWarnings("clock is 720h0m0s ahead of that of the majority")

		apitest.Elapse(time.Until(written.Add(30 * time.Second)))
		s.expectRecords("after the retention", 0)
	})
}

func TestBrokerWithASlowClockTakesWrites(t *testing.T) {
	onOddBrokerScene(t, func(s *oddBrokerScene) {
		s.skewThird(-2 * time.Hour)
		s.start()
		s.create("stamped", protocol.TimestampTypeKey, "LogAppendTime")
		s.leadAll(3)

		s.write(&kgo.Record{Topic: "t"})
		s.write(&kgo.Record{Topic: "stamped"})
		stamped := s.client(kgo.ConsumeTopics("stamped")).PollFetches(s.Context()).Records()[0]
		if age := time.Since(stamped.Timestamp); age.Abs() > time.Minute {
			s.Errorf("a new record is dated %v ago", age)
		}
		s.expectWarnings("clock is 2h0m0s behind that of the majority")

		// One right clock is no majority, but neither is the wrong one.
		apitest.Must(s.T, s.brokers[0].Close())
		apitest.Elapse(time.Second)
		s.write(&kgo.Record{Topic: "t"})
	})
}

func TestBrokerWithAFastClockDeliversNothingEarly(t *testing.T) {
	onOddBrokerScene(t, func(s *oddBrokerScene) {
		s.skewThird(aMonth)
		s.start()
		s.create(protocol.SchedulePrefix+"t", protocol.ScheduleKey, "true")
		s.leadAll(3)

		at, err := keyed.At(time.Now().Add(5 * time.Second))
		apitest.Must(s.T, err)
		after, err := keyed.After(5 * time.Second)
		apitest.Must(s.T, err)
		for _, when := range []keyed.When{at, after} {
			record := &kgo.Record{Value: []byte("reminder")}
			apitest.Must(s.T, keyed.NewSchedule(ops.KgoTransport(s.kafka), "t").Wrap(record, keyed.NewID(), when))
			s.write(record)
		}

		apitest.Elapse(3 * time.Second)
		s.expectRecords("before they are due", 0)
		apitest.Elapse(4 * time.Second)
		s.expectRecords("after they are due", 2)
	})
}

// A fast coordinator must not expire them, and a slow one must not date them so that the next does.
func TestWrongClockCostsNoOffsetOrTransactionalID(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		skew            time.Duration
		writer, sweeper metadata.NodeID
	}{
		"fast": {skew: aMonth, writer: 1, sweeper: 3},
		"slow": {skew: -aMonth, writer: 3, sweeper: 1},
	} {
		t.Run(name, func(t *testing.T) {
			onOddBrokerScene(t, func(s *oddBrokerScene) {
				for _, config := range s.configs {
					config.Settings["offsets.retention.minutes"] = "60"
					config.Settings["log.retention.check.interval.ms"] = "300000"
				}
				s.skewThird(c.skew)
				s.start()
				client := kadm.NewClient(s.kafka)
				use := func(name string) {
					var offsets kadm.Offsets
					offsets.AddOffset("t", 0, 7, -1)
					apitest.Must(s.T, client.CommitAllOffsets(s.Context(), name, offsets))
					_, _, err := s.client(kgo.TransactionalID(name)).ProducerID(s.Context())
					apitest.Must(s.T, err)
				}

				use("creates the coordinators' topics")
				s.leadAll(c.writer)
				use("kept")
				s.leadAll(c.sweeper)
				apitest.Elapse(11 * time.Minute)

				offsets, err := client.FetchOffsets(s.Context(), "kept")
				apitest.Must(s.T, err)
				if _, kept := offsets.Lookup("t", 0); !kept {
					s.Error("the committed offset has expired")
				}
				ids, err := client.ListTransactions(s.Context(), nil, nil)
				apitest.Must(s.T, err)
				if _, kept := ids["kept"]; !kept {
					s.Error("the transactional id has expired")
				}
			})
		})
	}
}

func TestShorterDefaultAppliesWithTheLastBroker(t *testing.T) {
	onOddBrokerScene(t, func(s *oddBrokerScene) {
		retain := func(i int, millis string) { s.configs[i].Settings["log.retention.ms"] = millis }
		retain(0, "-1")
		retain(1, "-1")
		retain(2, "100")
		s.start()
		s.leadAll(3)
		s.write(&kgo.Record{Topic: "t"})

		apitest.Elapse(2 * time.Second)
		s.expectRecords("with one short default", 1)
		s.expectRetention("-1", 1, 2, 3)
		s.expectWarnings("log.retention.ms is -1 on brokers 1, 2 and 100 on broker 3, so all brokers use -1")

		// The only broker that keeps the records is down, while the others start.
		apitest.Must(s.T, s.brokers[0].Close())
		apitest.Must(s.T, s.brokers[1].Kill())
		apitest.Must(s.T, s.brokers[2].Kill())
		retain(1, "100")
		s.open(1, 2)
		s.write(&kgo.Record{Topic: "t"}) // until a write, the segment has the real time of its file
		apitest.Elapse(2 * time.Second)
		s.expectRecords("without the broker that keeps them", 2)
		s.expectRetention("-1", 2, 3)

		retain(0, "100")
		s.open(0)
		s.write(&kgo.Record{Topic: "t"})
		apitest.Elapse(3 * time.Second)
		s.expectRecords("once all agree", 0)
		s.expectRetention("100", 1, 2, 3)
		s.expectWarnings()
	})
}

func TestForgottenRetentionHoldsUntilItIsReset(t *testing.T) {
	onOddBrokerScene(t, func(s *oddBrokerScene) {
		const key = "log.retention.ms"
		for _, config := range s.configs {
			config.Settings[key] = "-1"
		}
		s.start()

		for i, config := range s.configs {
			apitest.Must(s.T, s.brokers[i].Kill())
			delete(config.Settings, key)
		}
		s.open(0, 1, 2)

		expectAge := func(when string, want time.Duration) {
			s.Helper()
			for _, b := range s.brokers {
				apitest.Must(s.T, b.host.Meta().CaughtUp(s.Context()))
				if got := b.configs.Broker().Policy(&metadata.Topic{}).Retention.Age; got != want {
					s.Errorf("%s, broker %d keeps records for %v, want %v", when, b.host.Node(), got, want)
				}
			}
		}
		expectAge("when all have forgotten the flag", -1)
		s.expectWarnings()

		// The command line asks before it deletes a value of this source.
		client := kadm.NewClient(s.client())
		described, err := client.DescribeBrokerConfigs(s.Context(), 2)
		apitest.Must(s.T, err)
		config := described[0].Configs[slices.IndexFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == key })]
		if config.MaybeValue() != "-1" || config.Source != kmsg.ConfigSourceDynamicDefaultBrokerConfig {
			s.Errorf("broker 2 describes %s=%s from %v", key, config.MaybeValue(), config.Source)
		}

		// The reset also reaches a broker that is down.
		apitest.Must(s.T, s.brokers[2].Close())
		reset := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker,
			Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}},
		}}}
		response, err := reset.RequestWith(s.Context(), s.client().SeedBrokers()[1])
		apitest.Must(s.T, err)
		apitest.Must(s.T, kerr.ErrorForCode(response.Resources[0].ErrorCode))

		s.open(2)
		expectAge("after the reset", 7*24*time.Hour)
	})
}
