package idle

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/testing/testbinary"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestMeasures: a small run prints a line for each broker, and keeps profiles.
func TestMeasures(t *testing.T) {
	var out strings.Builder
	o := options{binary: testbinary.Build(t), partitions: 6, watch: time.Second, profiles: t.TempDir()}
	if err := run(t.Context(), o, &out); err != nil {
		t.Fatal(err)
	}
	row := regexp.MustCompile(`(?m)^ +[123] +\d+\.\d +\d+ +\d+ +[1-9]\d* +[1-9]\d* +[1-9]\d* *$`)
	if got := len(row.FindAllString(out.String(), -1)); got != 3 || !strings.HasPrefix(out.String(), "6 partitions on each of 3 brokers: ") {
		t.Errorf("%d rows in\n%s", got, out.String())
	}
	if !strings.Contains(out.String(), "all are killed and started: busy partitions take writes after ") {
		t.Errorf("the last outage is missing in\n%s", out.String())
	}
	for _, name := range []string{"cpu", "heap", "goroutine"} {
		if info, err := os.Stat(filepath.Join(o.profiles, name+".pprof")); err != nil || info.Size() == 0 {
			t.Errorf("profile %s: %v", name, err)
		}
	}
}
