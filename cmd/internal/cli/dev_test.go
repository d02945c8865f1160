package cli

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// startDev runs millrace dev on free ports until it has printed its report. stop sends it a signal
// and returns what it did.
func startDev(t *testing.T, args ...string) (report string, stop func(os.Signal) outcome) {
	t.Helper()
	var out, errOut clitest.SafeBuffer
	type listener struct {
		channel chan<- os.Signal
		signals []os.Signal
	}
	listeners, exit := make(chan listener, 10), make(chan int, 1)
	env := app.Environment{Context: t.Context(), Out: &out, Err: &errOut, Now: time.Now, Environ: []string{"MILLRACE_DATA_DIR=" + t.TempDir()},
		Notify: func(c chan<- os.Signal, signals ...os.Signal) { listeners <- listener{c, signals} }}
	go func() { exit <- Main(append([]string{"dev", "--port", "0"}, args...), env) }()
	for tick := time.Tick(5 * time.Millisecond); out.String() == ""; {
		select {
		case code := <-exit:
			t.Fatalf("exit code %d: %s", code, errOut.String())
		case <-tick:
		}
	}
	return out.String(), func(s os.Signal) outcome {
		for len(listeners) > 0 {
			if l := <-listeners; slices.Contains(l.signals, s) {
				l.channel <- s
			}
		}
		code := <-exit
		return outcome{code, out.String(), errOut.String()}
	}
}

func TestDevServesUntilASignalAndRemovesItsData(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // under nohup the command, too, must not hear of it
		signals = append(signals, syscall.SIGHUP)
	}
	for _, s := range signals {
		text, stop := startDev(t, "--nodes", "1", "--no-samples", "--format", "json", "--log-level", "error")
		var r devReport
		if err := json.Unmarshal([]byte(text), &r); err != nil || len(r.Nodes) != 1 || r.Keep {
			t.Fatalf("%v: %s", err, text)
		}
		must(t, "", "cluster", "health", "-b", r.Brokers)
		response, err := http.Get("http://" + r.Nodes[0].HTTP + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != http.StatusOK {
			t.Errorf("/readyz: %s", response.Status)
		}
		if _, err := os.Stat(filepath.Join(r.DataDir, "n1")); err != nil {
			t.Error(err)
		}
		if o := stop(s); o.code != 0 || o.out != text || o.err != "stopped the cluster and removed its data\n" {
			t.Errorf("after %v: %+v", s, o)
		}
		if _, err := os.Stat(r.DataDir); !os.IsNotExist(err) {
			t.Errorf("after %v the data is there: %v", s, err)
		}
	}
}

func TestDevSaysHowToStartOnKeptData(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "my data")
	text, stop := startDev(t, "--nodes", "1", "--data-dir", dir)
	for _, want := range []string{"A cluster of 1 broker is ready", "millrace consume sample.orders -b 127.0.0.1:", "Its data stays in " + dir} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in:\n%s", want, text)
		}
	}
	if o := stop(os.Interrupt); o.code != 0 || !strings.HasSuffix(o.err, "start it again with: millrace dev --data-dir '"+dir+"' --port 0\n") {
		t.Errorf("%+v", o)
	}
	if o := run(t, "", "dev", "--port", "0", "--data-dir", dir, "--nodes", "3"); o.code != app.ExitUsage || !strings.Contains(o.err, "was created with --nodes 1") {
		t.Errorf("%+v", o)
	}
}

// startDevOn is startDev for one broker and a file, which it writes into a directory.
func startDevOn(t *testing.T, dir, text string, args ...string) (brokers string, stop func(os.Signal) outcome) {
	t.Helper()
	file := filepath.Join(dir, "system.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	printed, stop := startDev(t, append(args, "-f", file, "--nodes", "1", "--format", "json", "--timeout", "1m")...)
	var r devReport
	if err := json.Unmarshal([]byte(printed), &r); err != nil {
		t.Fatalf("%v: %s", err, printed)
	}
	return r.Brokers, stop
}

func TestDevWithoutConnectorsDoesNotReadThem(t *testing.T) {
	const file = `
topics: {clicks: {}}
connectors: {hook: {type: webhook, topic: clicks, url: "${UNSET}", secret_file: missing}}`

	brokers, stop := startDevOn(t, t.TempDir(), file, "--no-connectors", "--data-dir", t.TempDir())
	must(t, "", "topic", "describe", "clicks", "-b", brokers)

	o := stop(os.Interrupt)
	if o.code != 0 || strings.Contains(o.err, "hook") || !strings.Contains(o.err, " --no-connectors -f ") {
		t.Errorf("want no word of the connector, and the flag in the command for the next start: %+v", o)
	}
}

func TestDevAdvisesToRemoveOnlyItsOwnTable(t *testing.T) {
	const file = `
topics: {clicks: {}}
connectors: {lake: {type: iceberg, topic: clicks, location: lake, format: json, columns: {user: long}}}`
	dir := t.TempDir()

	runUntil := func(state string) (stderr string) {
		brokers, stop := startDevOn(t, dir, file)
		clitest.PollUntil(t, func() bool { return strings.Contains(run(t, "", "connector", "list", "-b", brokers).out, state) })
		return stop(os.Interrupt).err
	}

	const advice = "remove that"
	if printed := runUntil("running"); !strings.Contains(printed, advice) || !strings.Contains(printed, "--no-connectors") {
		t.Errorf("the cluster that wrote the table printed:\n%s", printed)
	}
	if printed := runUntil("failed"); strings.Contains(printed, advice) {
		t.Errorf("another cluster printed:\n%s", printed)
	}
}

func TestDevMistakes(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := fmt.Sprint(taken.Addr().(*net.TCPAddr).Port)
	foreign := filepath.Dir(t.TempDir())
	for _, row := range []struct {
		args []string
		code int
		want []string
	}{
		{[]string{"--nodes", "0", "--port", "70000", "--data-dir", foreign, "--keep=false"}, app.ExitUsage, []string{"--nodes 0", "--port 70000", "--keep=false"}},
		{[]string{"--nodes", "1", "--port", port}, app.ExitError, []string{"port " + port + ", the Kafka port of broker 1", "millrace dev --port "}},
		{[]string{"--port", "0", "--data-dir", foreign}, app.ExitError, []string{"was not made by millrace dev", "--data-dir"}},
		{[]string{"--port", "0", "-c", "num.partitions=many"}, app.ExitUsage, []string{"error: --broker-config: ", "num.partitions"}},
		{[]string{"--port", "0", "-c", "listeners=PLAINTEXT://127.0.0.1:1", "--log-level", "loud"}, app.ExitUsage, []string{"follows from --port", "--log-level"}},
		{[]string{"--port", "0", "--nodes", "1", "-c", "default.replication.factor=3"}, app.ExitError, []string{"create the samples", "--no-samples"}},
	} {
		o := run(t, "", append([]string{"dev"}, row.args...)...)
		if o.code != row.code || o.out != "" || slices.ContainsFunc(row.want, func(want string) bool { return !strings.Contains(o.err, want) }) {
			t.Errorf("%v: %+v, want exit code %d and %q", row.args, o, row.code, row.want)
		}
	}
}
