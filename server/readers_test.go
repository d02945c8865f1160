package server

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
)

const oneDay = 24 * time.Hour

// onWeeksScene runs a test in which each check of retention seals the segments. Only a sealed segment
// keeps its time through a restart, since files have times from outside the bubble.
func onWeeksScene(t *testing.T, test func(*steppedScene)) {
	onSteppedScene(t, func(s *steppedScene) {
		for i, config := range s.configs {
			config.Settings["log.roll.ms"] = "1"
			hook.Of(&s.configs[i]).FS = &fillingFS{FS: hook.Of(&config).FS}
		}
		test(s)
	})
}

// passDays starts the brokers again some days later, and waits until retention has gone by the new time.
func (s *steppedScene) passDays(days time.Duration) {
	apitest.Elapse(2 * time.Second)
	s.stop(0, 1, 2)
	s.stepAll(days * oneDay)
	s.openWithStore(&s.store)
	apitest.Elapse(shortPause + 10*time.Second)
}

// fill creates a topic unless it is t, and writes three records.
func (s *steppedScene) fill(topic string, configs ...string) {
	s.Helper()
	if topic != "t" {
		s.create(topic, configs...)
	}
	for range 3 {
		s.write(&kgo.Record{Topic: topic})
	}
}

func (s *steppedScene) request(from *kgo.Client, request kmsg.Request) {
	s.Helper()
	response, err := from.Request(s.Context(), request)
	apitest.Must(s.T, err)
	apitest.Must(s.T, kerr.ErrorForCode(apierror.FirstCode(response)))
}

func (s *steppedScene) commit(group, topic string, next int64) {
	s.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, next, -1)
	apitest.Must(s.T, kadm.NewClient(s.kafka).CommitAllOffsets(s.Context(), group, offsets))
}

func (s *steppedScene) declareQueue(queue, topic string, start int64) {
	s.Helper()
	partitions := []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: start}}
	s.request(s.kafka, &kmsg.AlterShareGroupOffsetsRequest{GroupID: queue,
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: topic, Partitions: partitions}}})
}

// commitInOpenTransaction commits an offset in a transaction that does not end.
func (s *steppedScene) commitInOpenTransaction(group, topic string, next int64) {
	s.Helper()
	producer := s.client(kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	id, epoch, err := producer.ProducerID(s.Context())
	apitest.Must(s.T, err)

	s.request(producer, &kmsg.AddOffsetsToTxnRequest{TransactionalID: "open", ProducerID: id, ProducerEpoch: epoch, Group: group})
	topicID, _ := s.brokers[0].host.Meta().View().TopicNamed(topic)
	partitions := []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: next, LeaderEpoch: -1}}
	s.request(producer, &kmsg.TxnOffsetCommitRequest{TransactionalID: "open", ProducerID: id, ProducerEpoch: epoch, Group: group, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, TopicID: topicID.ID, Partitions: partitions}}})
}

// expectStarts checks the first offset that consumers can read in each of some topics.
func (s *steppedScene) expectStarts(when string, want map[string]int64) {
	s.Helper()
	listed, err := kadm.NewClient(s.kafka).ListStartOffsets(s.Context(), slices.Collect(maps.Keys(want))...)
	apitest.Must(s.T, err)
	apitest.Must(s.T, listed.Error())

	for topic, start := range want {
		if got := listed[topic][0].Offset; got != start {
			s.Errorf("%s, %s starts at %d, want %d", when, topic, got, start)
		}
	}
}

// expectWaits checks the beginnings of health's warnings about readers, in the order of the alphabet.
func (s *steppedScene) expectWaits(when string, want ...string) {
	s.Helper()
	health, err := admin.New(admin.KgoTransport(s.client())).Health(s.Context())
	apitest.Must(s.T, err)

	var got []string
	for _, w := range health.Warnings {
		if w.Name == tags.UnreadRecordsWarning {
			got = append(got, w.Message)
		}
	}
	slices.Sort(got)
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		s.Errorf("%s, health warns of %q, want %q", when, got, want)
	}
}

