package consumergroup

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/server/internal/namepattern"
)

func TestPatternsMatchWholeNames(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"orders", "orders", true},
		{"orders", "orders-2", false},
		{"orders", "old-orders", false},
		{"a|ab", "ab", true},
		{"a.*?", "abc", true},
		{`\Qa.b`, "a.b", true},
		{`\Qa.b`, "axb", false},
		{"^a$", "a", true},
		{".*(?:(?:^x)|(?:y)).*", "ayb", true}, // as franz-go sends its patterns
		{strings.Repeat("a-topic-name|", namepattern.MaxBytes/13), "a-topic-name", true},
	} {
		p, err := compilePattern(c.pattern)
		if err != nil {
			t.Errorf("%.40q: %v", c.pattern, err)
		} else if got := p.re.Matches(c.name); got != c.want {
			t.Errorf("%.40q matches %q: %t", c.pattern, c.name, got)
		}
	}
}
