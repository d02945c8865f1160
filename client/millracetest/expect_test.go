package millracetest_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
)

// failing is a test that keeps its failure to itself.
type failing struct {
	testing.TB
	message string
}

func (f *failing) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// failure is the message with which the calls fail their test; empty if they do not.
func failure(t *testing.T, cluster *millracetest.Cluster, calls func(*millracetest.Cluster)) string {
	f, done := &failing{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		calls(cluster.For(f))
	}()
	<-done
	return f.message
}

func TestFailuresSayWhatWasWantedAndWhatCame(t *testing.T) {
	t.Parallel()
	type C = *millracetest.Cluster
	cluster := millracetest.Start(t)
	cluster.CreateTopic("t", 1)
	cluster.SendRecords(&client.Record{Topic: "t", Key: []byte("k"), Value: []byte(`{"Cents":1}`)}, &client.Record{Topic: "t", Value: []byte("b\n")})
	const a, b = `{"Cents":1}`, "b\n"
	const gotA, gotB = "`{\"Cents\":1}` (partition 0, offset 0, key \"k\")", `"b\n" (partition 0, offset 1)`
	typed := client.NewTopic(nil, "t", client.JSON[Order](), nil)
	for _, row := range []struct {
		calls func(C)
		want  string
	}{
		{func(c C) { c.Expect("t", a, "c") }, `topic "t": it has 1 record not wanted` +
			"\nwant 2 records:\n  `" + a + "`\n  \"c\"  <- missing\ngot 2 records:\n  " + gotA + "\n  " + gotB + "  <- not wanted"},
		{func(c C) { c.Expect("t", a) }, gotB + "  <- not wanted"},
		{func(c C) { c.Expect("t") }, "it has 2 records not wanted\nwant no records\n"},
		{func(c C) { c.Expect("t", b, a) }, gotB + "  <- out of order"},
		{func(c C) { c.Expect("nope", a) }, `topic "nope" does not exist`},
		{func(c C) { millracetest.ExpectValues(c, typed, Order{Cents: 1}) }, gotA + "\n  " + gotB + "  <- not wanted"},
		{func(c C) { millracetest.ExpectValues(c, typed, Order{Cents: 2}) }, gotA + "  <- not wanted"},
		{func(c C) { millracetest.ReadValues(c, typed, 2) }, `; the value is "b\n"`},
		{func(c C) { c.CreateTopic("t", 1) }, `topic "t" already exists`},
		{func(c C) { c.CreateTopic("u", 1, "compact") }, `"compact" is not key=value`},
		{func(c C) { c.CreateTopic("u", 1, "retention.ms=1", "retention.ms=2") }, "retention.ms is given twice"},
		{func(c C) { c.CreateTopic("v", 1, "cleanup.policy=compact"); c.Send("v", "no key") }, "INVALID_RECORD"},
		{func(c C) { c.Leader("t", 1) }, `there is no partition 1 of a topic "t"`},
		{func(c C) { c.Isolate(2) }, "there is no broker 2; ids are 1 to 1"},
		{func(c C) { c.Isolate(1) }, "leave all brokers on one side"},
		{func(c C) { c.Split() }, "leave all brokers on one side"},
		{func(c C) { c.Split([]int{1}, []int{1}) }, "broker 1 is named twice"},
	} {
		if got := failure(t, cluster, row.calls); !strings.Contains(got, row.want) {
			t.Errorf("the failure is\n%s\nwant it to contain\n%s", got, row.want)
		}
	}
}

