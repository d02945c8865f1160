package cli

import (
	"os"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// root is the top directory of the repository.
const root = "../../.."

// startBroker starts a node on free ports in a process of its own. dir has the
// executable in bin.
func startBroker(t *testing.T, dir string) (address string, process *os.Process) {
	t.Helper()
	address, process = startServer(t, dir, "bin/millrace server --kafka-addr 127.0.0.1:0 --rpc-addr 127.0.0.1:0 --http-addr 127.0.0.1:0")
	if address == "" {
		t.FailNow()
	}
	return address, process
}

// startServer runs a command line that starts a node, in dir, and waits until the
// node is ready. It may be called from several goroutines.
func startServer(t *testing.T, dir, line string, environment ...string) (address string, process *os.Process) {
	t.Helper()
	cmd := exec.Command("sh", "-c", "exec "+line)
	cmd.Dir = dir
	cmd.Env = append(append(os.Environ(), "MILLRACE_TEST_MAIN=1"), environment...)
	log := &clitest.SafeBuffer{}
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Error(err)
		return "", nil
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	ready := regexp.MustCompile(`(?m)^ready .*kafka=(\S+)`)
	deadline := time.Now().Add(time.Minute)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for ; time.Now().Before(deadline); <-tick.C {
		if m := ready.FindStringSubmatch(log.String()); m != nil {
			return m[1], cmd.Process
		}
	}
	t.Errorf("%s: not ready:\n%s", line, log.String())
	return "", cmd.Process
}
