package cli

import (
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/bench/benchreport"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// benched runs a bench that must count exactly so many records of 100 bytes.
func benched(t *testing.T, records int64, line string) (out benchreport.Run) {
	t.Helper()
	text := must(t, "", strings.Fields("bench "+line+" -p 2 --size 100 --format json --timeout 50s")...)
	if err := json.Unmarshal([]byte(text), &out); err != nil || !out.Complete || out.Records != records || out.Bytes != 100*records {
		t.Fatalf("%s: %v\n%s", line, err, text)
	}
	return out
}

func noBenchTopics(t *testing.T) {
	t.Helper()
	if topics := must(t, "", "topic", "list"); strings.Contains(topics, "millrace-bench") {
		t.Errorf("left behind:\n%s", topics)
	}
}

// varyingOfBench is what has no fixed form in JSON and YAML: versions, and the number of intervals.
var varyingOfBench = regexp.MustCompile(`(?s)("?(?:program|software)"?:)[^\n]*\n|("?timeline"?:).*|("?started"?:)[^\n]*\n`)

func TestBench(t *testing.T) {
	out := benched(t, 2000, "produce benched -n 2000 --clients 3 -z zstd")
	defer must(t, "", "topic", "delete", "benched", "-y")
	id := out.Topic.ID
	if out.Latencies["acknowledge"].Count != 2000 || out.CompressionRatio < 2 {
		t.Errorf("%+v", out.Result)
	}
	for _, mode := range []string{"produce", "e2e"} {
		golden(t, "bench-exists.text", run(t, "", "bench", mode, "benched"))
	}
	out = benched(t, 50, "e2e benched --append -n 50 --corpus random --acks 1")
	if out.Latencies["end_to_end"].Count != 50 || out.RecordsPerSecond > 1000 {
		t.Errorf("%+v", out.Result)
	}
	benched(t, 2050, "consume benched --clients 5")
	benched(t, 77, "consume benched --clients 2 -n 77")
	if out = benched(t, 500, "consume -n 500 --corpus random -z zstd"); out.CompressionRatio > 1.2 {
		t.Errorf("%+v", out.Result)
	}
	for _, format := range []string{"text", "json", "yaml"} {
		o := run(t, "", "bench", "e2e", "benched", "--append", "-n", "5", "--corpus", "random", "--format", format)
		o.out = varyingOfBench.ReplaceAllString(o.out, "$1$2$3 ...\n")
		o.out, o.err = regexp.MustCompile(` +[\d.e+]*\d\b| +(P\d|MEAN|MAX)`).ReplaceAllString(strings.ReplaceAll(o.out, id, "ID"), " #$1"), ""
		golden(t, "bench-e2e."+format, o)
	}
	golden(t, "bench-refused.json", run(t, "", strings.Fields("bench produce -n 1 -p 1 --corpus random -c max.message.bytes=500 --format json")...))
	noBenchTopics(t)
}

func TestBenchTransactions(t *testing.T) {
	b := startOwnBroker(t, t.TempDir())
	out := benched(t, 46, "txn -n 46 --clients 2 --corpus random -b "+b.address) // each has two full ones, and one of three records
	if out.Transactions != 6 || out.Latencies["commit_to_read"].Count != 6 {
		t.Errorf("%+v", out.Result)
	}
	if o := run(t, "", "bench", "txn", "--per-transaction", "0"); o.code != app.ExitUsage {
		t.Errorf("exit code %d: %s", o.code, o.err)
	}
	if topics := b.run("", "topic list").out; strings.Contains(topics, "millrace-bench") {
		t.Errorf("left behind:\n%s", topics)
	}
}

func TestBenchUsage(t *testing.T) {
	var all outcome
	for _, flags := range []string{"a b", "-n 0", "--duration 0s", "--rate -1", "--clients 0", "--warmup 10s", "--acks 2", "--corpus event",
		"--size 0", "--size 2MB", "--size whole --corpus random", "--batch-size 1GB", "-z brotli", "-p 0",
		"--in-flight 0", "--partitioner random", "--report --label", "e2e --consumers 0", "e2e --fetch-size 1GB",
		"run stedy", "run latency", "run --scale 0", "run --scale NaN", "run -r 0", "run --corpus order", "compare"} {
		if !slices.Contains([]string{"e2e", "run", "compare"}, strings.Fields(flags)[0]) {
			flags = "produce " + flags
		}
		o := run(t, "", strings.Fields("bench "+flags)...)
		if all.code, all.err = o.code, all.err+o.err; o.code != app.ExitUsage {
			t.Errorf("%s: exit code %d", flags, o.code)
		}
	}
	golden(t, "bench-usage.text", all)
}

// Ctrl-C reports what there is, and leaves no topic.
func TestBenchInterrupted(t *testing.T) {
	ctx, interrupt := context.WithCancelCause(t.Context())
	said := &clitest.SafeBuffer{}
	go func() {
		defer interrupt(app.ErrInterrupted)
		clitest.PollUntil(t, func() bool { return strings.Contains(said.String(), "end_to_end p99") })
	}()
	code := Main(strings.Fields("bench e2e -p 1 --rate 20 -n 2000 --corpus random -b "+brokerAddress), app.Environment{Context: ctx, Out: said, Err: said, Now: time.Now})
	<-ctx.Done()
	if code != app.ExitInterrupted || !strings.Contains(said.String(), "Cut short") {
		t.Errorf("exit code %d:\n%s", code, said.String())
	}
	noBenchTopics(t)
}
