package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/internal/testing/testbroker"
)

// ownBroker runs commands against a broker that no other test sees: the internal topics of
// transactions would show in the golden files of the shared one.
type ownBroker struct {
	t       *testing.T
	address string
	stop    func()
}

func startOwnBroker(t *testing.T, dir string) ownBroker {
	t.Helper()
	broker := testbroker.Start(t, map[string]string{"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}, testbroker.In(dir))
	return ownBroker{t, broker.KafkaAddr(), func() { check(t, broker.Close()) }}
}

func (b ownBroker) environ() []string {
	return []string{"MILLRACE_BROKERS=" + b.address, "MILLRACE_TIMEOUT=1m"}
}

func (b ownBroker) run(stdin any, line string) outcome {
	b.t.Helper()
	return runIn(b.t, b.t.Context(), b.environ(), stdin, strings.Fields(line)...)
}

// want runs a command, and demands an exit code and texts on either stream.
func (b ownBroker) want(stdin any, line string, code int, texts ...string) {
	b.t.Helper()
	wantOutcome(b.t, b.run(stdin, line), code, texts...)
}

// wantExactly runs a command that succeeds, and demands all of its output.
func (b ownBroker) wantExactly(line, out, err string) {
	b.t.Helper()
	if o := b.run("", line); o != (outcome{app.ExitOK, out, err}) {
		b.t.Errorf("millrace %s: exit %d\n%s%s\nwant:\n%s%s", line, o.code, o.out, o.err, out, err)
	}
}

// background is a command that reads from a pipe.
type background struct {
	in       *io.PipeWriter
	out, err *clitest.SafeBuffer
	cancel   context.CancelCauseFunc
	wait     func() outcome
}

func (b ownBroker) start(line string) background {
	ctx, cancel := context.WithCancelCause(b.t.Context())
	reader, writer := io.Pipe()
	c, code := background{in: writer, out: &clitest.SafeBuffer{}, err: &clitest.SafeBuffer{}, cancel: cancel}, make(chan int, 1)
	go func() {
		code <- Main(strings.Fields(line), app.Environment{Context: ctx, In: reader, Out: c.out, Err: c.err, Environ: b.environ(), Now: time.Now})
		reader.Close()
	}()
	c.wait = sync.OnceValue(func() outcome { return outcome{<-code, c.out.String(), c.err.String()} })
	b.t.Cleanup(func() {
		writer.Close()
		c.wait()
	})
	return c
}

// leaveOpen starts produce, and returns once its first record is at an offset of partition 0.
func (b ownBroker) leaveOpen(topic string, offset int, flags string) background {
	b.t.Helper()
	c := b.start("produce " + topic + " -p 0 --transactional --transaction-timeout 10m " + flags)
	fmt.Fprintln(c.in, "open")
	clitest.PollUntil(b.t, func() bool {
		return strings.Contains(b.run("", "consume "+topic+` -e --read-uncommitted -f %o=%v\n`).out, fmt.Sprintf("%d=open\n", offset))
	})
	return c
}

func TestProduceTransactional(t *testing.T) {
	t.Parallel()
	const aborted = "produced 0 records: the transaction was aborted\n"
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create t other", app.ExitOK)

	// Two runs at once do not fence each other, and -o waits for the commit.
	first := b.leaveOpen("t", 0, "-o text")
	b.want("second\n", "produce t --transactional", app.ExitOK, "produced 1 record in one transaction")
	b.want("", "txn list", app.ExitOK, "\nmillrace-tmp-") // by which brokers know that they may forget it
	if printed := first.out.String(); printed != "" {
		t.Errorf("printed before the commit: %s", printed)
	}
	first.in.Close()
	wantOutcome(t, first.wait(), app.ExitOK, "line 1: partition 0, offset 0\n")

	interrupted := b.leaveOpen("t", 4, "")
	interrupted.cancel(app.ErrInterrupted)
	wantOutcome(t, interrupted.wait(), app.ExitInterrupted, aborted)

	fenced := b.leaveOpen("other", 0, "--transactional-id job")
	b.want("again\n", "produce other --transactional-id job", app.ExitOK)
	fenced.in.Close()
	wantOutcome(t, fenced.wait(), app.ExitError, aborted, `"job" was fenced`)
	b.wantExactly("consume other -e", "again\n", "")

	bad := b.run(`{"value":"bad"}`+"\n{\n", "produce t --transactional -f json -o text")
	if wantOutcome(t, bad, app.ExitError, aborted, "error: line 2"); bad.out != "" {
		t.Errorf("printed for an aborted transaction: %s", bad.out)
	}
	b.want("small\n"+strings.Repeat("x", 1_040_000), "produce t --transactional", app.ExitError, aborted, "line 2", "MESSAGE_TOO_LARGE")
	wantOutcome(t, b.start("produce t --transactional --transaction-timeout 100ms").wait(), app.ExitUnreachable, aborted, "timeout of 100ms")
	b.wantExactly("consume t -e", "open\nsecond\n", "")
	b.want("", "consume t -e --read-uncommitted", app.ExitOK, "open\nsecond\nopen\nbad\n")

	b.want("", "produce t --transactional --transaction-timeout 1h", app.ExitError, "get transaction.max.timeout.ms")
	b.want("", "produce t --transaction-timeout 1s", app.ExitUsage, "needs --transactional")
	b.want("", "produce t --transactional --transaction-timeout 0", app.ExitUsage, "not between")
	b.want("", "produce t --transactional-id=", app.ExitUsage, "has 0 bytes")
}

// varying are the parts of the output of txn that differ from run to run.
var varying = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`)

func (b ownBroker) golden(name, line string) {
	b.t.Helper()
	var out, errOut strings.Builder // a clock that is behind makes every age 0
	code := Main(strings.Fields(line), app.Environment{Context: b.t.Context(), Out: &out, Err: &errOut, Environ: b.environ(), Now: func() time.Time { return time.Unix(0, 0) }})
	golden(b.t, name, outcome{code, varying.ReplaceAllString(out.String(), "TIME"), errOut.String()})
}

func TestOpenTransaction(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create t quiet -p 2", app.ExitOK)
	b.want("before\n", "produce t -p 0 --transactional-id done", app.ExitOK)
	producer := b.leaveOpen("t", 2, "--transactional-id till")
	b.want("behind\n", "produce t -p 0", app.ExitOK)
	follower := b.start("consume t")

	const note = `note: an open transaction holds back 2 offsets of topic "t" partition 0, from offset 2`
	b.want("", "consume t -e -g g --group-protocol consumer", app.ExitOK, "before\n"+note, "txn list --topic t")
	b.want("", "consume t -o 0:100", app.ExitOK, "before\n"+note)
	for _, flags := range []string{"-o 0:1", "-e -n 1"} {
		b.wantExactly("consume t "+flags, "before\n", "")
	}
	b.wantExactly("consume t -e -p 1", "", "")
	b.wantExactly("consume t -e --read-uncommitted", "before\nopen\nbehind\n", "")
	b.want("", "group describe g", app.ExitOK, note+", which LAG does not count")
	b.want("", "group seek g --to earliest -y --timeout 1d", app.ExitOK)
	b.want("", "group describe g", app.ExitOK, "2 records", note)
	for _, line := range []string{"group list", "top --once"} {
		b.want("", line, app.ExitOK, `holds back 2 offsets from group "g"`)
	}
	b.want("", "group seek g --to latest -y", app.ExitOK)
	b.want("", "topic describe t", app.ExitOK, "HIGH-WATERMARK  LAST-STABLE\n", " 4            2\n")
	b.golden("txn-list.text", "txn list")
	b.golden("txn-list-all.text", "txn list --all")
	b.golden("txn-list-all.json", "txn list --all --format json")
	b.golden("txn-list-other.text", "txn list --topic quiet")
	b.golden("txn-describe.text", "txn describe till")
	b.golden("txn-describe.json", "txn describe till --format json")
	b.golden("txn-abort-dry.text", "txn abort till --dry-run")
	clitest.PollUntil(t, func() bool { return strings.Contains(b.run("", "__complete txn abort t").out, "till\n") }) // it gives up after a second
	b.want("", "txn list --topic qiuet", app.ExitError, `did you mean "quiet"?`)
	b.want("", "txn abort tlil", app.ExitError, `did you mean "till"?`)
	b.want("", "txn abort till", app.ExitUsage, "needs a confirmation")
	b.want(terminal("n\n"), "txn abort till", app.ExitError, "nothing was changed")
	b.want("", "txn abort t 0", app.ExitUsage, "--start-offset")
	b.want("", "txn abort t x --start-offset 2", app.ExitUsage, `"x" is no partition`)
	b.want("", "txn abort t 0 --start-offset 2 -y", app.ExitError, "is not hanging", "millrace txn abort till\n")
	b.want("", "txn abort done -y", app.ExitOK, "done has no open transaction (CompleteCommit)")
	clitest.PollUntil(t, func() bool { return strings.Contains(follower.err.String(), note) })

	b.want(terminal("y\n"), "txn abort till", app.ExitOK, "aborted the transaction of till\n")
	b.wantExactly("consume t -e", "before\nbehind\n", "")
	producer.in.Close()
	wantOutcome(t, producer.wait(), app.ExitError, "was fenced")
}

// answer is somebody who does something else before typing y.
type answer func()

func (a answer) Read(p []byte) (int, error) {
	a()
	return copy(p, "y"), io.EOF
}

func TestAbortSparesALaterTransaction(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create t", app.ExitOK)
	producer := b.leaveOpen("t", 0, "--transactional-id till")
	meanwhile := answer(sync.OnceFunc(func() {
		producer.in.Close()
		producer.wait()
		producer = b.leaveOpen("t", 2, "--transactional-id till")
	}))
	var said strings.Builder
	env := app.Environment{Context: t.Context(), In: io.MultiReader(meanwhile), Terminal: true, Out: &said, Err: &said, Environ: b.environ(), Now: time.Now}
	code := Main([]string{"txn", "abort", "till"}, env)
	wantOutcome(t, outcome{code: code, err: said.String()}, app.ExitError, "has ended meanwhile (the id is now in state Ongoing)")
	producer.in.Close()
	wantOutcome(t, producer.wait(), app.ExitOK, "produced 1 record")
}

// TestHangingTransaction loses the marker of a commit, and runs the command that the repair prints.
func TestHangingTransaction(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := startOwnBroker(t, dir)
	b.want("", "topic create t", app.ExitOK)
	b.want("lost\n", "produce t --transactional", app.ExitOK)
	b.want("behind\n", "produce t", app.ExitOK)
	b.stop()
	files, err := filepath.Glob(filepath.Join(dir, "topics/t/*/*.log"))
	check(t, err)
	var dump struct {
		Frames []struct {
			Position, Bytes int
			Kind            string
		}
	}
	check(t, json.Unmarshal([]byte(must(t, "", "debug", "dump-log", files[0], "--format", "json")), &dump))
	for _, f := range dump.Frames {
		if f.Kind == "commit" {
			flipBytes(t, files[0], f.Position+f.Bytes-1)
		}
	}
	check(t, os.Remove(filepath.Join(filepath.Dir(files[0]), "checkpoint")))
	const abort = "txn abort t 0 --start-offset 0"
	wantOutcome(t, run(t, "", "debug", "repair", dir, "-y", "--accept-data-loss"), app.ExitOK, "millrace "+abort+"\n")

	b = startOwnBroker(t, dir)
	b.want("", "consume t -e", app.ExitOK, "holds back 3 offsets")
	b.golden("txn-list-hanging.text", "txn list")
	b.golden("txn-list-hanging.json", "txn list --format json")
	b.want("", "doctor", app.ExitOK, `warning      a transaction hangs in topic "t" partition 0`, abort)
	b.want("", "txn abort t 0 --start-offset 1 -y", app.ExitError, "no open transaction begins", abort)
	b.golden("txn-abort-hanging.json", abort+" -y --format json")
	b.wantExactly("consume t -e", "behind\n", "")
}
