package rules

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseTimestamp(t *testing.T) {
	const ten = "2026-11-01 10:00:00 +0000 UTC <nil>"
	for text, want := range map[string]string{
		"1793527200000": ten, "1.7935272e12": ten, "2026-11-01t10:00:00z": ten, "2026-11-01 12:00:00 +0200": ten,
		"-1": "<nil> <nil>", "0001-01-01T00:00:00Z": "<nil> <nil>",
		"1793527200": "looks like seconds", "1793527200000000000": "too large", "2026-11-01 10:00:00": "no time zone",
		"1793527200000000": "not between 1678 and 2262", "0001-01-02T00:00:00Z": "not between 1678 and 2262",
		"2026-11-01T11:00+01:00": ten, "2026-11-01 10:00 UTC": ten, "2026-11-01 10:00": "no time zone",
		"20270108": "looks like a date", "NaN": "not a time", "-1h": "not a time",
	} {
		at, err := ParseTimestamp(text)
		if got := fmt.Sprint(TimestampInJSON(at), err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
