package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/cmd/internal/redrive"
	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/rules"
)

// newDeadLetters creates a topic of two partitions, and its dead-letter topic NAME.dlq of one.
func newDeadLetters(t *testing.T, name string, flags ...string) (dlq string) {
	t.Helper()
	newTopic(t, name, append(flags, "-p", "2")...)
	newTopic(t, name+".dlq", "-p", "1")
	t.Cleanup(func() { // it is there only if something was sent
		Main([]string{"group", "delete", rules.RedriveGroup(name + ".dlq"), "-y", "-b", brokerAddress}, backgroundEnvironment())
	})
	return name + ".dlq"
}

// deadLetter is a line of produce -f json.
func deadLetter(topic string, partition int, group, value string) string {
	return fmt.Sprintf(`{"key":"k","value":%q,"headers":{"own":"h",%q:%q,%q:"%d",%q:"7",%q:%q,%q:"3",%q:"no stock"}}`+"\n", value,
		client.HeaderErrorTopic, topic, client.HeaderErrorPartition, partition, client.HeaderErrorOffset,
		client.HeaderErrorGroup, group, client.HeaderErrorDeliveryCount, client.HeaderErrorMessage)
}

func expectValues(t *testing.T, topic, want string) {
	t.Helper()
	if got := must(t, "", "consume", topic, "-e", "-f", "%v"); got != want {
		t.Fatalf("topic %s holds %.100q, want %.100q", topic, got, want)
	}
}

