package mirror

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
)

// rig is two clusters, of which only the source compacts.
type rig struct {
	*testing.T
	from, to       *millracetest.Cluster
	source, target *client.Client
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	set := millracetest.Setting
	from := millracetest.Start(t, set("log.retention.ms", "-1"), set("log.cleaner.backoff.ms", "10"), set("millrace.cleaner.horizon.interval.ms", "100"))
	to := millracetest.Start(t, set("log.cleaner.backoff.ms", "3600000"))
	return &rig{t, from, to, from.Client(), to.Client()}
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// got returns the result of a call that sets a test up.
func got[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (r *rig) fails(err error, want string) {
	r.Helper()
	if err == nil || !strings.Contains(asError(err).Line(), want) {
		r.Fatalf("got %v, want %q", err, want)
	}
}

func (r *rig) only(problems []*Error, want string) {
	r.Helper()
	if len(problems) != 1 {
		r.Fatalf("got %v, want only %q", problems, want)
	}
	r.fails(problems[0], want)
}

func (r *rig) await(what string, holds func() bool) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), 30*time.Second)
	defer cancel()
	for !holds() {
		if pause(ctx, 10*time.Millisecond) != nil {
			r.Fatal("waited in vain for " + what)
		}
	}
}

func (r *rig) mirror(alter ...func(*Config)) *Mirror {
	config := Config{Source: r.source, Target: r.target, Timeout: 20 * time.Second, Note: func(text string) { r.Log(text) }}
	for _, f := range alter {
		f(&config)
	}
	m := got(New(config))
	m.tick, m.round = 5*time.Millisecond, 25*time.Millisecond
	return m
}

// running is a Runner in the background.
type running struct {
	*Runner
	stop  func()
	ended chan error
}

func (r *rig) run(m *Mirror) running {
	ctx, cancel := context.WithCancel(r.Context())
	var done sync.WaitGroup
	run := running{m.NewRunner(), func() { cancel(); done.Wait() }, make(chan error, 1)}
	done.Go(func() { run.ended <- run.Run(ctx) })
	r.Cleanup(run.stop)
	return r.settle(run)
}

// settle waits until the target has the records and offsets that the source has now.
func (r *rig) settle(run running) running {
	r.Helper()
	now := time.Now()
	r.await("the mirror", func() bool {
		if len(run.ended) > 0 {
			r.Fatal("the mirror has ended: ", <-run.ended)
		}
		run.mu.Lock()
		defer run.mu.Unlock()
		return run.offsets.After(now)
	})
	return run
}

func (r *rig) promote(m *Mirror, verify bool) (*Promotion, error) {
	p, err := m.PlanPromotion(r.Context())
	if err != nil {
		return nil, err
	}
	return p, m.Promote(r.Context(), p, verify, new(Work))
}

func (r *rig) differences(m *Mirror) []*Error {
	return got(m.Verify(r.Context(), new(Work))).Differences
}

// create takes settings as key=value.
func (r *rig) create(c *client.Client, topic string, settings ...string) {
	spec := client.TopicSpec{Name: topic, Partitions: 1, Configs: map[string]string{}}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		spec.Configs[key] = value
	}
	r.must(c.Admin().Create(r.Context(), spec))
}

var stamp = time.Now().Truncate(time.Second)

// produce takes records as key=value, and tombstones as keys.
func (r *rig) produce(c *client.Client, topic, records string) {
	r.Helper()
	var all []*kgo.Record
	for text := range strings.FieldsSeq(records) {
		key, value, has := strings.Cut(text, "=")
		record := &kgo.Record{Topic: topic, Key: []byte(key), Timestamp: stamp}
		if all = append(all, record); has {
			record.Value = []byte(value)
		}
	}
	r.must(c.Kgo().ProduceSync(r.Context(), all...).FirstErr())
}

// begin leaves a transaction open on the source.
func (r *rig) begin(topic string) (end func(kgo.TransactionEndTry)) {
	c := got(kgo.NewClient(kgo.SeedBrokers(r.from.Addrs()...), kgo.TransactionalID(topic)))
	r.Cleanup(c.Close)
	r.must(c.BeginTransaction())
	r.must(c.ProduceSync(r.Context(), &kgo.Record{Topic: topic, Value: []byte("in a transaction")}).FirstErr())
	return func(how kgo.TransactionEndTry) { r.must(c.EndTransaction(r.Context(), how)) }
}

func at(topic string, offset int64) kadm.Offsets {
	return kadm.OffsetsList{{Topic: topic, At: offset, LeaderEpoch: 7, Metadata: "kept"}}.Offsets()
}

// commit and committed are about the group team/g, whose name a pattern for paths would miss.
func (r *rig) commit(c *client.Client, topic string, offset int64) {
	r.must(c.Admin().Kadm().CommitAllOffsets(r.Context(), "team/g", at(topic, offset)))
}

func (r *rig) committed(topic string, want int64) kadm.Offset {
	r.Helper()
	have := got(r.target.Admin().Kadm().FetchOffsets(r.Context(), "team/g"))[topic][0].Offset
	if have.At != want {
		r.Fatalf("the target has offset %d, want %d", have.At, want)
	}
	return have
}
