//go:build interop

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// flinkJars is Flink with its SQL connector for Kafka, for drivers/install.
const flinkJars = "flink-2.2.0"

// flink: the manual's job copies records that were written uncompressed, and so are stored in a
// codec that the connector lacks. A transaction coordinator is killed, and then Flink, whose second
// instance repeats the commits of the last checkpoint.
func flink(t *testing.T, s *stage) string {
	s.create(t, "orders")
	s.create(t, "invoices")
	h := &shop{client: s.witness(t, kgo.ProducerBatchCompression(kgo.NoCompression()))}
	defer h.client.Close()
	var want []*kgo.Record
	feed := func() int {
		value := fmt.Sprintf(`{"id":%d,"item":"%s"}`, len(want), strings.Repeat("tea ", 100))
		h.produce(t, []*kgo.Record{text("orders", fmt.Sprint(len(want)), value)})
		want = append(want, &kgo.Record{Value: []byte(value)})
		return len(want)
	}
	dir := t.TempDir()
	script := fmt.Sprintf(`SET 'parallelism.default' = '2';
		SET 'rest.bind-address' = '127.0.0.1';
		SET 'execution.checkpointing.dir' = 'file://%s';`, dir) +
		strings.NewReplacer("millrace-1:9092,millrace-2:9092,millrace-3:9092", s.brokers, "'10s'", "'1s'").Replace(recipes(t, "Flink", "sql")[0])
	first := launchFrom(t, flinkJars, dir, "Sql", script)
	s.flow(t, first, "invoices", feed)
	check(t, s.nodes.Kill(s.coordinatorOf(t, "invoices-")))
	s.flow(t, first, "invoices", feed)
	first.kill()

	second := launchFrom(t, flinkJars, dir, "Sql", fmt.Sprintf("SET 'execution.state-recovery.path' = 'file://%s';", lastCheckpoint(t, dir))+script)
	feed()
	second.until(t, func() error { return s.hasCommitted(t, "invoices", len(want)) })
	check(t, judge(recordsOf(want), s.readCommitted(t, "invoices")))
	logged, err := os.ReadFile(second.stderr)
	check(t, err)
	if strings.Contains(string(logged), "ProducerFencedException") {
		t.Error("Flink was told that a commit of its checkpoint is fenced")
	}
	return fmt.Sprintf("%d records exactly once, through a restore", len(want))
}

// lastCheckpoint returns the directory of a job's newest complete checkpoint.
func lastCheckpoint(t *testing.T, dir string) (last string) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "*", "chk-*", "_metadata"))
	if len(files) == 0 {
		t.Fatal("Flink has left no checkpoint")
	}
	for _, file := range files { // sorted as text, so chk-10 precedes chk-9
		if len(file) >= len(last) {
			last = file
		}
	}
	return filepath.Dir(last)
}
