package iceberg

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro/ocf"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile/datafiletest"
	"github.com/millrace/millrace/cmd/internal/yamlfile"
	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/ops/schemaclient"
)

const (
	topic    = "clicks"
	patience = 60 * time.Second
)

var manualPartitions = client.WithKgo(kgo.RecordPartitioner(kgo.ManualPartitioner()))

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectError(t testing.TB, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Fatalf("got the error %v, want one with %q", err, part)
	}
}

// declare reads the entry of a connector named lake from a file in dir.
func declare(t testing.TB, dir string, lines ...string) (connector.Declared, error) {
	t.Helper()
	path := filepath.Join(dir, "app.yaml")
	lines = append([]string{"lake:", "type: iceberg", "topic: " + topic}, lines...)
	must(t, os.WriteFile(path, []byte(strings.Join(lines, "\n  ")), 0o600))

	var loader yamlfile.Loader
	entry := loader.Open(path)[0].Entries()[0]
	return connector.Read(entry, []connector.Type{Type()}), loader.Err()
}

// rig is a cluster with a topic, a store in memory, and an elected copy between them.
type rig struct {
	*millracetest.Cluster
	t      testing.TB
	dir    string
	client *client.Client
	store  *storetest.Memory

	connector *iceberg
	env       *connector.Env

	// These are those of the last attempt. result is valid once ended is closed.
	cancel func()
	ended  chan struct{}
	result error
}

func newRig(t *testing.T, partitions int, options ...millracetest.Option) *rig {
	t.Parallel()
	r := &rig{Cluster: millracetest.Start(t, options...), t: t, dir: t.TempDir(), store: new(storetest.Memory)}
	r.client = r.Client(manualPartitions)
	r.CreateTopic(topic, partitions)

	r.declare("format: json", "columns: {n: long}")
	return r
}

// withoutCleanup leaves it to the connector to close its client.
type withoutCleanup struct{ testing.TB }

func (withoutCleanup) Cleanup(func()) {}

// declare replaces the copy by a new one.
func (r *rig) declare(lines ...string) {
	r.t.Helper()
	declared, err := declare(r.t, r.dir, append(lines, "location: table")...)
	must(r.t, err)

	r.connector = declared.Connector.(*iceberg)
	r.connector.store = r.store
	r.connector.commitInterval = 20 * time.Millisecond

	cluster := connector.Cluster{
		Open: func(_ context.Context, options ...client.Option) (*client.Client, error) {
			return r.For(withoutCleanup{r.t}).Client(options...), nil
		},
		Registry: func(c *client.Client) schemaclient.Client { return schemaclient.OverKafka(c.Kgo()) },
	}
	r.env = connector.NewEnv(declared, cluster, slog.New(slog.NewTextHandler(r.t.Output(), nil)))
}

// start begins an attempt.
func (r *rig) start() {
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	r.ended = make(chan struct{})

	go func() {
		defer close(r.ended)
		r.result = r.connector.write(ctx, r.env)
	}()
	r.t.Cleanup(r.stop)
}

func (r *rig) stop() {
	r.cancel()
	<-r.ended
}

// awaitFailure returns the error with which the attempt ends.
func (r *rig) awaitFailure(part string) error {
	r.t.Helper()
	select {
	case <-r.ended:
	case <-time.After(patience):
		r.t.Fatalf("the attempt does not end with %q", part)
	}

	expectError(r.t, r.result, part)
	return r.result
}

func (r *rig) await(what string, holds func() bool) {
	r.t.Helper()
	deadline := time.After(patience)
	for !holds() {
		select {
		case <-r.ended:
			r.t.Fatalf("before %s, the attempt ended: %v", what, r.result)
		case <-deadline:
			r.t.Fatalf("never: %s; %+v", what, r.env.Report())
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func (r *rig) warnings() string { return strings.Join(r.env.Report().Warnings, "\n") }

func (r *rig) awaitWarning(part string) {
	r.t.Helper()
	r.await("the warning "+part, func() bool { return strings.Contains(r.warnings(), part) })
}

func numbered(partition int32, numbers ...int64) (records []*kgo.Record) {
	for _, n := range numbers {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: fmt.Appendf(nil, `{"n":%d}`, n)})
	}
	return records
}

func (r *rig) produce(partition int32, numbers ...int64) {
	r.t.Helper()
	must(r.t, r.client.Produce(r.t.Context(), numbered(partition, numbers...)...))
}

// expect waits until the column n has just these values.
func (r *rig) expect(want ...int64) {
	r.t.Helper()
	r.await(fmt.Sprint("the rows ", want), func() bool { return len(r.rows()) >= len(want) })

	var got []int64
	for _, row := range r.rows() {
		got = append(got, row["n"].(int64))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		r.t.Fatalf("the table has %v, want %v", got, want)
	}
}

// get returns nil for a missing object.
func (r *rig) get(path string) []byte {
	name := strings.TrimPrefix(path, r.store.String()+"/")
	dir := name[:strings.LastIndex(name, "/")+1]
	entries, err := r.store.List(r.t.Context(), dir)
	must(r.t, err)

	for _, entry := range entries {
		if dir+entry.Name == name {
			data, _ := r.store.GetRange(r.t.Context(), name, 0, entry.Size)
			return data
		}
	}
	return nil
}

func (r *rig) readAvro(path any) (records []map[string]any) {
	reader, err := ocf.NewReader(bytes.NewReader(r.get(path.(string))))
	must(r.t, err)

	for {
		var record map[string]any
		err := reader.Decode(&record)
		if errors.Is(err, io.EOF) {
			return records
		}
		must(r.t, err)
		records = append(records, record)
	}
}

// rows reads the table from its hint on, and checks that each row lies in the partition of its day.
func (r *rig) rows() (all []map[string]any) {
	var metadata struct{ Snapshots []map[string]any }
	version := r.get(fmt.Sprintf("metadata/v%s.metadata.json", r.get("metadata/version-hint.text")))
	must(r.t, json.Unmarshal([]byte(cmp.Or(string(version), "{}")), &metadata))
	if len(metadata.Snapshots) == 0 {
		return nil
	}

	const deleted = int32(2)
	for _, manifest := range r.readAvro(metadata.Snapshots[len(metadata.Snapshots)-1]["manifest-list"]) {
		for _, entry := range r.readAvro(manifest["manifest_path"]) {
			if entry["status"] != deleted {
				all = append(all, r.rowsOf(entry["data_file"].(map[string]any))...)
			}
		}
	}
	return all
}

func (r *rig) rowsOf(file map[string]any) []map[string]any {
	day := file["partition"].(map[string]any)["kafka_timestamp_day"].(time.Time)
	rows := datafiletest.Rows(r.t, r.get(file["file_path"].(string)))

	for _, row := range rows {
		at := time.UnixMicro(row["kafka_timestamp"].(int64))
		if !at.Truncate(24 * time.Hour).Equal(day) {
			r.t.Errorf("a row of %s is in a file of %s", at, day)
		}
	}
	return rows
}