func TestDefaultRetentionWaitsForReaders(t *testing.T) {
	onWeeksScene(t, func(s *steppedScene) {
		s.startWith(map[string]string{"offsets.topic.num.partitions": "3"})
		s.fill("t")
		s.commit("away", "t", 1)
		s.commit("ahead", "t", 2)
		s.fill("jobs")
		s.declareQueue("workers", "jobs", 2)
		s.fill("unread")
		s.fill("chosen", protocol.RetentionMsKey, "604800000")
		s.commit("away", "chosen", 1)
		s.fill("letters")
		s.commit("millrace-redrive.letters", "letters", 1)

		s.passDays(8)
		s.expectStarts("after 8 days", map[string]int64{"t": 1, "jobs": 2, "unread": 3, "chosen": 3, "letters": 3})
		s.expectWaits("after 8 days",
			`group "away" has not finished records of topic t that are past the default retention; they are deleted in 21 days`,
			`queue "workers" has not finished records of topic jobs`)

		s.commitInOpenTransaction("away", "t", 3)
		apitest.Elapse(2 * time.Second)
		s.expectStarts("with a pending commit", map[string]int64{"t": 1})

		s.commit("away", "t", 3)
		apitest.Elapse(2 * time.Second)
		s.expectStarts("once the slowest group has caught up", map[string]int64{"t": 2})
		s.expectWaits("once the slowest group has caught up", `group "ahead"`, `queue "workers"`)
	})
}

func TestWaitForReadersEndsAfter30Days(t *testing.T) {
	onWeeksScene(t, func(s *steppedScene) {
		s.startWith(nil)
		s.fill("t")
		s.commit("abandoned", "t", 0)
		s.declareQueue("forgotten", "t", 0)

		// A member counts without a commit, and for as long as it stays.
		s.fill("watched")
		member := s.client(kgo.ConsumerGroup("stuck"), kgo.ConsumeTopics("watched"), kgo.DisableAutoCommit())
		apitest.Must(s.T, member.PollRecords(s.Context(), 1).Err())

		s.passDays(29)
		s.expectStarts("after 29 days", map[string]int64{"t": 0, "watched": 0})
		s.write(&kgo.Record{Topic: "t"})
		s.write(&kgo.Record{Topic: "watched"})

		s.passDays(8)
		s.expectStarts("after 37 days", map[string]int64{"t": 4, "watched": 3})
		s.expectWaits("after 37 days", `group "stuck"`)
	})
}

