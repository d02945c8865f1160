package cli

import (
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// produced runs produce in the background: lines go in, signals too.
type produced struct {
	in      *io.PipeWriter
	out     *clitest.SafeBuffer
	signals chan<- os.Signal
	code    chan int
}

func startProduce(t *testing.T, address string, args ...string) *produced {
	t.Helper()
	reader, writer := io.Pipe()
	p := &produced{in: writer, out: &clitest.SafeBuffer{}, code: make(chan int, 1)}
	t.Cleanup(func() { writer.Close() })
	notified := make(chan struct{})
	env := app.Environment{Context: t.Context(), In: reader, Out: &clitest.SafeBuffer{}, Err: p.out, Environ: []string{"MILLRACE_BROKERS=" + address}, Now: time.Now,
		Notify: func(c chan<- os.Signal, _ ...os.Signal) { p.signals = c; close(notified) }}
	go func() {
		code := Main(append([]string{"produce"}, args...), env)
		reader.Close() // else whoever writes a line now would wait for ever
		p.code <- code
	}()
	<-notified
	return p
}

// line writes a line and waits until it is in the topic.
func (p *produced) line(t *testing.T, address, topic, text string) {
	t.Helper()
	if _, err := io.WriteString(p.in, text+"\n"); err != nil {
		t.Fatal(err)
	}
	clitest.PollUntil(t, func() bool {
		o := runIn(t, t.Context(), []string{"MILLRACE_BROKERS=" + address}, "", "consume", topic, "-e")
		return strings.HasSuffix(o.out, text+"\n")
	})
}

// ends demands an exit code within some time, and gives standard error.
func (p *produced) ends(t *testing.T, want int, within time.Duration) string {
	t.Helper()
	select {
	case code := <-p.code:
		if code != want {
			t.Errorf("exit code %d, want %d", code, want)
		}
	case <-time.After(within):
		t.Fatalf("it has not ended after %s", within)
	}
	return p.out.String()
}

// TestOldTimestamp: --timeout counts from now and not from the time of the record.
func TestOldTimestamp(t *testing.T) {
	must(t, "", "topic", "create", "old", "-p", "1", "-c", "retention.ms=-1")
	defer must(t, "", "topic", "delete", "old", "-y")
	const stamp = `"timestamp":"2020-01-02T03:04:05Z"`
	if o := run(t, `{`+stamp+`,"value":"x"}`+"\n", "produce", "old", "-f", "json"); o.code != 0 || o.err != "produced 1 record\n" {
		t.Fatalf("exit %d\n%s", o.code, o.err)
	}
	if got := must(t, "", "consume", "old", "-e", "-f", "json"); !strings.Contains(got, stamp) {
		t.Errorf("consumed:\n%s", got)
	}
}

// TestSignalWhileReading: a producer that waits for input ends at the first signal,
// and what it read is acknowledged and counted.
func TestSignalWhileReading(t *testing.T) {
	for _, signal := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		t.Run(signal.String(), func(t *testing.T) {
			must(t, "", "topic", "create", "reading", "-p", "1")
			defer must(t, "", "topic", "delete", "reading", "-y")
			p := startProduce(t, brokerAddress, "reading")
			p.line(t, brokerAddress, "reading", "first")
			p.signals <- signal
			if said := p.ends(t, app.ExitInterrupted, 10*time.Second); said != "produced 1 record\n" {
				t.Errorf("said:\n%s", said)
			}
		})
	}
}
