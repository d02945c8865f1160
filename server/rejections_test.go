package server

import (
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
)

// rejectionLog collects the lines of a broker that have a producer's batch as their subject.
type rejectionLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *rejectionLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if strings.Contains(string(line), " rejected=") {
		l.lines = append(l.lines, string(line))
	}
	return len(line), nil
}

// want expects one new line with all the texts, or none if there are no texts.
func (l *rejectionLog) want(t *testing.T, texts ...string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	lines := l.lines
	l.lines = nil

	if len(lines) != min(len(texts), 1) {
		t.Fatalf("the new lines are %q, want %q", lines, texts)
	}
	for _, text := range texts {
		if !strings.Contains(lines[0], text) {
			t.Errorf("%q lacks %q", lines[0], text)
		}
	}
}

// batchOf returns a request with one batch for partition 0. producer may be nil.
func batchOf(topic string, producer *segment.Producer, records ...segment.Record) *kmsg.ProduceRequest {
	return apitest.ProduceRequest(topic, 0, segment.Build(records, segment.BuildOptions{Producer: producer}))
}

func recordOf(key, value string, headers ...string) segment.Record {
	r := segment.Record{Key: append([]byte(nil), key...), Value: append([]byte(nil), value...), Timestamp: time.Now().UnixMilli()}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, "=")
		r.Headers = append(r.Headers, segment.RecordHeader{Key: name, Value: []byte(value)})
	}
	return r
}

func TestRejectionsAreLogged(t *testing.T) {
	t.Parallel()
	log, config := new(rejectionLog), testConfig(t)
	config.Logger = slog.New(slog.NewTextHandler(log, nil))
	c := apiClient{TB: t, broker: openBroker(t, config)}
	w := apitest.Dial(t, c.broker.KafkaAddr())
	createTopic1(t, apitest.NewClient(t, []string{c.broker.KafkaAddr()}), "t", 1, 1)
	c.createSchedule(1)
	c.want("POST", "/ui/create-topic", "name=k&keyed=true&partitions=3&replicas=1", 200)
	rejects := func(topic string, r segment.Record) {
		t.Helper()
		apitest.Eventually(t, "the rejection", func() bool {
			return apierror.FirstCode(w.Request(t, batchOf(topic, nil, r))) == kerr.InvalidRecord.Code
		})
	}

	rejects("k", recordOf("a", "v"))
	log.want(t, "WARN", "topic=k", "partitioner=murmur2_random", "client=127.0.0.1:")
	rejects("k", recordOf("k", "v"))
	log.want(t) // the same kind of reason
	rejects("k", recordOf("alice", "v", "millrace.expect=x\nlevel=ERROR"))
	log.want(t, "WARN", `millrace.expect is \"x\\nlevel=ERROR\"`)
	rejects("k", recordOf("alice", "v", "millrace.expect=7"))
	log.want(t, "INFO", "expected 7, found -1")

	rejects("__scheduled.t", recordOf("id", "v", "millrace.deliver.at=2031-03-04 09:00"))
	log.want(t, "WARN", "with a zone")
	c.want("DELETE", scheduledOfT+"?id=id", "", 404)
	log.want(t) // a cancellation asks for the version by a conflict

	w.MustEdit(t, "t", "confluent.value.schema.validation=true", "millrace.schema.validation.action=count")
	c.want("POST", recordsOfT, "x", 200)
	log.want(t, "WARN", "no schema id", "rejected=false")
	w.MustEdit(t, "t", "millrace.schema.validation.action=reject", "cleanup.policy=compact")
	rejects("t", recordOf("k", "\x00\x00\x00\x00\x09"))
	log.want(t, "WARN", "schema 9 is not registered", "rejected=true")
	rejects("t", recordOf("", "v"))
	log.want(t, "WARN", "the topic is compacted")
}

