package typed

import (
	"testing"
	"time"
)

func TestSpellingsOfATime(t *testing.T) {
	want := time.Date(2026, 3, 31, 3, 17, 0, 0, time.UTC)
	for text, isValid := range map[string]bool{
		"2026-03-31T03:17Z":                                 true,
		"2026-03-31T05:17+02:00[Europe/Berlin]":             true,
		"2026-03-30T23:17:00-04:00[America/Port-au-Prince]": true,
		"2026-03-31 03:17:00 +0000":                         true,
		"2026-03-31T03:17":                                  false,
		"2026-03-31T05:17:00[Europe/Berlin]":                false,
		"[2026-03-31T03:17Z]":                               false,
	} {
		got, ok := parseTime([]byte(text), "")
		if ok != isValid || ok && !got.Equal(want) {
			t.Errorf("%s: got %s, %t", text, got, ok)
		}
	}
}
