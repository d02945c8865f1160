//go:build interop

package interop

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// TestKcatReadsCompactedTopic: gaps within batches and between them, and emptied batches.
func TestKcatReadsCompactedTopic(t *testing.T) {
	c := start(t)
	configs := map[string]*string{"cleanup.policy": kadm.StringPtr("compact"), "max.compaction.lag.ms": kadm.StringPtr("1"), "delete.retention.ms": kadm.StringPtr("0")}
	if _, err := c.admin.CreateTopic(t.Context(), 1, 3, configs, "table"); err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("x", 500)
	for _, lines := range []string{"a:" + long + "\nb:1\na:2\n", "a:3\n", "c:4\n", "a:5\nc:\n", "d:" + long + "\nd:8\n"} {
		c.run(lines, "-P", "-t", "table", "-K", ":", "-Z", "-z", "zstd", "-X", "enable.idempotence=true")
	}
	read := func(args ...string) string {
		return c.run("", append([]string{"-C", "-t", "table", "-e", "-f", `%o %k=%s\n`}, args...)...)
	}
	const want = "1 b=1\n5 a=5\n8 d=8\n"
	for limit := time.Now().Add(patience); read() != want; {
		if time.Now().After(limit) {
			t.Fatalf("kcat reads %q", read())
		}
	}
	c.same("a batch a fetch", want, read("-X", "fetch.message.max.bytes=1"))
	c.same("as stored", want, read("-X", "client.software.name=confluent-kafka-go"))
	c.same("from within a gap", "5 a=5\n8 d=8\n", read("-o", "2"))
}
