package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/archiver"
)

// wrongMachineScene is three brokers, of which the third serves HTTP and has a wrong clock. It is the
// other two whose clocks are shifted. So time.Now is wrong too, as on a real machine.
type wrongMachineScene struct {
	*oddBrokerScene
	ahead time.Duration
}

// onWrongMachines runs a test with a clock that is a month ahead, and with one that is a month behind.
func onWrongMachines(t *testing.T, test func(wrongMachineScene)) {
	t.Parallel()
	for name, ahead := range map[string]time.Duration{"fast": aMonth, "slow": -aMonth} {
		t.Run(name, func(t *testing.T) {
			onOddBrokerScene(t, func(odd *oddBrokerScene) {
				s := wrongMachineScene{oddBrokerScene: odd, ahead: ahead}
				for i := range 2 {
					hook.Of(&s.configs[i]).OpenHost = s.openWithTrueTime
				}
				s.configs[2].HTTPAddr = "host3:4"
				s.configs[2].Settings["millrace.http.api"] = "open"
				test(s)
			})
		})
	}
}

// trueTime returns the time of the majority and of the clients.
func (s wrongMachineScene) trueTime() time.Time { return time.Now().Add(-s.ahead) }

func (s wrongMachineScene) openWithTrueTime(ctx context.Context, config replication.Config) (*replication.Host, error) {
	config.WallClock = s.trueTime
	return replication.Open(ctx, config)
}

// call sends a request that must succeed to broker 3, and returns the body of the response.
func (s wrongMachineScene) call(method, path, contentType, body string) string {
	s.Helper()
	request, err := http.NewRequestWithContext(s.Context(), method, "http://host3:4"+path, strings.NewReader(body))
	apitest.Must(s.T, err)
	request.Header.Set("Content-Type", contentType)

	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return s.configs[0].Dial(ctx, address) }
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	apitest.Must(s.T, err)
	defer response.Body.Close()

	answer, err := io.ReadAll(response.Body)
	apitest.Must(s.T, err)
	if response.StatusCode >= http.StatusBadRequest {
		s.Fatalf("%s %s: %s: %s", method, path, response.Status, answer)
	}
	return string(answer)
}

// expectFresh checks that a topic gets some number of records, all with about the true time.
func (s wrongMachineScene) expectFresh(topic string, count int) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
	defer cancel()

	consumer := s.client(kgo.ConsumeTopics(topic))
	for range count {
		fetches := consumer.PollRecords(ctx, 1)
		apitest.Must(s.T, fetches.Err())
		record := fetches.Records()[0]
		if age := s.trueTime().Sub(record.Timestamp); age.Abs() > time.Minute {
			s.Errorf("record %d of %s is dated %v ago", record.Offset, topic, age)
		}
	}
}

func TestWrongClockNeitherRejectsNorMisdatesWritesOverHTTP(t *testing.T) {
	onWrongMachines(t, func(s wrongMachineScene) {
		s.start("message.timestamp.before.max.ms", "3600000", "message.timestamp.after.max.ms", "3600000")
		s.create("keyed", protocol.KeyedKey, "true")
		s.create(protocol.SchedulePrefix+"t", protocol.ScheduleKey, "true")
		s.leadAll(3)

		const records = "/api/v1/topics/t/records"
		recordsV3 := "/v3/clusters/" + s.brokers[2].Info().Cluster + "/topics/t/records"
		dated := fmt.Sprintf(`{"value":"dated by its client","timestamp":%d}`, s.trueTime().UnixMilli())
		writes := []struct{ path, contentType, body string }{
			{records, "text/plain", "plain"},
			{records, "application/x-ndjson", dated},
			{records + "?after=1s", "text/plain", "scheduled"},
			{"/topics/t", "application/vnd.kafka.json.v2+json", `{"records":[{"value":2}]}`},
			{recordsV3, "application/json", `{"value":{"type":"JSON","data":3}}`},
		}
		for _, w := range writes {
			s.call(http.MethodPost, w.path, w.contentType, w.body)
		}
		s.call(http.MethodPost, "/api/v1/topics/keyed/records?key=k&expect=-1", "text/plain", "conditional")
		s.expectFresh("keyed", 1)

		// A slow leader would deliver the scheduled record a month late.
		s.leadAll(1)
		s.expectFresh("t", len(writes))

		lastHour := s.call(http.MethodGet, records+"?from=@-1h&until=end", "", "")
		if got := strings.Count(lastHour, "\n"); got != len(writes) {
			s.Errorf("the last hour has %d records, want %d", got, len(writes))
		}
	})
}

