package cli

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const timestampForms = `give milliseconds since 1970, or a time with its zone such as "2026-11-01T10:00:00Z"`

// checkTimestamp rejects a time that franz-go would send as another one, because it counts in
// 64-bit nanoseconds.
func checkTimestamp(t time.Time) error {
	if t.Before(time.Unix(0, math.MinInt64)) || t.After(time.Unix(0, math.MaxInt64)) {
		return fmt.Errorf("the timestamp is in the year %d, not between 1678 and 2262: %s", t.UTC().Year(), timestampForms)
	}
	return nil
}

// looksLikeSeconds reports whether a count of milliseconds has ten digits. That is early in 1970,
// and far more likely a count of seconds since 2001.
func looksLikeSeconds(millis int64) bool { return millis >= 1e9 && millis < 1e10 }

// parseTimestamp reads milliseconds since 1970, or a date and time with a zone. Without a zone the
// time would be a guess.
func parseTimestamp(text string) (time.Time, error) {
	if millis, err := strconv.ParseFloat(text, 64); err == nil {
		switch {
		case math.Abs(millis) >= 1<<53:
			return time.Time{}, fmt.Errorf("the timestamp %.40s is too large: %s", text, timestampForms)
		case looksLikeSeconds(int64(millis)):
			return time.Time{}, fmt.Errorf("the timestamp %.40s looks like seconds: %s", text, timestampForms)
		case millis == math.Trunc(millis):
			t := time.UnixMilli(int64(millis))
			return t, checkTimestamp(t)
		}
	}
	// RFC 3339 also allows lower case and a space; the other zones are those of ISO 8601.
	normal := strings.Replace(strings.ToUpper(text), " ", "T", 1)
	for _, zone := range []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " UTC"} {
		if t, err := time.Parse("2006-01-02T15:04:05"+zone, normal); err == nil {
			if t.IsZero() { // how Go programs write a time that is not set
				return t, nil
			}
			return t, checkTimestamp(t)
		}
	}
	if _, ok := parseTime(text, time.Time{}, false); ok && !strings.HasPrefix(text, "-") {
		return time.Time{}, fmt.Errorf("the timestamp %q has no time zone: %s", text, timestampForms)
	}
	return time.Time{}, fmt.Errorf("the timestamp %.40q is not a time: %s", text, timestampForms)
}
