package client

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestManualQuotesExamples: every Go block of the SDK's manual page is a passage of an example that
// go test compiles and runs.
func TestManualQuotesExamples(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return strings.ReplaceAll(string(text), "\r\n", "\n")
	}
	unindent := func(code string) string { return regexp.MustCompile(`(?m)^\t+`).ReplaceAllString(code, "") }
	examples := unindent(read("example_test.go") + read("millracetest/example_test.go"))
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(read("../docs/go-sdk.md"), -1)
	if len(blocks) == 0 {
		t.Fatal("the page has no Go block")
	}
	for _, block := range blocks {
		if !strings.Contains(examples, "\n"+unindent(block[1])) {
			t.Errorf("no example has this block:\n%s", block[1])
		}
	}
}