func TestNobodyIsAwaitedForAMarker(t *testing.T) {
	onWeeksScene(t, func(s *steppedScene) {
		s.startWith(nil)
		producer := s.client(kgo.TransactionalID("p"))
		apitest.Must(s.T, producer.BeginTransaction())
		apitest.Must(s.T, producer.ProduceSync(s.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		apitest.Must(s.T, producer.EndTransaction(s.Context(), kgo.TryCommit))
		s.commit("done", "t", 1)

		s.passDays(8)
		s.expectStarts("after 8 days", map[string]int64{"t": 2})
		s.expectWaits("after 8 days")
	})
}

// fillingFS is a volume of a terabyte, of which a test says how much is used.
type fillingFS struct {
	vfs.FS
	percentUsed atomic.Int64
}

func (f *fillingFS) Space(string) (vfs.Space, error) {
	const total = 1e12
	return vfs.Space{Total: total, Free: total / 100 * (100 - f.percentUsed.Load())}, nil
}

// fillVolume sets how much of a broker's volume is used.
func (s *steppedScene) fillVolume(index int, percent int64) {
	hook.Of(&s.configs[index]).FS.(*fillingFS).percentUsed.Store(percent)
}

func TestWaitForReadersFillsNoVolume(t *testing.T) {
	onWeeksScene(t, func(s *steppedScene) {
		for i := range s.configs {
			s.fillVolume(i, 69)
		}
		s.startWith(nil, protocol.RetentionBytesKey, "1048576")
		s.commit("away", "t", 0)
		s.writeMiB(6)

		s.passDays(8)
		bySize := s.startOffset()
		if bySize == 0 || bySize == 12 {
			s.Fatalf("t starts at %d of 12 records: the limit of size must not wait, and that of age must", bySize)
		}

		s.leadAll(1)
		s.fillVolume(2, 70)
		apitest.Elapse(5 * time.Second)
		s.expectStarts("with a follower's volume at 70%", map[string]int64{"t": 12})
		s.expectWaits("with a follower's volume at 70%")
	})
}

func TestTieredRecordsWaitForReadersInTheArchive(t *testing.T) {
	onWeeksScene(t, func(s *steppedScene) {
		for i := range s.configs {
			s.fillVolume(i, 75)
		}
		s.startWithArchive()
		s.fill("t")
		s.commit("away", "t", 1)
		s.syncArchive()

		// In the archive, the age of so few records counts from when they leave their pack.
		s.passDays(1)
		s.passDays(8)
		s.expectRecords("on the disks", 0)
		s.expectStarts("after 8 days", map[string]int64{"t": 1})
		s.expectWaits("after 8 days", `group "away" has not finished records of topic t that are past the default retention; they are deleted in 21 days`)

		s.commit("away", "t", 2)
		s.passDays(23)
		s.expectStarts("after 31 days", map[string]int64{"t": 3})
		s.expectWaits("after 31 days")
	})
}

// expectTombstones checks how many tombstones each broker has in a topic.
func (s *steppedScene) expectTombstones(when, name string, want int) {
	s.Helper()
	for _, b := range s.brokers {
		s.leadAll(b.host.Node())

		got := 0
		consumer := s.client(kgo.ConsumeTopics(name))
		for reachedEnd := false; !reachedEnd; {
			fetches := consumer.PollFetches(s.Context())
			apitest.Must(s.T, fetches.Err())
			for _, r := range fetches.Records() {
				reachedEnd = string(r.Key) == "last"
				if r.Value == nil {
					got++
				}
			}
		}
		consumer.Close()

		if got != want {
			s.Errorf("%s, broker %d has %d tombstones in %s, want %d", when, b.host.Node(), got, name, want)
		}
	}
}

// fillAndDelete creates a compacted topic, in which two keys are set and then deleted at offsets 2 and 3.
func (s *steppedScene) fillAndDelete(topic string, configs ...string) {
	s.Helper()
	s.create(topic, append(configs, protocol.CleanupPolicyKey, "compact", "min.cleanable.dirty.ratio", "0")...)
	for _, value := range [][]byte{[]byte("value"), nil} {
		s.write(&kgo.Record{Topic: topic, Key: []byte("a"), Value: value})
		s.write(&kgo.Record{Topic: topic, Key: []byte("b"), Value: value})
	}
	s.write(&kgo.Record{Topic: topic, Key: []byte("last"), Value: []byte("value")})
}

// quickCleaner lets the brokers compact within a second or two.
var quickCleaner = map[string]string{"log.cleaner.backoff.ms": "500", "millrace.cleaner.horizon.interval.ms": "500"}

func TestTombstonesWaitForReaders(t *testing.T) {
	onWeeksScene(t, func(s *steppedScene) {
		s.startWith(quickCleaner)
		s.fillAndDelete("prices")
		s.commit("away", "prices", 2)
		s.fillAndDelete("unread")
		s.fillAndDelete("chosen", protocol.DeleteRetentionKey, "86400000")
		s.commit("away", "chosen", 2)
		apitest.Elapse(3 * time.Second)

		s.passDays(3)
		s.expectTombstones("after 3 days", "prices", 2)
		s.expectTombstones("after 3 days", "unread", 0)
		s.expectTombstones("after 3 days", "chosen", 0)
		apitest.Elapse(time.Second) // The leader has changed, and the new one has yet to check.
		s.expectWaits("after 3 days",
			`group "away" has not finished tombstones of topic prices that are past the default retention; they are deleted in 26 days`)

		s.commit("away", "prices", 3)
		apitest.Elapse(3 * time.Second)
		s.expectTombstones("once the group has read one", "prices", 1)

		s.fillVolume(2, 70)
		apitest.Elapse(5 * time.Second)
		s.expectTombstones("with a volume at 70%", "prices", 0)
		s.expectWaits("with a volume at 70%")
	})
}

func TestDefaultRetentionWaitsForTheArchive(t *testing.T) {
	onWeeksScene(t, func(s *steppedScene) {
		s.startWithArchive()
		s.fill("saved")
		s.syncArchive()

		s.store.Inject(func(_ context.Context, verb, _ string, serve func() error) error {
			if verb == "put" {
				return errors.New("the bucket is full")
			}
			return serve()
		})
		s.write(&kgo.Record{Topic: "saved"})
		s.fill("chosen", protocol.RetentionMsKey, "604800000")
		s.fill("left-out", protocol.BackupKey, "false")

		s.passDays(8)
		s.expectStarts("while the store fails", map[string]int64{"saved": 3, "chosen": 3, "left-out": 3})

		s.store.Inject(nil)
		s.syncArchive()
		apitest.Elapse(3 * time.Second)
		s.expectStarts("once the archive has all", map[string]int64{"saved": 4})
	})
}

func TestPositionInADeletedTopicIsNotCommitted(t *testing.T) {
	onOddBrokerScene(t, func(s *oddBrokerScene) {
		s.start()
		client := kadm.NewClient(s.kafka)
		epochNow := func() int32 {
			s.write(&kgo.Record{Topic: "t"})
			consumer := s.client(kgo.ConsumeTopics("t"))
			defer consumer.Close()
			return consumer.PollRecords(s.Context(), 1).Records()[0].LeaderEpoch
		}

		oldEpoch := epochNow()
		_, err := client.DeleteTopic(s.Context(), "t")
		apitest.Must(s.T, err)
		s.create("t")
		s.kafka = s.client()
		newEpoch := epochNow()

		// Like librdkafka, this client names the topic without its ID.
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9)
		client = kadm.NewClient(s.client(kgo.MaxVersions(versions)))

		for name, c := range map[string]struct {
			offset int64
			epoch  int32
			want   error
		}{
			"in the old topic":             {offset: 1, epoch: oldEpoch, want: kerr.UnknownTopicOrPartition},
			"at the start, with its epoch": {offset: 0, epoch: oldEpoch},
			"in the new topic":             {offset: 1, epoch: newEpoch},
			"without an epoch":             {offset: 1, epoch: -1},
			"with an epoch that is unset":  {offset: 1, epoch: 0},
		} {
			var offsets kadm.Offsets
			offsets.AddOffset("t", 0, c.offset, c.epoch)
			if err := client.CommitAllOffsets(s.Context(), "g", offsets); !errors.Is(err, c.want) {
				s.Errorf("a commit %s: %v, want %v", name, err, c.want)
			}
		}
	})
}

func TestRetentionOutlastsTheBrokerThatHadIt(t *testing.T) {
	onOddBrokerScene(t, func(s *oddBrokerScene) {
		s.configs[2].Settings["log.retention.ms"] = "-1"
		s.open(0, 1, 2)
		apitest.Elapse(2 * time.Second)
		apitest.Must(s.T, s.brokers[2].Close())

		first := s.client().SeedBrokers()[0]
		apitest.Eventually(s.T, "broker 3 is unregistered", func() bool {
			apitest.Elapse(time.Second)
			response, err := (&kmsg.UnregisterBrokerRequest{BrokerID: 3}).RequestWith(s.Context(), first)
			return err == nil && response.ErrorCode == 0
		})
		apitest.Elapse(2 * time.Second)

		for _, b := range s.brokers[:2] {
			if age := b.configs.Broker().Policy(&metadata.Topic{}).Retention.Age; age >= 0 {
				s.Errorf("broker %d keeps records for only %v", b.host.Node(), age)
			}
		}
	})
}