func TestInvalidRecordsCountOnce(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	w := apitest.Dial(t, c.broker.KafkaAddr())
	wantCount := func(n int) {
		t.Helper()
		c.want("GET", "/metrics", "", 200, fmt.Sprintf("millrace_schema_invalid_records_total{topic=\"t\"} %d\n", n))
	}
	valid, invalid := recordOf("k", ""), recordOf("k", "x")

	w.MustEdit(t, "t", "confluent.value.schema.validation=true", "millrace.schema.validation.action=count")
	for range 2 {
		wantCode(t, w, batchOf("t", &segment.Producer{ID: 7}, invalid, invalid), nil)
		wantCount(2)
	}
	wantCode(t, w, batchOf("t", &segment.Producer{ID: 7, Sequence: 9}, invalid), kerr.OutOfOrderSequenceNumber)
	wantCount(2)

	w.MustEdit(t, "t", "millrace.schema.validation.action=reject")
	for range 2 {
		wantCode(t, w, batchOf("t", &segment.Producer{ID: 8}, valid, invalid), kerr.InvalidRecord)
		wantCount(3)
	}
	wantCode(t, w, batchOf("t", &segment.Producer{ID: 8, Epoch: 1}, invalid), kerr.InvalidRecord) // alone, as the SDK may
	wantCount(3)
	wantCode(t, w, batchOf("t", &segment.Producer{ID: 8, Epoch: 1, Sequence: 1}, invalid), kerr.InvalidRecord) // an equal record
	wantCount(4)
}

func TestDeliveryTimesAreStoredAsEveryReleaseReadsThem(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	c.createSchedule(1)

	due := time.Date(time.Now().Year()+2, time.March, 4, 8, 0, 0, 0, time.UTC)
	day := due.Format(time.DateOnly)
	for i, header := range []string{"at:" + day + "T09:00+01:00[Europe/Paris]", "at: " + day + " 09:00:00+01:00", "at:" + day + "T08:00:00Z", "after:1h", "after:PT2H"} {
		c.want("POST", fmt.Sprintf("topics/__scheduled.t/records?key=%d&header=millrace.deliver.%s", i, url.QueryEscape(header)), "v", 200)
	}
	c.want("POST", recordsOfT+"?at="+day+"%2009:00:00+01:00", "v", 200)

	var stored []string
	for _, r := range read(t, []string{c.broker.KafkaAddr()}, "__scheduled.t", 6) {
		stored = append(stored, string(r.Headers[0].Value))
	}
	wantText(t, strings.Join(stored, " "), fmt.Sprintf("%[1]d %[1]d %[2]sT08:00:00Z 3600000 7200000 %[1]d", due.UnixMilli(), day))
	_, h := c.want("GET", scheduledOfT, "", 200, `"id":"0","due":"`+day+`T08:00:00Z"`)
	wantText(t, h.Get("Millrace-Pending"), "6")
}

func TestScheduledRecordWithoutAKey(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	w := apitest.Dial(t, c.broker.KafkaAddr())
	c.createSchedule(1)
	delivered := 0
	wantKey := func(query string, want []byte) {
		t.Helper()
		c.want("POST", recordsOfT+"?after=0s&id=a"+query, "v", 200)
		delivered++
		got := read(t, []string{c.broker.KafkaAddr()}, "t", delivered)[delivered-1].Key
		if string(got) != string(want) || (got == nil) != (want == nil) {
			t.Errorf("record %d has the key %q, want %q", delivered, got, want)
		}
	}

	wantKey("", []byte("a"))
	w.MustEdit(t, "t", "confluent.key.schema.validation=true")
	wantKey("", nil)
	c.registers("t-key", `"string"`, 1)
	wantKey("&key=k&key_schema=latest", []byte("\x00\x00\x00\x00\x01\x02k"))
	wantKey("&header=__key_schema_id:%00%00%00%00%01", []byte("a"))
	w.MustEdit(t, "t", "confluent.key.schema.validation=false")
	wantKey("", nil)

	w.MustEdit(t, "t", "cleanup.policy=compact")
	c.want("POST", recordsOfT+"?after=0s", "v", 400, "needs a key", "millrace.deliver.key")
	c.asks("DELETE /subjects/t-key", "", 200)
	wantKey("", []byte("a"))
}
