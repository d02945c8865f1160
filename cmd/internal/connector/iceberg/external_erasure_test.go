//go:build external && unix

package iceberg_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/testlake"
)

var erasureKeys = []string{"format: json", "columns: {customer: string, n: long}", "snapshot_retention: 10s"}

// TestExternalErasure judges an erasure by the table's files, and by what other programs then read.
func TestExternalErasure(t *testing.T) {
	t.Parallel()
	s := newLake(t, nil).newScenario(t)
	s.wantColumns = map[string]string{"customer": "string", "n": "long"}

	// The marker sorts last and fits a bound, so the manifests have it too.
	marker := "zz" + rand.Text()[:12]
	first := s.startCopy(erasureKeys...)
	s.plant(marker)
	s.expectTable()
	first.kill()

	finds := s.find(marker)
	for _, kind := range []string{"parquet ", "avro "} {
		if !slices.ContainsFunc(finds, func(find string) bool { return strings.HasPrefix(find, kind) }) {
			t.Fatalf("no %sfile has the marker, only %q", kind, finds)
		}
	}

	if out, err := s.millrace("erase", topic, "--key", marker, "-y"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if out, err := s.millrace("erase", "status", "1"); err == nil || !strings.Contains(out, "not clean: its connector") {
		t.Fatalf("without a connector, the status is %v:\n%s", err, out)
	}
	maps.DeleteFunc(s.wantRows, func(_ place, row testlake.Row) bool { return row["kafka_key"] == binaryText([]byte(marker)) })

	second := s.startCopy(erasureKeys...)
	eventually(t, func() error {
		out, _ := s.millrace("erase", "status", "1")
		if !strings.Contains(out, "clean; older snapshots expire by") {
			return errors.New(out)
		}
		return nil
	})
	s.expectTable()

	eventually(t, func() error {
		if out, err := s.millrace("erase", "status", "1"); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	if finds := s.find(marker); len(finds) > 0 {
		t.Errorf("the status says clean, and the marker is in %q", finds)
	}
	if strings.Contains(first.log()+second.log(), marker) {
		t.Error("a log has the marker")
	}

	s.sendOrder("later", noon)
	s.expectTable()
}

// plant writes the marker into a file with other rows, into one of its own, and into a bad row.
func (s *scenario) plant(marker string) {
	for _, customer := range []string{"ada", marker, marker, "bob"} {
		s.sendOrder(customer, noon)
	}
	s.sendOrder(marker, noon.AddDate(0, 0, 1))
	s.sendOrder("eve", noon.AddDate(0, 0, 2))

	bad := &kgo.Record{Key: []byte(marker), Value: fmt.Appendf(nil, `{"n": %q}`, marker), Timestamp: noon}
	s.sendRecord(bad, testlake.Row{"kafka_key": binaryText(bad.Key), "kafka_value": binaryText(bad.Value), "kafka_error": someError})
}

func (s *scenario) sendOrder(customer string, at time.Time) {
	record := &kgo.Record{Key: []byte(customer), Value: fmt.Appendf(nil, `{"customer": %q, "n": 1}`, customer), Timestamp: at}
	s.sendRecord(record, testlake.Row{"kafka_key": binaryText(record.Key), "customer": "'" + customer + "'", "n": "1"})
}

func (s *scenario) find(text string) []string {
	finds, err := testlake.Find(s.t, s.table, text)
	must(s.t, err)
	return finds
}

// millrace runs a command against the scenario's broker, and returns all that it prints.
func (s *scenario) millrace(args ...string) (string, error) {
	command := exec.CommandContext(s.t.Context(), s.binary, append(args, "--brokers", strings.Join(s.brokers, ","))...)
	command.Env = []string{"HOME=" + s.t.TempDir()}

	out, err := command.CombinedOutput()
	return string(out), err
}
