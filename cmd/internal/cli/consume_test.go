package cli

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// backgroundEnvironment is for commands that run when a test's context has ended.
func backgroundEnvironment() app.Environment {
	return app.Environment{Context: context.Background(), Out: io.Discard, Err: io.Discard, Now: time.Now}
}

func TestRecordsOnATerminal(t *testing.T) {
	r := &client.Record{Key: []byte("k\x1b[2J"), Value: []byte("a\n\tb\u009b\u202e"), Timestamp: time.UnixMilli(0),
		Headers: []client.Header{{Key: "h\r", Value: []byte("\xff")}}}
	for layout, want := range map[string]string{
		`\x1b[1m%k %v\n`:           "\x1b[1m" + `k\x1b[2J a\n` + "\t" + `b\u009b\u202e` + "\n",
		`%K %k{hex} %i %%%{%}`:     "5 6b1b5b324a 1 %{}",
		`%h{%k=%v{}\n}%d{go[}06]}`: `h\r=\xff` + "\n}70",
		"json":                     `"value":"a\n\tb\u009b\u202e"`,
	} {
		o := consumeOptions{app: &app.App{Environment: app.Environment{OutTerminal: true}}, layout: layout}
		format, err := o.formatter()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := format(nil, r); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%s: %q, %v; want %q", layout, got, err, want)
		}
	}
}

func TestLayoutWithoutVerb(t *testing.T) {
	newTopic(t, "verbless", "-p", "1")
	must(t, "\x1b\n", "produce", "verbless")
	for _, flags := range [][]string{{"-f", "csv"}, {"-f", `{{.Value}}\n`, "-g", "verbless"}} {
		run(t, "", append([]string{"consume", "verbless", "-e"}, flags...)...).expect(t, app.ExitUsage, "no verb")
	}
	run(t, "", "consume", "verbless", "-e", "-f", `\n`).expect(t, app.ExitOK, "no verb")
	if got := must(t, "", "consume", "verbless", "-e"); got != "\x1b\n" {
		t.Errorf("a pipe gets %q", got)
	}
}

// failingWriter takes so many writes and then fails.
type failingWriter struct {
	writes int
	err    error
}

// Write implements io.Writer.
func (w *failingWriter) Write(p []byte) (int, error) {
	if w.writes--; w.writes < 0 {
		return 0, w.err
	}
	return len(p), nil
}

func TestOutputThatFails(t *testing.T) {
	newTopic(t, "unwritten", "-p", "1")
	must(t, "a\nb\nc\n", "produce", "unwritten")
	env := backgroundEnvironment()
	for _, line := range []string{"--help", "--version", "topic list", "consume unwritten -e", "consume unwritten -n 1"} {
		var said bytes.Buffer
		env.Out, env.Err = &failingWriter{err: syscall.ENOSPC}, &said
		code := Main(append(strings.Fields(line), "-b", brokerAddress), env)
		outcome{code: code, err: said.String()}.expect(t, app.ExitError, "write output")
	}
	env.Out = &failingWriter{writes: 1, err: syscall.EPIPE}
	if code := Main([]string{"consume", "unwritten", "-g", "unwritten", "-b", brokerAddress}, env); code != app.ExitBrokenPipe {
		t.Errorf("exit code %d", code)
	}
	defer must(t, "", "group", "delete", "unwritten", "-y")
	if got := must(t, "", "consume", "unwritten", "-g", "unwritten", "-e"); got != "b\nc\n" {
		t.Errorf("the next member gets %q", got)
	}
}

// newWatch is the watch of a consumer of topic and group "watched" that has no partitions.
func newWatch(t *testing.T, cluster *millracetest.Cluster, options ...client.Option) (*silenceWatch, *bytes.Buffer) {
	t.Helper()
	c, err := client.Open(t.Context(), cluster.Addrs(), options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	said := &bytes.Buffer{}
	o := &consumeOptions{app: &app.App{Environment: app.Environment{Err: said}, Brokers: []string{"a:1"}}, topics: topicList{names: []string{"watched"}}}
	return &silenceWatch{options: o, client: c, assigned: func() map[string][]int32 { return nil }}, said
}

func TestBrokersGoneAndBack(t *testing.T) {
	network := &switchedNetwork{}
	w, said := newWatch(t, millracetest.Start(t), client.WithKgo(kgo.Dialer(network.dial)))
	for _, down := range []bool{false, true, false} {
		network.set(down)
		for range outageChecks + 2 {
			w.check(t.Context())
		}
	}
	const want = "note: no broker is reachable (a:1); waiting for one to come back\nnote: the brokers are back: connected again\n"
	if said.String() != want {
		t.Errorf("said:\n%s", said)
	}
}

func TestWaitForAGroupIsExplained(t *testing.T) {
	w, said := newWatch(t, millracetest.Start(t))
	if err := w.client.Admin().Create(t.Context(), client.TopicSpec{Name: "watched", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	w.options.group = "watched"
	other, err := w.client.Subscribe(t.Context(), client.Topics("watched"), client.Group("watched"))
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	clitest.PollUntil(t, func() bool { return len(other.Assigned()) > 0 })
	for range groupChecks + 1 {
		w.check(t.Context())
	}
	w.assigned = other.Assigned
	w.check(t.Context())
	if s := said.String(); !strings.Contains(s, "its other members have all the partitions") || !strings.Contains(s, "has assigned partitions") {
		t.Errorf("said:\n%s", s)
	}
}

// switchedNetwork dials, and can break and reject all connections.
type switchedNetwork struct {
	mu    sync.Mutex
	down  bool
	conns []net.Conn
}

func (n *switchedNetwork) dial(ctx context.Context, network, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down {
		return nil, syscall.ECONNREFUSED
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		n.conns = append(n.conns, conn)
	}
	return conn, err
}

func (n *switchedNetwork) set(down bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down = down; down {
		for _, conn := range n.conns {
			conn.Close()
		}
	}
}

func TestWaitForALeaderIsExplained(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	w, said := newWatch(t, cluster)
	if err := w.client.Admin().Create(t.Context(), client.TopicSpec{Name: "watched", Partitions: 3, Replicas: 1}); err != nil {
		t.Fatal(err)
	}
	says := func(note string) func() bool {
		return func() bool {
			w.check(t.Context())
			return strings.Contains(said.String(), note)
		}
	}
	cluster.Stop(3)
	clitest.PollUntil(t, says(`topic "watched" has no leader for 1 partition`))
	cluster.StartNode(3)
	clitest.PollUntil(t, says("have leaders again"))

	ended, cancel := context.WithCancel(t.Context())
	cancel() // like a coordinator that does not respond in time
	if reason := w.whyUnassigned(ended); reason != "its coordinator is not available" {
		t.Errorf("the reason is %q", reason)
	}
}
