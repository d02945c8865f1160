package scan_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/ops/scan"
)

// fetchBytes is as much as one fetch of a scan returns.
const fetchBytes = 2 << 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// rig is a real broker with a topic of one test, and a Transport through which the test can interfere.
type rig struct {
	ops.Transport
	t     *testing.T
	addrs []string
	kafka *kgo.Client
	admin *kadm.Client
	topic string

	// beforeFetch runs before the first fetch, and editFetch on the response to each. Both may be nil.
	// They run on the scan's goroutines, and so must not call t.Fatal.
	beforeFetch func() error
	editFetch   func(*kmsg.FetchResponseTopicPartition)
	once        sync.Once
	// leaderless is how many more responses to Metadata say that partition 0 has no leader.
	leaderless int
	timeout    time.Duration

	awaitTransactions bool
	positions         scan.Positions
}

func newRig(t *testing.T, addrs []string, partitions int32, configs map[string]*string) *rig {
	r := &rig{t: t, addrs: addrs, topic: strings.ReplaceAll(t.Name(), "/", "."), timeout: 30 * time.Second}
	r.kafka = r.client()
	r.Transport = ops.KgoTransport(r.kafka)
	r.admin = kadm.NewClient(r.kafka)

	_, err := r.admin.CreateTopic(t.Context(), partitions, 1, configs, r.topic)
	must(t, err)
	return r
}

func (r *rig) client(options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(r.addrs...), kgo.DefaultProduceTopic(r.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	c, err := kgo.NewClient(options...)
	must(r.t, err)
	r.t.Cleanup(c.Close)
	return c
}

// produce writes a record for each key, each in a batch of its own.
func (r *rig) produce(c *kgo.Client, partition int32, keys ...string) {
	for _, key := range keys {
		must(r.t, r.produceOne(c, partition, key))
	}
}

func (r *rig) produceOne(c *kgo.Client, partition int32, key string) error {
	return c.ProduceSync(r.t.Context(), &kgo.Record{Partition: partition, Key: []byte(key), Value: []byte("v")}).FirstErr()
}

func (r *rig) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, int32, error) {
	response, broker, err := r.Transport.Request(ctx, request)
	if metadata, ok := response.(*kmsg.MetadataResponse); ok && err == nil && r.leaderless > 0 {
		r.leaderless--
		metadata.Topics[0].Partitions[0].Leader = -1
	}
	return response, broker, err
}

func (r *rig) RequestBroker(ctx context.Context, broker int32, request kmsg.Request) (kmsg.Response, error) {
	if request.Key() == kmsg.Fetch.Int16() && r.beforeFetch != nil {
		r.once.Do(func() {
			if err := r.beforeFetch(); err != nil {
				r.t.Errorf("before the fetch: %v", err)
			}
		})
	}

	response, err := r.Transport.RequestBroker(ctx, broker, request)
	if fetched, ok := response.(*kmsg.FetchResponse); ok && err == nil && r.editFetch != nil {
		r.editFetch(&fetched.Topics[0].Partitions[0])
	}
	return response, err
}

// expect scans the topic, and compares the keys in any order. reason is a part of why the topic is
// unfinished, or empty if it must be finished.
func (r *rig) expect(reason string, want ...string) *scan.Coverage {
	r.t.Helper()
	var keys []string
	report := r.scan(r.t.Context(), func(record *kgo.Record) error {
		keys = append(keys, string(record.Key))
		return nil
	})

	slices.Sort(keys)
	if !slices.Equal(keys, want) {
		r.t.Errorf("it has read %q, want %q", keys, want)
	}
	r.expectUnfinished(report, reason)
	return report
}

func (r *rig) scan(ctx context.Context, visit func(*kgo.Record) error) *scan.Coverage {
	topics, err := logreader.ListTopics(ctx, r, r.topic)
	must(r.t, err)

	report := &scan.Coverage{}
	scan.Scan{Cluster: r, Timeout: r.timeout, Report: report, Visit: visit, AwaitTransactions: r.awaitTransactions, Positions: r.positions}.Run(ctx, topics)
	return report
}