func TestWaitsEndAfterTheTimeout(t *testing.T) {
	t.Parallel()
	type C = *millracetest.Cluster
	cluster := millracetest.Start(t, millracetest.Timeout(50*time.Millisecond))
	c := cluster.Client()
	if err := c.Admin().Create(t.Context(), client.TopicSpec{Name: "t"}); err != nil {
		t.Fatal(err)
	}
	for want, calls := range map[string]func(C){
		"timed out after 50ms\nwant 1 record:\n  \"a\"  <- missing\ngot no records": func(c C) { c.Expect("t", "a") },
		"want at least 2 records: timed out after 50ms\ngot no records":             func(c C) { c.Read("t", 2) },
	} {
		if got := failure(t, cluster, calls); !strings.HasSuffix(got, want) {
			t.Errorf("the failure is\n%s\nwant it to end in\n%s", got, want)
		}
	}
	cluster.Kill(1)
	if got := failure(t, cluster, func(c C) { c.Leader("t", 0) }); !strings.HasSuffix(got, "no leader after 50ms; brokers that are down: [1]") {
		t.Errorf("the failure is %q", got)
	}
}

func TestOrderCountsWithinAPartitionOnly(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t)
	cluster.CreateTopic("t", 2)
	c := cluster.Client(client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner())))
	var values []string
	var records []*client.Record
	for i := range 100 {
		values = append(values, strconv.Itoa(i))
		records = append(records, &client.Record{Topic: "t", Partition: int32(1 - i%2), Value: []byte(values[i])})
	}
	if err := c.Produce(t.Context(), records...); err != nil {
		t.Fatal(err)
	}
	values[0], values[1] = values[1], values[0]
	if got := cluster.Expect("t", values...); string(got[0].Value) != "1" || string(got[99].Value) != "98" {
		t.Errorf("the records go from %s to %s, want them sorted by partition", got[0].Value, got[99].Value)
	}
	if got := cluster.Read("t", 1); len(got) != 100 {
		t.Errorf("Read returned %d records, want all", len(got))
	}
	values[61], values[63] = values[63], values[61]
	got := failure(t, cluster, func(c *millracetest.Cluster) { c.Expect("t", values...) })
	if !strings.Contains(got, `"63" (partition 0, offset 31)  <- out of order`) || strings.Count(got, "\n") > 50 {
		t.Errorf("the failure is\n%s", got)
	}
}

func TestTypedValuesAreComparedAsTheCodecKeepsThem(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t)
	cluster.CreateTopic("t", 1)
	times, now := client.NewTopic(nil, "t", client.JSON[time.Time](), nil), time.Now()
	millracetest.SendValues(cluster, times, now, now)
	if got := millracetest.ExpectValues(cluster, times, now, now); !got[1].Value.Equal(now) {
		t.Errorf("got %v", got[1].Value)
	}
}

func TestExpectCommittedWaitsForTheGroup(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t)
	cluster.CreateTopic("t", 2)
	cluster.Send("t", "a", "b", "c")
	handled := make(chan string, 3)
	handle := func(_ context.Context, r *client.Record) error { handled <- string(r.Value); return nil }
	go cluster.Client().Run(t.Context(), handle, client.Topics("t"), client.Group("g"), client.CommitEvery(100*time.Millisecond))
	cluster.ExpectCommitted("g", "t")
	if len(handled) != 3 {
		t.Errorf("ExpectCommitted returned after %d of 3 records", len(handled))
	}
}

func TestExpectationsSeeOnlyWhatIsCommitted(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Setting("transaction.state.log.num.partitions", "1"))
	cluster.CreateTopic("orders", 1)
	c := cluster.Client()
	transactor, err := c.Transactor(t.Context(), "shop")
	if err != nil {
		t.Fatal(err)
	}
	order := func(value string, then func() error) error {
		return transactor.Transact(t.Context(), func(ctx context.Context) error {
			return errors.Join(c.Produce(ctx, &client.Record{Topic: "orders", Value: []byte(value)}), then())
		})
	}
	if err := order("tea", func() error { cluster.Expect("orders"); return nil }); err != nil {
		t.Fatal(err)
	}
	if got := cluster.Read("orders", 0); len(got) != 1 {
		t.Errorf("read %d records right after the commit", len(got))
	}
	order("coffee", func() error { return errors.New("sold out") })
	cluster.Expect("orders", "tea")
}
