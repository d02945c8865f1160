package erasure_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/ops"
	. "github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/ops/scan"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/recordfilter"
	"github.com/millrace/millrace/internal/search"
)

// fixture is a cluster of one test.
type fixture struct {
	*millracetest.Cluster
	t      *testing.T
	ctx    context.Context
	client *client.Client
	eraser *Eraser
}

func start(t *testing.T, options ...millracetest.Option) *fixture {
	t.Parallel()
	cluster := millracetest.Start(t, options...)

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)

	c := cluster.Client()
	return &fixture{cluster, t, ctx, c, eraserOf(c)}
}

func eraserOf(c *client.Client) *Eraser {
	return &Eraser{Cluster: ops.KgoTransport(c.Kgo()), Timeout: time.Minute}
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// put produces a record. An empty key is none, and an empty value makes a tombstone.
func (f *fixture) put(topic, key, value string) *kgo.Record {
	f.t.Helper()
	r := &kgo.Record{Topic: topic}
	if key != "" {
		r.Key = []byte(key)
	}
	if value != "" {
		r.Value = []byte(value)
	}

	f.SendRecords(r)
	return r
}

// letterOf returns the dead letter of a record.
func letterOf(r *kgo.Record, topic string) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: []kgo.RecordHeader{
		{Key: protocol.HeaderErrorTopic, Value: []byte(r.Topic)},
		{Key: protocol.HeaderErrorPartition, Value: []byte(strconv.Itoa(int(r.Partition)))},
		{Key: protocol.HeaderErrorOffset, Value: []byte(strconv.FormatInt(r.Offset, 10))},
	}}
}

// schedule schedules a record for a topic.
func (f *fixture) schedule(topic, id, key, value string, delay time.Duration) {
	f.t.Helper()
	when, err := keyed.After(delay)
	f.check(err)

	s := keyed.NewSchedule(f.eraser.Cluster, topic)
	r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
	f.check(s.Wrap(r, id, when))
	f.check(s.Put(f.ctx, r))
}

// search returns one for a text, or without a condition.
func (f *fixture) search(text string) Search {
	f.t.Helper()
	query, err := search.Parse(search.Request{Text: text, Since: "all"}, time.Now(), recordfilter.Compile)
	f.check(err)
	return search.New(query, nil)
}

func (f *fixture) byKeys(glob string, keys ...string) Request {
	return Request{Globs: []string{glob}, Search: f.search(""), Keys: keys}
}

func (f *fixture) byText(glob, text string) Request {
	return Request{Globs: []string{glob}, Search: f.search(text)}
}

func (f *fixture) byRecord(r *kgo.Record) Request {
	return Request{Search: f.search(""), Records: []Place{{r.Topic, r.Partition, r.Offset}}}
}

func (f *fixture) plan(request Request) *Plan {
	f.t.Helper()
	plan, err := f.eraser.Plan(f.ctx, request)
	f.check(err)
	return plan
}

// finish follows the letters of a plan that has begun, and waits until all replicas are clean.
func (f *fixture) finish(plan *Plan) {
	f.t.Helper()
	f.check(plan.FollowLetters(f.ctx, func(string) {}))

	status, err := f.eraser.Await(f.ctx, plan.Done.Erasure, func(string) {})
	f.check(err)
	if !status.IsSettled() || len(status.Leftovers) > 0 {
		f.t.Fatalf("the status is %+v", status)
	}
}

func (f *fixture) carryOut(plan *Plan) {
	f.t.Helper()
	f.check(plan.Begin(f.ctx))
	f.finish(plan)
}

func (f *fixture) erase(request Request) {
	f.t.Helper()
	f.carryOut(f.plan(request))
}

// stored returns all records of a topic, also the aborted ones, each as OFFSET:KEY=VALUE, sorted.
func (f *fixture) stored(topic string) (records []string) {
	f.t.Helper()
	topics, err := logreader.ListTopics(f.ctx, f.eraser.Cluster, topic)
	f.check(err)

	var report scan.Coverage
	visit := func(r *kgo.Record) error {
		records = append(records, strconv.FormatInt(r.Offset, 10)+":"+string(r.Key)+"="+string(r.Value))
		return nil
	}
	scan.Scan{Cluster: f.eraser.Cluster, Timeout: time.Minute, Report: &report, Uncommitted: true, Visit: visit}.Run(f.ctx, topics)
	if !report.HasReadAll() {
		f.t.Fatal(report.Unread())
	}

	slices.Sort(records)
	return records
}

func (f *fixture) wantStored(topic string, want ...string) {
	f.t.Helper()
	if got := f.stored(topic); !slices.Equal(got, want) {
		f.t.Errorf("%s has %q, want %q", topic, got, want)
	}
}

func (f *fixture) endOf(topic string) int64 {
	f.t.Helper()
	ends := ops.OffsetsOfTopic(f.ctx, f.client.Kgo(), ops.HighWatermark, topic)
	f.check(ends.Err)
	return ends.Of(0)
}

func (f *fixture) wantNoErasure() {
	f.t.Helper()
	all, err := eraserOf(f.Client()).List(f.ctx)
	f.check(err)
	if len(all) > 0 {
		f.t.Errorf("there are erasures: %+v", all)
	}
}

// transaction produces a record in a transaction, and returns the function that aborts that.
func (f *fixture) transaction(topic, key, value string) (abort func()) {
	f.t.Helper()
	producer, err := kgo.NewClient(kgo.SeedBrokers(f.Addrs()...), kgo.TransactionalID(value), kgo.TransactionTimeout(2*time.Minute))
	f.check(err)
	f.t.Cleanup(producer.Close)

	f.check(producer.BeginTransaction())
	f.check(producer.ProduceSync(f.ctx, &client.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}).FirstErr())
	return func() { f.check(producer.EndTransaction(f.ctx, kgo.TryAbort)) }
}
