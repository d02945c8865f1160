package docpage

import (
	"regexp"
	"strings"
)

var (
	timestamp = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)`)
	uuid      = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
)

// normalize removes what may differ between two runs, and the layout: it returns the lines that
// are not blank, with single spaces, and with placeholders for timestamps and UUIDs.
func normalize(output string) []string {
	var lines []string
	for line := range strings.Lines(uuid.ReplaceAllString(timestamp.ReplaceAllString(output, "TIME"), "UUID")) {
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " ")+"\n")
		}
	}
	return lines
}

// Matches reports whether a command's output is what a page shows. "..." stands for any lines if
// it is alone on a line, and otherwise for any text within the line. A page may show nothing.
func Matches(shown, got string) bool {
	pattern := ""
	for _, line := range normalize(shown) {
		if line == "...\n" {
			pattern += `(.*\n)*`
		} else {
			pattern += strings.ReplaceAll(regexp.QuoteMeta(line), `\.\.\.`, `.*`)
		}
	}
	return pattern == "" || regexp.MustCompile(`^`+pattern+`$`).MatchString(strings.Join(normalize(got), ""))
}
