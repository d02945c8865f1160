package rules

import (
	"fmt"
	"strings"
	"testing"
)

func TestCompileSearch(t *testing.T) {
	for _, c := range [][2]string{
		{"(?i)a[b-z]{1000}", "<nil>"},
		{strings.Repeat("x", 2*MaxSearchSize), "<nil>"},
		{"(", "missing closing )"},
		{strings.Repeat("x{1000}", 100), "expand to 200101 elements"},
		{"(?i)" + strings.Repeat(`[a-\x{ffff}]`, 17), "more than 16 ranges"},
	} {
		if _, err := CompileSearch(c[0]); !strings.Contains(fmt.Sprint(err), c[1]) {
			t.Errorf("%.40s: got %v, want %s", c[0], err, c[1])
		}
	}
}
