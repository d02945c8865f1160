package docpage

import "testing"

func TestMatches(t *testing.T) {
	for _, test := range []struct {
		shown, got string
		want       bool
	}{
		{"", "anything\n", true},
		{"A  B\n\n1 2", "A B\n1   2\n", true},
		{"at 2026-01-02T03:04:05Z", "at 2031-12-30T00:00:00.25+01:00\n", true},
		{"id ... ok\n...\nend", "id x y ok\n1\n2\nend\n", true},
		{"a\n...", "a\n", true},
		{"a", "a\nb\n", false},
		{"a", "", false},
		{"a.c", "abc\n", false},
		{"a ... c", "a b\nb c\n", false},
	} {
		if got := Matches(test.shown, test.got); got != test.want {
			t.Errorf("Matches(%q, %q) = %t", test.shown, test.got, got)
		}
	}
}