func (r *rig) expectUnfinished(report *scan.Coverage, reason string) {
	r.t.Helper()
	unfinished := report.Unfinished()
	if (len(unfinished) == 0) != (reason == "") || !strings.Contains(fmt.Sprint(unfinished), reason) {
		r.t.Errorf("unfinished are %v, want the reason %q", unfinished, reason)
	}
}

func TestScan(t *testing.T) {
	addrs := millracetest.Start(t).Addrs()
	for name, test := range map[string]func(*rig){
		"ends where it saw the end":       endsWhereItSawTheEnd,
		"reads more than one response":    readsMoreThanOneResponse,
		"passes markers and aborted ones": passesMarkers,
		"notes an open transaction":       notesAnOpenTransaction,
		"awaits an open transaction":      awaitsAnOpenTransaction,
		"goes on from its positions":      goesOnFromItsPositions,
		"reports trimmed records":         reportsTrimmedRecords,
		"reports a recreated topic":       reportsARecreatedTopic,
		"waits for a leader":              waitsForALeader,
		"goes on after an election":       goesOnAfterAnElection,
		"gives up without a leader":       givesUpWithoutALeader,
		"gives up at a damaged batch":     givesUpAtADamagedBatch,
		"notes a denied topic":            notesADeniedTopic,
		"stops in the last response":      stopsInTheLastResponse,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newRig(t, addrs, 2, nil))
		})
	}
}

func endsWhereItSawTheEnd(r *rig) {
	r.produce(r.kafka, 0, "a")
	r.beforeFetch = func() error { return r.produceOne(r.kafka, 0, "later") }
	r.expect("", "a")
}

func readsMoreThanOneResponse(r *rig) {
	var want []string
	for i := range 9 {
		record := &kgo.Record{Partition: int32(i % 2), Key: fmt.Append(nil, i), Value: make([]byte, fetchBytes/3)}
		must(r.t, r.kafka.ProduceSync(r.t.Context(), record).FirstErr())
		want = append(want, fmt.Sprint(i))
	}
	r.expect("", want...)
}

func passesMarkers(r *rig) {
	c := r.client(kgo.TransactionalID(r.topic))
	transact := func(key string, end kgo.TransactionEndTry) {
		must(r.t, c.BeginTransaction())
		r.produce(c, 0, key)
		must(r.t, c.EndTransaction(r.t.Context(), end))
	}
	transact("committed", kgo.TryCommit)
	transact("aborted", kgo.TryAbort)
	r.expect("", "committed")
}

func notesAnOpenTransaction(r *rig) {
	r.produce(r.kafka, 0, "before")
	c := r.client(kgo.TransactionalID(r.topic))
	must(r.t, c.BeginTransaction())
	r.produce(c, 0, "open")
	r.produce(r.kafka, 0, "behind")

	notes := r.expect("", "before").Hidden()
	if len(notes) != 1 || !strings.Contains(notes[0], "open transaction") {
		r.t.Errorf("the notes are %q", notes)
	}
}

func awaitsAnOpenTransaction(r *rig) {
	r.awaitTransactions = true
	c := r.client(kgo.TransactionalID(r.topic))
	must(r.t, c.BeginTransaction())
	r.produce(c, 0, "open")
	r.produce(r.kafka, 0, "behind")

	r.beforeFetch = func() error { return c.EndTransaction(r.t.Context(), kgo.TryAbort) }
	r.expect("", "behind")
}

func goesOnFromItsPositions(r *rig) {
	r.positions = scan.Positions{}
	r.produce(r.kafka, 0, "a")
	r.expect("", "a")
	r.expect("")

	// A partition that cannot be read keeps its position.
	r.produce(r.kafka, 0, "b")
	r.editFetch = func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches[len(p.RecordBatches)-1]++ }
	r.expect("cannot be read")
	r.editFetch = nil
	r.produce(r.kafka, 1, "c")
	r.expect("", "b", "c")

	r.produce(r.kafka, 0, "d")
	_, err := r.admin.DeleteRecords(r.t.Context(), kadm.Offsets{r.topic: {0: {Topic: r.topic, At: 3}}})
	must(r.t, err)
	r.expect("offsets 2 to 2 of partition 0 were deleted")

	r.positions[ops.Partition{Topic: r.topic}] = 9
	r.expect("its log now ends before offset 9")
}

