//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// "millrace dev" starts its brokers in turn, and finalizes by itself.
func TestUpgradeAfterDev(t *testing.T) {
	t.Parallel()
	author := writer
	if !author.isAtLeast("0.2.0") {
		author = last // the first release has no such command
	}

	dir := filepath.Join(t.TempDir(), "kept")
	withDev(t, author, dir, func(brokers string) {
		run(t, "", author.binary, "-b", brokers, "--timeout", "1m", "topic", "create", "orders", "-p", "1")

		produce := command("", author.binary, "-b", brokers, "--timeout", "1m", "produce", "orders")
		produce.Stdin = strings.NewReader("kept\n")
		must(t, produce.Run())
	})

	wantKeptByDev(t, dir, "orders")
}

// openClusterAsDev lays the stored cluster out as "millrace dev --keep" leaves its brokers.
func openClusterAsDev(t *testing.T, golden fs.FS) {
	reserveStoredPorts(t, 3) // the brokers dial the addresses that they have stored

	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "dev-nodes-3.lock"), nil, 0o644))
	for n := 1; n <= 3; n++ {
		unpack(t, golden, clusterDir+"/"+storedDir(n), filepath.Join(dir, fmt.Sprint("n", n)))
	}

	wantKeptByDev(t, dir, automaticTopic)
}

// wantKeptByDev expects the working tree to serve a topic's record from a directory of "millrace dev", and
// to bring that to the newest level.
func wantKeptByDev(t *testing.T, dir, topic string) {
	withDev(t, current, dir, func(brokers string) {
		records := run(t, "", current.binary, "-b", brokers, "--timeout", "1m", "consume", topic, "-e")
		if records != "kept\n" {
			t.Errorf("%s has %q, want its record", topic, records)
		}

		eventually(t, func() error {
			status := run(t, "", current.binary, "-b", brokers, "--timeout", "1m", "cluster", "upgrade", "status", "--format", "json")

			var got struct{ State string }
			must(t, json.Unmarshal([]byte(status), &got))
			if got.State != "finalized" {
				return fmt.Errorf("the upgrade is not finalized: %s", status)
			}
			return nil
		})
	})
}

// withDev runs three brokers of a build's "millrace dev" on a directory, for as long as use takes.
func withDev(t *testing.T, b build, dir string, use func(brokers string)) {
	t.Helper()
	cmd := command("", b.binary, "dev", "--data-dir", dir, "--nodes", "3", "--port", "0", "--no-samples", "--format", "json",
		"-c", "log.retention.ms="+twoCenturies)

	var log strings.Builder
	cmd.Stderr = &log
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())

	limit := time.AfterFunc(2*patience, func() { _ = cmd.Process.Kill() })
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // Wait tells if it has ended before
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("dev of %s ends with %v, and has said:\n%s", b.name, err, &log)
		}
		limit.Stop()
	}()

	var report struct{ Brokers string }
	must(t, json.NewDecoder(stdout).Decode(&report))
	use(report.Brokers)
}
