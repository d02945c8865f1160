package interop

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/kafkajars"
)

// installed is where drivers/install puts the clients.
const installed = "../../../.interop"

func install(t *testing.T, name string) {
	t.Helper()
	installer := exec.CommandContext(t.Context(), "drivers/install", name)
	if strings.HasPrefix(name, "java-2.") {
		home, err := kafkajars.OldJavaHome()
		check(t, err)
		installer.Env = append(os.Environ(), "PATH="+filepath.Join(home, "bin")+":"+os.Getenv("PATH"))
	}

	out, err := installer.CombinedOutput()
	if err != nil {
		t.Fatalf("drivers/install %s: %v\n%s", name, err, out)
	}
}

// driver is a running client.
type driver struct {
	name  string
	input io.WriteCloser

	ended chan struct{}
	err   error // valid once ended

	mu      sync.Mutex
	records []record
	stderr  []byte
}

// Write takes the driver's standard error.
func (d *driver) Write(text []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stderr = append(d.stderr, text...)
	return len(text), nil
}

func (d *driver) said() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return string(d.stderr)
}

// The options of a driver, in its environment.
const (
	readCommitted = "READ_COMMITTED=1"
	kip848        = "KIP_848=1"
)

// with gives the client with one more option for its drivers.
func (c client) with(option string) client {
	c.options = append(slices.Clip(c.options), option)
	return c
}

// start runs the client's driver, until the test ends at the latest.
func (c client) start(t *testing.T, verb, brokers, topic string, argument any) *driver {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*patience)
	t.Cleanup(cancel)
	command := exec.CommandContext(ctx, filepath.Join(installed, c.name, "driver"), verb, brokers, topic, fmt.Sprint(argument))
	command.Env = append(os.Environ(), c.options...)
	if c.idempotent {
		command.Env = append(command.Env, "IDEMPOTENT=1")
	}
	d := &driver{name: fmt.Sprint(c.name, " ", verb, " ", argument), ended: make(chan struct{})}
	output, err := command.StdoutPipe()
	check(t, err)
	d.input, err = command.StdinPipe()
	check(t, err)
	// Asked first and killed later, because kcat's driver has children to end.
	command.Stderr, command.Cancel, command.WaitDelay = d, d.input.Close, 5*time.Second
	check(t, command.Start())
	go func() {
		defer close(d.ended)
		d.err = errors.Join(d.collect(output), command.Wait())
	}()
	t.Cleanup(func() {
		if <-d.ended; t.Failed() && len(d.stderr) > 0 {
			t.Logf("%s printed %d records, and said last:\n%s", d.name, len(d.records), d.stderr[max(0, len(d.stderr)-2000):])
		}
	})
	return d
}

func (d *driver) collect(output io.Reader) error {
	lines := bufio.NewScanner(output)
	lines.Buffer(nil, 4<<20)
	for lines.Scan() {
		r, err := parse(lines.Text())
		if err != nil {
			return errors.Join(err, d.input.Close())
		}
		d.mu.Lock()
		d.records = append(d.records, r)
		d.mu.Unlock()
	}
	return lines.Err()
}

// send gives a producer one chunk.
func (d *driver) send(t *testing.T, chunk []record) {
	t.Helper()
	d.sendAnd(t, chunk, "")
}

// sendAnd gives a producer one chunk and the line that ends it: "", "commit" or "abort".
func (d *driver) sendAnd(t *testing.T, chunk []record, end string) {
	t.Helper()
	var text []byte
	for _, r := range chunk {
		text = fmt.Appendln(text, r)
	}
	if _, err := d.input.Write(fmt.Appendln(text, end)); err != nil {
		t.Fatalf("%s: %v", d.name, err)
	}
}

// read is what a consumer has printed so far. It must still be running.
func (d *driver) read(t *testing.T) []record {
	t.Helper()
	select {
	case <-d.ended:
		t.Fatalf("%s ended by itself: %v", d.name, d.err)
	default:
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clip(d.records)
}

// await waits until the consumers, between them, have printed the last of the
// records in each partition.
func await(t *testing.T, want []record, consumers ...*driver) {
	t.Helper()
	eventually(t, func() error {
		var got []record
		for _, d := range consumers {
			got = append(got, d.read(t)...)
		}
		if ends(got) != ends(want) {
			return fmt.Errorf("%s has read up to %v, want %v", consumers[0].name, ends(got), ends(want))
		}
		return nil
	})
}

// exit ends the input, and gives the error with which the driver ends.
func (d *driver) exit(t *testing.T) error {
	t.Helper()
	d.input.Close()
	select {
	case <-d.ended:
	case <-time.After(patience):
		t.Fatalf("%s does not end", d.name)
	}
	return d.err
}

// finish ends the input, demands a clean end, and gives all that was printed.
func (d *driver) finish(t *testing.T) []record {
	t.Helper()
	if err := d.exit(t); err != nil {
		t.Fatalf("%s: %v", d.name, err)
	}
	return d.records
}

// produce writes the records; all are acknowledged when it returns.
func (c client) produce(t *testing.T, s *stage, topic, codec string, all []record) {
	t.Helper()
	d := c.start(t, "produce", s.brokers, topic, codec)
	for chunk := range slices.Chunk(all, 100) {
		d.send(t, chunk)
	}
	d.finish(t)
}

// consume demands that the client reads exactly these records.
func (c client) consume(t *testing.T, s *stage, verb, topic string, argument any, want []record) {
	t.Helper()
	d := c.start(t, verb, s.brokers, topic, argument)
	await(t, want, d)
	c.hasRead(t, want, d.finish(t))
}

var emptyField = regexp.MustCompile(`x\b`)

// hasRead judges what consumers printed, each in the order of the log.
func (c client) hasRead(t *testing.T, want []record, got ...[]record) {
	t.Helper()
	if c.emptyIsNull {
		want = slices.Clone(want)
		for i, r := range want {
			want[i].content = emptyField.ReplaceAllString(r.content, "-")
		}
	}
	check(t, judge(want, slices.Concat(got...), whole))
	for _, one := range got {
		check(t, inOrder(one))
	}
}
