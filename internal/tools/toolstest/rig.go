// Package toolstest has the two clusters that the tests of mirror and backup copy between.
package toolstest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
)

// Rig is two clusters, of which only the source compacts.
type Rig struct {
	*testing.T
	From, To       *millracetest.Cluster
	Source, Target *client.Client
}

// New starts the clusters, and makes the test parallel.
func New(t *testing.T) *Rig {
	t.Parallel()
	set := millracetest.Setting
	from := millracetest.Start(t, set("log.retention.ms", "-1"), set("log.cleaner.backoff.ms", "10"), set("millrace.cleaner.horizon.interval.ms", "100"))
	to := millracetest.Start(t, set("log.cleaner.backoff.ms", "3600000"))
	return &Rig{t, from, to, from.Client(), to.Client()}
}

// NewSecure is New with TLS, logins and ACLs, and with an audit on the source.
func NewSecure(t *testing.T) *Rig {
	t.Parallel()
	from := millracetest.Start(t, millracetest.Secure(), millracetest.Setting("millrace.audit.enable", "true"))
	to := millracetest.Start(t, millracetest.Secure())
	return &Rig{t, from, to, from.Client(), to.Client()}
}

// Must ends the test at an error.
func (r *Rig) Must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// Fails expects an error that has a text, in its message or its remedy.
func (r *Rig) Fails(err error, want string) {
	r.Helper()
	text := fmt.Sprint(err)
	if advised, ok := errors.AsType[errorWithRemedy](err); ok {
		text = advised.Line()
	}

	if err == nil || !strings.Contains(text, want) {
		r.Fatalf("got %v, want %q", err, want)
	}
}

// Await waits for a condition.
func (r *Rig) Await(what string, holds func() bool) {
	r.Helper()
	deadline := time.After(30 * time.Second)
	for !holds() {
		select {
		case <-deadline:
			r.Fatal("waited in vain for " + what)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// Create creates a topic of one partition. It takes settings as key=value.
func (r *Rig) Create(c *client.Client, topic string, settings ...string) {
	spec := client.TopicSpec{Name: topic, Partitions: 1, Configs: map[string]string{}}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		spec.Configs[key] = value
	}
	r.Must(c.Admin().Create(r.Context(), spec))
}

// Stamp is the timestamp of the records that Produce writes.
var Stamp = time.Now().Truncate(time.Second)

// Produce writes records, which it takes as key=value, and tombstones, which it takes as keys.
func (r *Rig) Produce(c *client.Client, topic, records string) {
	r.Helper()
	var all []*kgo.Record
	for text := range strings.FieldsSeq(records) {
		key, value, has := strings.Cut(text, "=")
		record := &kgo.Record{Topic: topic, Key: []byte(key), Timestamp: Stamp}
		if has {
			record.Value = []byte(value)
		}
		all = append(all, record)
	}
	r.Must(c.Kgo().ProduceSync(r.Context(), all...).FirstErr())
}

// Begin leaves a transaction open on the source.
func (r *Rig) Begin(topic string) (end func(kgo.TransactionEndTry)) {
	c := got(kgo.NewClient(kgo.SeedBrokers(r.From.Addrs()...), kgo.TransactionalID(topic)))
	r.Cleanup(c.Close)
	r.Must(c.BeginTransaction())
	r.Must(c.ProduceSync(r.Context(), &kgo.Record{Topic: topic, Value: []byte("in a transaction")}).FirstErr())
	return func(how kgo.TransactionEndTry) { r.Must(c.EndTransaction(r.Context(), how)) }
}

// At returns an offset in a topic's first partition, with a leader epoch and metadata.
func At(topic string, offset int64) kadm.Offsets {
	return kadm.OffsetsList{{Topic: topic, At: offset, LeaderEpoch: 7, Metadata: "kept"}}.Offsets()
}

// Commit commits for the group team/g, whose name a pattern for paths would miss.
func (r *Rig) Commit(c *client.Client, topic string, offset int64) {
	r.Must(c.Admin().Kadm().CommitAllOffsets(r.Context(), "team/g", At(topic, offset)))
}

// StartQueue sets the start offset of a share group on the source.
func (r *Rig) StartQueue(group, topic string, offset int64) {
	r.Helper()

	// franz-go does not repeat this request while the coordinator loads.
	r.Await("the coordinator of "+group, func() bool {
		responses, err := r.Source.Admin().Kadm().AlterShareGroupOffsets(r.Context(), group, At(topic, offset))
		if kerr.IsRetriable(err) {
			return false
		}

		r.Must(err)
		r.Must(responses.Error())
		return true
	})
}

// Committed expects an offset of that group on the target.
func (r *Rig) Committed(topic string, want int64) kadm.Offset {
	r.Helper()
	have := got(r.Target.Admin().Kadm().FetchOffsets(r.Context(), "team/g"))[topic][0].Offset
	if have.At != want {
		r.Fatalf("the target has offset %d, want %d", have.At, want)
	}
	return have
}

// Holds writes a last record to the target, and expects all as OFFSET:KEY.
func (r *Rig) Holds(topic, want string) {
	r.Helper()
	r.Produce(r.Target, topic, "last=")
	var have []string
	for _, record := range r.To.Read(topic, len(strings.Fields(want))) {
		have = append(have, fmt.Sprintf("%d:%s", record.Offset, record.Key))
	}
	if strings.Join(have, " ") != want {
		r.Fatalf("%s has %v, want %s", topic, have, want)
	}
}

// Same expects two values to print alike.
func (r *Rig) Same(have, want any) {
	r.Helper()
	if fmt.Sprint(have) != fmt.Sprint(want) {
		r.Fatalf("got %v, want %v", have, want)
	}
}

// got returns the result of a call that sets a test up.
func got[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type errorWithRemedy interface {
	error
	Line() string
}
