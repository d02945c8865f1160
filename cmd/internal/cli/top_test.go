package cli

import (
	"regexp"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

func TestTopPrintsASnapshotWithoutATerminal(t *testing.T) {
	must(t, "", "topic", "create", "top-orders", "-p", "2")
	defer must(t, "", "topic", "delete", "top-orders", "-y")
	must(t, "one\ntwo\n", "produce", "top-orders")
	for format, want := range map[string]string{
		"text": `(?s)healthy.*\n +1 +\S+ +up,controller .*\ntop-orders +2 +[1-9]\d* +0\.0\n.*GROUP`,
		"json": `(?s)"controller": true.*"name": "top-orders",\s+"partitions": 2,\s+"bytes": [1-9]\d*,\s+"records_per_second": 0\s.*"groups": \[`,
		"yaml": `(?s)\nhealth:\n.*- name: top-orders\n`,
	} {
		var out string
		clitest.PollUntil(t, func() bool { // a partition may not have its leader yet
			out = must(t, "", "top", "--interval", "100ms", "--format", format)
			return regexp.MustCompile(want).MatchString(out)
		})
		if t.Failed() {
			t.Fatalf("%s:\n%s", format, out)
		}
	}
}
