package client

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestManualQuotesExamples: every Go block of the SDK's manual pages is a passage of an example that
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
	glob := func(patterns ...string) (names []string) {
		for _, pattern := range patterns {
			matches, _ := filepath.Glob(pattern)
			names = append(names, matches...)
		}
		return names
	}
	var examples string
	for _, name := range glob("example*_test.go", "*/example*_test.go", "examples/*/*.go", "../server/example*_test.go") {
		examples += unindent(read(name))
	}
	quoted := 0
	for _, page := range glob("../docs/sdk/*.md") {
		for _, block := range regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(read(page), -1) {
			if quoted++; !strings.Contains(examples, "\n"+unindent(block[1])) {
				t.Errorf("%s: no example has this block:\n%s", page, block[1])
			}
		}
	}
	if quoted == 0 {
		t.Fatal("the pages have no Go block")
	}
}
