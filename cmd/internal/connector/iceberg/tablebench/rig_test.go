//go:build tablebench

package tablebench

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

var (
	executable = flag.String("millrace", "", "the path of the executable to measure")
	scale      = flag.Float64("scale", 1, "a factor for the amount of data")
)

const (
	topic = "events"

	pollInterval = 10 * time.Millisecond
	commandLimit = 10 * time.Minute
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func scaled(amount int) int { return max(1, int(float64(amount)**scale)) }

// backlog is a topic on a broker of its own.
type backlog struct {
	t        *testing.T
	workload workload
	broker   string
	records  int
}

// newBacklog starts a broker, and produces values of so many bytes in all.
func newBacklog(t *testing.T, w workload, size int) *backlog {
	if *executable == "" {
		t.Fatal("give the executable to measure with -millrace PATH")
	}
	testbinary.HideProfiles()

	ports, err := localcluster.FreePorts(1)
	must(t, err)
	cluster, err := localcluster.New(localcluster.Config{Binary: *executable, Dir: t.TempDir(), Ports: ports})
	must(t, err)
	t.Cleanup(func() { must(t, cluster.Close(context.Background())) })
	must(t, cluster.Start(t.Context()))

	b := &backlog{t: t, workload: w, broker: cluster.Addrs()[0]}
	b.run("", nil, "topic", "create", topic, "--partitions=4", "-c", "retention.ms=-1")
	if w.avroSchema != "" {
		b.run(w.avroSchema, nil, "schema", "register", topic+"-value", "-", "--type=avro")
	}

	b.produce(size)
	return b
}

// produce uses no compression, with which consume would be slower and take more memory.
func (b *backlog) produce(size int) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.broker), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedBytes(32<<20))
	must(b.t, err)
	defer producer.Close()

	random := rand.New(rand.NewPCG(1, 0))
	results := kgo.AbortingFirstErrPromise(producer)
	for produced := 0; produced < size; b.records++ {
		record := &kgo.Record{
			Key:       []byte(strconv.Itoa(b.records)),
			Value:     b.workload.value(random, b.records),
			Timestamp: b.workload.timestamp(b.records),
		}
		produced += len(record.Value)
		producer.Produce(b.t.Context(), record, results.Promise())
	}
	must(b.t, results.Err())
}

// usage is what a process took, from its start until its work was done.
type usage struct {
	elapsed, processor time.Duration
	peakMiB            float64
}

// run measures a command, and discards its output. Unless isDone is nil, it stops the command once
// that reports true.
func (b *backlog) run(input string, isDone func() bool, args ...string) (used usage) {
	ctx, cancel := context.WithTimeout(b.t.Context(), commandLimit)
	defer cancel()

	var messages bytes.Buffer
	command := exec.CommandContext(ctx, *executable, append(args, "--brokers", b.broker)...)
	command.Stdin = strings.NewReader(input)
	command.Stderr = &messages

	began := time.Now()
	must(b.t, command.Start())
	exited := make(chan error, 1)
	go func() { exited <- command.Wait() }()

	for range time.Tick(pollInterval) {
		used.elapsed = time.Since(began)
		used.peakMiB = max(used.peakMiB, peakMiB(command.Process.Pid))
		if len(exited) > 0 {
			break
		}
		if isDone != nil && isDone() {
			must(b.t, command.Process.Signal(syscall.SIGTERM))
			break
		}
	}

	if err := <-exited; err != nil {
		b.t.Fatalf("%s: %v\n%s", command, err, &messages)
	}
	used.processor = command.ProcessState.UserTime() + command.ProcessState.SystemTime()
	return used
}

// peakMiB returns the most resident memory that a process has had, or 0 if it has ended. The figure
// that wait returns will not do, since it starts at that of the parent.
func peakMiB(pid int) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0
	}

	var kibibytes float64
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(peak, &kibibytes); err != nil {
		return 0
	}
	return kibibytes / 1024
}

// consume measures printing the backlog, decoded if it has a schema.
func (b *backlog) consume() usage {
	args := []string{"consume", topic, "--num", strconv.Itoa(b.records)}
	if b.workload.avroSchema != "" {
		args = append(args, "--decode")
	}
	return b.run("", nil, args...)
}

// writeTable measures a connector with the default settings until readers see the whole backlog.
func (b *backlog) writeTable() usage {
	location := b.t.TempDir()
	format := "registry"
	if b.workload.avroSchema == "" {
		format = fmt.Sprintf("json, columns: {%s}", strings.Join(b.workload.columns, ", "))
	}
	file := fmt.Sprintf("connectors: {bench: {type: iceberg, topic: %s, location: %q, format: %s}}", topic, location, format)

	watched := watchedTable{location: location}
	isDone := func() bool {
		watched.refresh(b.t)
		return watched.totals.Rows >= int64(b.records)
	}
	used := b.run(file, isDone, "connector", "run", "--file=-")

	if watched.totals.Rows != int64(b.records) || watched.totals.BadRows > 0 {
		b.t.Fatalf("the table has %+v; want %d good rows", watched.totals, b.records)
	}
	return used
}

// watchedTable follows a table that another process writes.
type watchedTable struct {
	location string
	hint     []byte
	totals   table.Totals
}

// refresh reads the totals if there is a new version.
func (w *watchedTable) refresh(t *testing.T) {
	hint, err := os.ReadFile(filepath.Join(w.location, "metadata", "version-hint.text"))
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	must(t, err)
	if bytes.Equal(hint, w.hint) {
		return
	}

	opened, err := table.Open(t.Context(), tableOptions(t, w.location, time.Now))
	must(t, err)
	w.hint = hint
	w.totals = opened.Totals()
}

// tableOptions has the connector's default retention.
func tableOptions(t *testing.T, location string, now func() time.Time) table.Options {
	directory, err := store.Open(location, store.Options{Table: true})
	must(t, err)
	return table.Options{Store: directory, Retention: 6 * time.Hour, Now: now}
}
