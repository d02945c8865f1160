package firstgc

import (
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/testbinary"
)

// This fails once a new dependency is initialized before this package and allocates much.
func TestAShortCommandCollectsNothing(t *testing.T) {
	command := exec.Command(testbinary.Build(t), "--version")
	command.Env = []string{"GODEBUG=gctrace=1"}

	printed, err := command.CombinedOutput()
	if err != nil || strings.Contains(string(printed), "gc 1 @") {
		t.Errorf("got %v, with:\n%s", err, printed)
	}
}

func percent() uint64 {
	samples := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}

func TestOnlyTheFirstCollectionIsPutOff(t *testing.T) {
	runtime.GC()

	deadline := time.Now().Add(time.Minute)
	for os.Getenv("GOGC") == "" && percent() != 100 {
		if time.Now().After(deadline) {
			t.Fatalf("the pace stays at %d percent", percent())
		}
		time.Sleep(time.Millisecond)
	}
}

func TestTheProgramsOwnPaceStays(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(50))

	restore(100)
	if percent() != 50 {
		t.Errorf("the pace is %d percent, want 50", percent())
	}
}
