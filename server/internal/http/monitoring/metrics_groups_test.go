package monitoring

import (
	"strings"
	"testing"
)

func TestGroupLabels(t *testing.T) {
	long, seen := strings.Repeat("€", 10_000), map[string]bool{}
	for _, id := range []string{"", "billing", "\xff", "\xfe", "?", groupLabel("\xff"), long, long + "x"} {
		label := groupLabel(id)
		if seen[label] || len(label) > 255 || strings.ToValidUTF8(label, "") != label {
			t.Errorf("%.20q has the label %q", id, label)
		}
		seen[label] = true
	}
}
