package cli

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// startDamaged stores one record in the topic orders, damages its file, and starts the broker again.
func startDamaged(t *testing.T, value string, damage func(segmentFile string)) (address, data string) {
	dir := t.TempDir()
	data = filepath.Join(dir, "millrace-data")
	withBroker(t, data, func(do commands) {
		do("", "topic", "create", "orders", "-p", "1")
		do(value+"\n", "produce", "orders")
	})

	logs, err := filepath.Glob(filepath.Join(data, "topics", "orders", "*", "*.log"))
	check(t, err)
	damage(logs[0])

	check(t, os.Rename(binaryDir(t), filepath.Join(dir, "bin")))
	address, _ = startBroker(t, dir)
	return address, data
}

// TestLastingDamageIsNamed (D11) by a consumer that waits at it, and by cluster health.
func TestLastingDamageIsNamed(t *testing.T) {
	t.Parallel()
	address, _ := startDamaged(t, "rotten", func(segmentFile string) {
		frames, err := os.ReadFile(segmentFile)
		check(t, err)
		flipBytes(t, segmentFile, bytes.Index(frames, []byte("rotten")))
	})

	var notes clitest.SafeBuffer
	consumer := exec.Command(os.Args[0], "consume", "orders", "-e", "-b", address, "--timeout", "1m")
	consumer.Env, consumer.Stderr = append(os.Environ(), "MILLRACE_TEST_MAIN=1"), &notes
	check(t, consumer.Start())
	defer func() { _, _ = consumer.Process.Kill(), consumer.Wait() }()
	clitest.PollUntil(t, func() bool { return strings.Contains(notes.String(), "from offset 0 up to 1") })
	clitest.PollUntil(t, func() bool {
		o := run(t, "", "cluster", "health", "-b", address)
		return o.code == app.ExitError && strings.Contains(o.out, "partition 0 of orders is damaged on broker 1")
	})
}

// A replica that cannot be opened leaves its partition without a leader, so health prints the repair.
func TestHealthPrintsTheRepairOfAStoppedReplica(t *testing.T) {
	t.Parallel()
	address, data := startDamaged(t, "lost", func(segmentFile string) { check(t, os.Remove(segmentFile)) })

	clitest.PollUntil(t, func() bool {
		o := run(t, "", "cluster", "health", "-b", address)
		return strings.Contains(o.err, "millrace debug repair "+data+" --accept-data-loss")
	})
}
