package apply_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client/millracetest"
)

// BenchmarkDiff measures a diff of a cluster that matches, with a setting and two ACLs for each topic.
// diff/lists is how many times as long it takes as topic list and acl list together, and should be at
// most 3. µs/topic should not grow with the number of topics.
func BenchmarkDiff(b *testing.B) {
	for _, topics := range []int{1000, 4000} {
		b.Run(fmt.Sprintf("topics=%d", topics), func(b *testing.B) {
			sh := newShell(b, millracetest.Start(b))
			file := sh.write("system.yaml", topicsWithACLs(topics))
			sh.run("apply", "-f", file).exits(0)

			var lists, diffs time.Duration
			for b.Loop() {
				begin := time.Now()
				sh.run("topic", "list").exits(0)
				sh.run("acl", "list").exits(0)
				lists += time.Since(begin)

				begin = time.Now()
				sh.run("diff", "-f", file).isSilent()
				diffs += time.Since(begin)
			}

			b.ReportMetric(float64(diffs)/float64(lists), "diff/lists")
			b.ReportMetric(float64(diffs.Microseconds())/float64(b.N*topics), "µs/topic")
			b.ReportMetric(0, "ns/op") // it would be the sum of all three commands
		})
	}
}

func topicsWithACLs(count int) string {
	var topics, acls strings.Builder
	for i := range count {
		fmt.Fprintf(&topics, "  t%d: {partitions: 1, config: {retention.ms: 30d}}\n", i)
		fmt.Fprintf(&acls, "  - {principal: u%d, role: consumer, topics: [t%[1]d]}\n", i)
	}
	return "topics:\n" + topics.String() + "acls:\n" + acls.String()
}