func reportsTrimmedRecords(r *rig) {
	r.produce(r.kafka, 0, "a", "b", "c")
	r.beforeFetch = func() error {
		_, err := r.admin.DeleteRecords(r.t.Context(), kadm.Offsets{r.topic: {0: {Topic: r.topic, At: 2}}})
		return err
	}
	r.expect("offsets 0 to 1 of partition 0 were deleted", "c")
}

func reportsARecreatedTopic(r *rig) {
	r.produce(r.kafka, 0, "old")
	ofNewTopic := r.client()
	r.beforeFetch = func() error {
		if _, err := r.admin.DeleteTopic(r.t.Context(), r.topic); err != nil {
			return err
		}
		if _, err := r.admin.CreateTopic(r.t.Context(), 2, 1, nil, r.topic); err != nil {
			return err
		}
		return r.produceOne(ofNewTopic, 0, "new")
	}
	r.expect("it was deleted during the search")
}

func waitsForALeader(r *rig) {
	r.produce(r.kafka, 0, "a")
	r.leaderless = 1
	r.expect("", "a")
}

func goesOnAfterAnElection(r *rig) {
	r.produce(r.kafka, 0, "a", "b")

	var once sync.Once
	r.editFetch = func(p *kmsg.FetchResponseTopicPartition) {
		once.Do(func() { p.ErrorCode = kerr.NotLeaderForPartition.Code })
	}
	r.expect("", "a", "b")
}

func givesUpWithoutALeader(r *rig) {
	r.produce(r.kafka, 0, "a")
	r.leaderless = 1000
	r.timeout = 0 // the first failure is the last
	r.expect("partition 0 cannot be read: it has no leader")
}

func givesUpAtADamagedBatch(r *rig) {
	r.produce(r.kafka, 0, "a", "b")
	r.editFetch = func(p *kmsg.FetchResponseTopicPartition) { p.RecordBatches[len(p.RecordBatches)-1]++ }
	r.expect("cannot be decoded at offset 1", "a")
}

func notesADeniedTopic(r *rig) {
	r.produce(r.kafka, 0, "a")
	r.editFetch = func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = kerr.TopicAuthorizationFailed.Code }

	notes := r.expect("").Hidden()
	if len(notes) != 1 || !strings.Contains(notes[0], "may not read") {
		r.t.Errorf("the notes are %q", notes)
	}
}

func stopsInTheLastResponse(r *rig) {
	r.produce(r.kafka, 0, "a", "b")
	ctx, cancel := context.WithCancelCause(r.t.Context())
	defer cancel(nil)

	report := r.scan(ctx, func(*kgo.Record) error {
		cancel(errors.New("interrupted"))
		return nil
	})
	r.expectUnfinished(report, "interrupted")
}

func TestScanPassesCompactedGaps(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Setting("log.cleaner.backoff.ms", "20"),
		millracetest.Setting("millrace.cleaner.horizon.interval.ms", "10"), millracetest.Setting("log.retention.check.interval.ms", "20"))
	r := newRig(t, cluster.Addrs(), 1, map[string]*string{"cleanup.policy": new("compact"), "max.compaction.lag.ms": new("1"), "delete.retention.ms": new("1")})
	r.produce(r.kafka, 0, "kept", "gone", "gone")
	must(t, r.kafka.ProduceSync(t.Context(), &kgo.Record{Key: []byte("gone")}).FirstErr())

	// Each scan has to end complete, also once the cleaner has removed what lies between these two.
	const firstOffset, tombstoneOffset = 0, 3
	deadline := time.After(time.Minute)
	for {
		var offsets []int64
		report := r.scan(t.Context(), func(record *kgo.Record) error {
			offsets = append(offsets, record.Offset)
			return nil
		})
		r.expectUnfinished(report, "")
		if !slices.Contains(offsets, firstOffset) {
			t.Fatalf("it has read the offsets %v, without the first", offsets)
		}

		isCompacted := len(offsets) == 1 || offsets[1] == tombstoneOffset
		if isCompacted || t.Failed() {
			return
		}

		select {
		case <-deadline:
			t.Fatal("the topic was not compacted")
		case <-time.After(20 * time.Millisecond):
		}
	}
}
