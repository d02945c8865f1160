//go:build interop

package interop

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

// TestFranzGoGetsStoredBytesBySendfile: each batch on the wire is zstd and is found
// byte for byte in a segment file, and the broker's calls of sendfile add up to them.
func TestFranzGoGetsStoredBytesBySendfile(t *testing.T) {
	const strace = "command -v strace || { apt-get update -qq && apt-get install -qq -y strace; }"
	if out, err := exec.Command("sh", "-c", strace).CombinedOutput(); err != nil {
		t.Fatalf("strace is not on the PATH: run `apt-get install strace` as root\n%s", out)
	}
	install(t, franz.name)
	trace := filepath.Join(t.TempDir(), "trace")
	s, wire := tapped(t, localcluster.Config{Binary: testbinary.Build(t), Wrap: func(_ int, command []string) []string {
		return append([]string{"strace", "-D", "-f", "-qq", "-A", "-o", trace, "-e", "trace=sendfile", "-e", "signal=none"}, command...)
	}})
	topic, events := s.create(t, "events"), corpus(0, 9000)
	for _, r := range events {
		r.Value = append(r.Value, rand.Text()...)
	}
	want := s.write(t, topic, plain, events)
	check(t, s.nodes.Stop(t.Context(), 1)) // what was just written may be sent from memory
	check(t, s.nodes.Start(t.Context()))

	files, err := filepath.Glob(filepath.Join(s.nodes.DataDir(1), "topics", topic, "*", "*.log"))
	check(t, err)
	var segments []byte
	for _, file := range files {
		data, err := os.ReadFile(file)
		check(t, err)
		segments = append(segments, data...)
	}
	received := 0
	for _, batch := range wire.during(t, s, func() { franz.consume(t, s, "offset", topic, 0, want) }) {
		if batch.codec().kind != zstd.kind || !bytes.Contains(segments, batch.bytes) {
			t.Fatalf("a batch of %d bytes, in codec %s, is not the stored one", len(batch.bytes), batch.codec().name)
		}
		received += len(batch.bytes)
	}
	eventually(t, func() error {
		calls, err := os.ReadFile(trace)
		check(t, err)
		sent := 0
		for _, result := range regexp.MustCompile(`sendfile.* = (\d+)\n`).FindAllSubmatch(calls, -1) {
			n, err := strconv.Atoi(string(result[1]))
			check(t, err)
			sent += n
		}
		if sent != received {
			return fmt.Errorf("%d bytes of %d went by sendfile", sent, received)
		}
		return nil
	})
	fmt.Printf("%s got %d bytes of zstd batches: all as in the segment files, all by sendfile\n", franz.name, received)
}