func TestRedriveRestoresRecords(t *testing.T) {
	dlq := newDeadLetters(t, "restored")
	must(t, deadLetter("restored", 0, "billing", "a")+deadLetter("restored", 1, "billing", "b")+deadLetter("restored", 9, "mail", "c"),
		"produce", dlq, "-f", "json")
	golden(t, "topic-redrive-dry.text", run(t, "", "topic", "redrive", dlq, "--dry-run"))
	golden(t, "topic-redrive-dry.json", run(t, "", "topic", "redrive", dlq, "--dry-run", "--format", "json"))
	run(t, "", "topic", "redrive", dlq).expect(t, app.ExitUsage, "add -y")
	run(t, terminal("n\n"), "topic", "redrive", dlq).expect(t, app.ExitError, "not confirmed")
	expectValues(t, "restored", "")
	golden(t, "topic-redrive.text", run(t, terminal("y\n"), "topic", "redrive", dlq))
	golden(t, "topic-redrive-again.text", run(t, "", "topic", "redrive", dlq))
	got := sortedLines(must(t, "", "consume", "restored", "-e", "-f", `%v %p %k %h{%k=%v;}\n`))
	if diff := cmp.Diff([]string{"a 0 k own=h;\n", "b 1 k own=h;\n", "c 0 k own=h;\n"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	newTopic(t, "restored-other", "-p", "1")
	must(t, "", "topic", "redrive", dlq, "-y", "--start-over", "--to", "restored-other")
	expectValues(t, "restored-other", "abc")
}

func TestRedriveSendsEachRecordOnce(t *testing.T) {
	dlq := newDeadLetters(t, "once")
	add := func(values string) {
		for i, value := range strings.Split(values, "") {
			must(t, deadLetter("once", 0, []string{"even", "odd"}[i%2], value), "produce", dlq, "-f", "json")
		}
	}
	step := func(want string, flags ...string) {
		t.Helper()
		must(t, "", append([]string{"topic", "redrive", dlq, "-y"}, flags...)...)
		expectValues(t, "once", want)
	}
	add("01234567")
	step("13", "--failed-group", "odd", "-n", "2")
	step("134", "--filter", `value in 3..4 && timestamp > now() - duration("876000h")`)
	step("13457", "--failed-group", "odd")
	step("13457", "--failed-group", "odd")
	add("89")
	step("134579", "--grep", "[579]")
	step("13457902", "-n", "2")
	step("1345790268")
	step("1345790268")
}

func TestRedriveLosesNothing(t *testing.T) {
	dlq := newDeadLetters(t, "kept", "-c", "max.message.bytes=2000")
	var large strings.Builder // it does not compress enough
	for i := range 2000 {
		fmt.Fprintf(&large, "%x", i*i*i*2654435761)
	}
	must(t, deadLetter("kept", 0, "g", "a")+`{"value":"b"}`+"\n"+deadLetter("kept-gone", 0, "g", "c")+
		deadLetter("kept", 0, "g", large.String())+deadLetter("kept", 0, "g", "d"), "produce", dlq, "-f", "json")
	redriven := func(flags ...string) outcome {
		return run(t, "", append([]string{"topic", "redrive", dlq, "-y"}, flags...)...)
	}
	redriven().expect(t, app.ExitError, "2 records have nowhere to go", "offset 1 has no header __dlq.errors.topic")
	redriven("--failed-group", "g", "--dry-run").expect(t, app.ExitError, "millrace topic create kept-gone")
	redriven("--to", dlq, "-n", "0").expect(t, app.ExitUsage, "topic itself", "-n 0")
	redriven("--filter", "offset == 4 "+strings.Repeat(" ", 4060)).expect(t, app.ExitError, "offset.metadata.max.bytes")
	expectValues(t, "kept", "")

	newTopic(t, "kept-gone", "-p", "1")
	for range 2 {
		got := redriven("--failed-group", "g")
		got.expect(t, app.ExitError, "offset 3", "MESSAGE_TOO_LARGE")
		if !strings.Contains(got.out, "leave it out with --filter") {
			t.Errorf("the same command would fail again, but the advice is %q", got.out)
		}
		expectValues(t, "kept", "a")
	}
	must(t, "", "topic", "alter", "kept", "-c", "max.message.bytes=200000")
	redriven("--failed-group", "g").expect(t, app.ExitOK)
	expectValues(t, "kept", "a"+large.String()+"d")
	redriven("--to", "kept-gone").expect(t, app.ExitOK)
	expectValues(t, "kept-gone", "cb")
}

func TestRedriveRepeatsNothingAfterARejectedLetter(t *testing.T) {
	// Without a schema, the first topic takes no value.
	dlq := newDeadLetters(t, "strict", "-c", "confluent.value.schema.validation=true")
	newTopic(t, "strict-not", "-p", "1")
	must(t, deadLetter("strict-not", 0, "g", "a")+deadLetter("strict", 0, "g", "b")+deadLetter("strict-not", 0, "g", "c"),
		"produce", dlq, "-f", "json")

	for range 2 {
		run(t, "", "topic", "redrive", dlq, "-y").expect(t, app.ExitError, "offset 1", "no schema id")
		expectValues(t, "strict-not", "a")
	}

	must(t, "", "topic", "redrive", dlq, "-y", "--filter", "offset != 1")
	expectValues(t, "strict-not", "ac")

	got := run(t, "", "topic", "redrive", dlq, "-y", "--start-over")
	if want := "redrove 1 of 3 records; run the command without --start-over for the rest\n"; got.out != want {
		t.Errorf("a --start-over that stops says %q, want %q", got.out, want)
	}
}

func TestRedriveRemembersLettersWrittenAfterARejectedOne(t *testing.T) {
	dlq := newDeadLetters(t, "picky", "-c", "confluent.value.schema.validation=true")
	newTopic(t, "picky-not", "-p", "1")

	// The fourth batch has the offsets 4 to 7.
	var lines strings.Builder
	for offset := range 10 {
		topic := "picky-not"
		if offset == 5 {
			topic = "picky"
		}
		lines.WriteString(deadLetter(topic, 0, "g", fmt.Sprint(offset)))
	}
	must(t, lines.String(), "produce", dlq, "-f", "json")

	for range 2 {
		run(t, "", "topic", "redrive", dlq, "-y").expect(t, app.ExitError, "offset 5", "no schema id")
		expectValues(t, "picky-not", "0123467")
	}

	must(t, "", "topic", "redrive", dlq, "-y", "--filter", "offset != 5")
	expectValues(t, "picky-not", "012346789")

	must(t, "", "topic", "alter", "picky", "-c", "confluent.value.schema.validation=false")
	must(t, "", "topic", "redrive", dlq, "-y")
	expectValues(t, "picky", "5")
	expectValues(t, "picky-not", "012346789")
}

func TestRedriveKeepsTheNewerValueOfAKey(t *testing.T) {
	for topic, flags := range map[string][]string{
		"newer-keyed":     {"--keyed"},
		"newer-compacted": {"-c", "cleanup.policy=compact"},
	} {
		dlq := newDeadLetters(t, topic, flags...)
		must(t, deadLetter(topic, 0, "g", "old"), "produce", dlq, "-f", "json")
		must(t, "new\n", "produce", topic, "-k", "k")

		for _, more := range []string{"-y", "--dry-run", "--to=" + topic} {
			run(t, "", "topic", "redrive", dlq, more).expect(t, app.ExitError, "could replace a newer value", "--overwrite")
		}
		expectValues(t, topic, "new")

		must(t, "", "topic", "redrive", dlq, "-y", "--overwrite")
		expectValues(t, topic, "newold")
	}
}

func TestRedriveSendsARecordThatFitsOnlyCompressed(t *testing.T) {
	dlq := newDeadLetters(t, "inflated")
	must(t, "", "topic", "alter", dlq, "-c", "max.message.bytes=4000000")

	// The large record shares a batch with the one before it.
	values := []string{"a", "b", "c", strings.Repeat("x", 3_000_000), "d"}
	var lines strings.Builder
	for _, value := range values {
		lines.WriteString(deadLetter("inflated", 1, "g", value))
	}
	must(t, lines.String(), "produce", dlq, "-f", "json")

	must(t, "", "topic", "redrive", dlq, "-y")
	expectValues(t, "inflated", strings.Join(values, ""))
}

// pause is an empty reader that does something when it is read.
type pause func()

// Read implements io.Reader.
func (f pause) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestRedriveAndWhatHappensMeanwhile(t *testing.T) {
	dlq := newDeadLetters(t, "meanwhile")
	add := func(value string) { must(t, deadLetter("meanwhile", 0, "g", value), "produce", dlq, "-f", "json") }
	ask := func(meanwhile func()) outcome {
		var said strings.Builder
		env := backgroundEnvironment()
		env.Terminal, env.Err, env.In = true, &said, io.MultiReader(pause(meanwhile), strings.NewReader("y\n"))
		return outcome{code: Main([]string{"topic", "redrive", dlq, "-b", brokerAddress}, env), err: said.String()}
	}
	add("a")
	ask(func() { add("b") }).expect(t, app.ExitOK)
	expectValues(t, "meanwhile", "a")
	ask(func() { must(t, "", "topic", "redrive", dlq, "-y") }).expect(t, app.ExitError, "another redrive")
	expectValues(t, "meanwhile", "ab")
}

func TestInterruptedRedriveGoesOn(t *testing.T) {
	dlq := newDeadLetters(t, "resumed")
	var lines, values strings.Builder
	for i := range 1200 {
		lines.WriteString(deadLetter("resumed", 0, "g", fmt.Sprint(i, " ")))
		fmt.Fprint(&values, i, " ")
	}
	must(t, lines.String(), "produce", dlq, "-f", "json")
	ctx, interrupt := context.WithCancel(t.Context())
	c, err := client.Open(ctx, []string{brokerAddress}, client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithHooks(onBuffered(interrupt))))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	job, err := redrive.Open(ctx, c, redrive.Options{Topic: dlq, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	var tally redrive.Tally
	if err := job.Send(ctx, &tally); !errors.Is(err, context.Canceled) || tally.Sent.Load() == 0 {
		t.Fatalf("sent %d: %v", tally.Sent.Load(), err)
	}
	var out topicRedriveOutput
	if err := json.Unmarshal([]byte(must(t, "", "topic", "redrive", dlq, "-y", "--format", "json")), &out); err != nil || out.Redriven != 1200-tally.Sent.Load() {
		t.Errorf("then %+v, %v", out, err)
	}
	expectValues(t, "resumed", values.String())
}

func TestRedriveExcludesOthersUntilItIsRemoved(t *testing.T) {
	dlq := newDeadLetters(t, "alone")
	must(t, deadLetter("alone", 0, "g", "a")+deadLetter("alone", 0, "g", "b"), "produce", dlq, "-f", "json")
	var c *client.Client
	meanwhile := func() { // the first has read the progress, and written nothing yet
		run(t, "", "topic", "redrive", dlq, "-y").expect(t, app.ExitError, "under way", "wait for it")
		groups, err := c.Admin().Kadm().DescribeGroups(t.Context(), rules.RedriveGroup(dlq))
		if err != nil {
			t.Fatal(err)
		}
		instance := *groups[rules.RedriveGroup(dlq)].Members[0].InstanceID
		if _, err := c.Admin().Kadm().LeaveGroup(t.Context(), kadm.LeaveGroup(rules.RedriveGroup(dlq)).InstanceIDs(instance)); err != nil {
			t.Fatal(err)
		}
		must(t, "", "topic", "redrive", dlq, "-y")
	}
	c, err := client.Open(t.Context(), []string{brokerAddress}, client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithHooks(onBuffered(meanwhile))))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	job, err := redrive.Open(t.Context(), c, redrive.Options{Topic: dlq, Limit: 1, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	var tally redrive.Tally
	if err := job.Send(t.Context(), &tally); !errors.Is(err, deadletter.ErrLockLost) || tally.Repeats != 1 {
		t.Fatalf("%d repeats: %v", tally.Repeats, err)
	}
	must(t, "", "topic", "redrive", dlq, "-y") // it would send b if the first had stored its progress
	expectValues(t, "alone", "aba")
}

// onBuffered is called when a client takes a record to produce.
type onBuffered func()

// OnProduceRecordBuffered implements kgo.HookProduceRecordBuffered.
func (f onBuffered) OnProduceRecordBuffered(*kgo.Record) { f() }

// TestRedriveAfterRun takes a record that Run has given up on back to its handler, by both ways.
func TestRedriveAfterRun(t *testing.T) {
	dlq := newDeadLetters(t, "handled")
	newTopic(t, client.RetryTopic("handled", "handler", 1), "-p", "1")
	must(t, "v\n", "produce", "handled", "-k", "k", "-p", "1", "-H", "own:h")
	c, err := client.Open(t.Context(), []string{brokerAddress}, client.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	seen, ended := make(chan string, 3), make(chan error, 1)
	go func() {
		defer close(seen)
		ended <- c.Run(ctx, func(_ context.Context, r *client.Record) error {
			seen <- fmt.Sprintf("%s/%d/%d %s=%s %s", r.Topic, r.Partition, r.Offset, r.Key, r.Value, r.Headers)
			return client.Permanent(errors.New("no stock"))
		}, client.Topics("handled"), client.Group("handler"), client.RetryTopics(time.Hour), client.DeadLetter(dlq))
	}()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		must(t, "", "group", "delete", "handler", "handler.retry", "-y")
	}()
	for i, line := range []string{"group redrive handler", "topic redrive " + dlq, "topic redrive --dry-run " + dlq} {
		if got, want := <-seen, fmt.Sprintf("handled/1/%d k=v [{own h}]", i/2); got != want {
			t.Fatalf("delivery %d is %q, want %q", i+1, got, want)
		}
		must(t, "", "consume", dlq, "-o", fmt.Sprint(i), "-n", "1") // waits for the dead letter

		// The group's first commit names its dead-letter topic.
		clitest.PollUntil(t, func() bool { return run(t, "", "group", "dead-letters", "handler").code == app.ExitOK })
		if said := must(t, "", strings.Fields(line+" -y")...); !strings.Contains(said, " 1 record to ") {
			t.Errorf("said %s", said)
		}
	}
	expectValues(t, "handled", "vv")
}

func TestRedriveSelectsByTheDecodedLetter(t *testing.T) {
	dlq := newDeadLetters(t, "sales")
	registerSchema(t, "sales-value", "value.avsc", `{"type":"record","name":"Sale","fields":[{"name":"total","type":"long"}]}`)
	for _, total := range []string{"40", "120", "50"} {
		words(t, `{"total":`+total+`}`, "produce "+dlq+" -k k --schema sales-value:1 -H "+client.HeaderErrorTopic+":sales")
	}
	redriven := func() string { return words(t, "", "consume sales -e --decode -f %v") }

	words(t, "", "topic redrive "+dlq+" -y --grep 120 --raw")
	if got := redriven(); got != "" {
		t.Errorf("with --raw it sends %s", got)
	}

	words(t, "", "topic redrive "+dlq+" -y --filter value.total>100")
	if got, want := redriven(), `{"total":120}`; got != want {
		t.Errorf("the filter sends %s, want %s", got, want)
	}

	// This run has to repeat that filter to learn what was sent.
	words(t, "", "topic redrive "+dlq+" -y")
	if got, want := redriven(), `{"total":120}{"total":40}{"total":50}`; got != want {
		t.Errorf("after a run for the rest the topic has %s, want %s", got, want)
	}

	// The header names a schema that the registry lacks, so nobody can tell whether the letter matches.
	words(t, `{"key":"j","value":"x","headers":{"__value_schema_id":"\u0001-sixteen-bytes--"}}`, "produce "+dlq+" -f json")
	run(t, "", "topic", "redrive", dlq, "--dry-run", "--grep", "120").expect(t, app.ExitError, "cannot decode a letter", "--raw")

	byKey := run(t, "", "topic", "redrive", dlq, "--dry-run", "--filter", `key == "k"`)
	if byKey.code != app.ExitOK {
		t.Errorf("a filter on a plain key: %+v", byKey)
	}
}