func TestWrongClockMakesAQueueSkipNothing(t *testing.T) {
	onWrongMachines(t, func(s wrongMachineScene) {
		s.start()
		s.create("dead", protocol.TakesLettersKey, "true")
		s.leadAll(3)
		s.write(&kgo.Record{Topic: "t", Value: []byte("ancient"), Timestamp: s.trueTime().Add(-2 * aMonth)})
		s.write(&kgo.Record{Topic: "t", Value: []byte("recent"), Timestamp: s.trueTime()})

		request := apitest.EditRequest("q", "share.auto.offset.reset=by_duration:PT1H", "errors.deadletterqueue.topic.name=dead")
		request.Resources[0].ResourceType = kmsg.ConfigResourceTypeGroupConfig
		response, err := request.RequestWith(s.Context(), s.kafka)
		apitest.Must(s.T, err)
		if failure := response.Resources[0].ErrorMessage; failure != nil {
			s.Fatal(*failure)
		}

		ctx, cancel := context.WithTimeout(s.Context(), 20*time.Second)
		defer cancel()
		worker := s.client(kgo.ShareGroup("q"), kgo.ConsumeTopics("t"))
		jobs := worker.PollFetches(ctx).Records()
		if len(jobs) != 1 || string(jobs[0].Value) != "recent" {
			s.Fatalf("the queue delivers %d records, want the recent one", len(jobs))
		}

		jobs[0].Ack(kgo.AckReject)
		apitest.Must(s.T, worker.FlushAcks(ctx))
		s.expectFresh("dead", 1)
	})
}

func TestWrongClockMisdatesNoPointAndFreesNoName(t *testing.T) {
	onWrongMachines(t, func(s wrongMachineScene) {
		for i := range s.configs {
			s.configs[i].Archive = "memory"
		}
		objects := new(storetest.Memory)
		s.openWithStore(objects)
		s.create("t")
		s.write(&kgo.Record{Topic: "t", Timestamp: s.trueTime()})
		_, err := ops.SyncArchive(s.Context(), s.kafka, nil)
		apitest.Must(s.T, err)

		point, err := archive.Open(s.Context(), objects, "", time.Time{})
		apitest.Must(s.T, err)
		if age := s.trueTime().Sub(point.Complete); age.Abs() > time.Minute {
			s.Errorf("a new point was complete %v ago", age)
		}
		if age := s.brokers[2].archiver.Status().Age; age > time.Minute.Seconds() {
			s.Errorf("the archive is reported to be %v seconds old", age)
		}

		_, err = kadm.NewClient(s.kafka).DeleteTopic(s.Context(), "t")
		apitest.Must(s.T, err)
		_, err = ops.SyncArchive(s.Context(), s.kafka, nil)
		apitest.Must(s.T, err)
		apitest.Elapse(time.Second) // until broker 3 has heard of the point
		if !archiver.NewAdmin(s.brokers[2].archiver).Reserves(s.Context(), "t") {
			s.Error("the name of a topic that was just deleted is not kept for a restore")
		}
	})
}

// Broker 3 starts while only one other voter answers, so it cannot tell that its own clock is wrong.
func TestDisputedClockAbortsNoTransaction(t *testing.T) {
	onOddBrokerScene(t, func(s *oddBrokerScene) {
		s.start()
		producer := s.client(kgo.TransactionalID("open"), kgo.TransactionTimeout(5*time.Minute))
		apitest.Must(s.T, producer.BeginTransaction())
		apitest.Must(s.T, producer.ProduceSync(s.Context(), &kgo.Record{Topic: "t"}).FirstErr())

		apitest.Must(s.T, s.brokers[0].Close())
		apitest.Must(s.T, s.brokers[2].Kill())
		s.skewThird(aMonth)
		s.open(2)
		s.leadAll(3)
		apitest.Elapse(time.Second)

		s.open(0) // the producer may still take it for its coordinator
		apitest.Must(s.T, producer.EndTransaction(s.Context(), kgo.TryCommit))
	})
}
