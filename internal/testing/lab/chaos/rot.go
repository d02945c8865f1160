//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/machines"
	"github.com/millrace/millrace/internal/timeutil"
)

// helicalRot corrupts every replica under load, on each broker in a different third of the log. No
// client reads there anymore, so the scrubbers must find it. The final check shows that the files
// are equal again.
func helicalRot(ctx context.Context, s *testbed) error {
	timeutil.Sleep(ctx, 3*time.Second)
	since := time.Now()
	for _, n := range s.others() {
		files, err := filepath.Glob(filepath.Join(s.cluster.DataDir(n), "topics", topic, "*", "*.log"))
		for _, name := range files {
			err = errors.Join(err, machines.FlipBit(name, (float64(n)-0.75)/float64(s.scenario.count())))
		}
		if err != nil {
			return err
		}
	}
	for _, n := range s.others() {
		var m map[string]float64
		for ; m["corruptions_total"] < partitions || m["unhealed_ranges"] > 0; timeutil.Sleep(ctx, 100*time.Millisecond) {
			var err error
			if m, err = s.storageMetrics(ctx, n); err != nil {
				return fmt.Errorf("wait for broker %d to heal: %w", n, err)
			}
		}
		damaged, fetched := m["damaged_bytes_total"], m["heal_fetched_bytes_total"]
		s.tell(fmt.Sprintf("broker %d", n), "%.0f bytes damaged, %.0f fetched", damaged, fetched)
		if fetched > 2*damaged || m["replaced_replicas_total"] > 0 {
			return fmt.Errorf("broker %d has fetched too much: %v", n, m)
		}
	}
	s.note("all healed", time.Since(since))
	return nil
}

// storageMetrics returns a broker's storage metrics, without their prefix.
func (s *testbed) storageMetrics(ctx context.Context, n int) (map[string]float64, error) {
	text, err := s.cluster.Admin().Get(ctx, s.cluster.HTTPAddr(n), "/metrics")
	metrics := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		var name string
		var value float64
		if _, err := fmt.Sscanf(line, "millrace_storage_%s %g", &name, &value); err == nil {
			metrics[name] = value
		}
	}
	return metrics, err
}
