package rules

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

const timestampForms = `give milliseconds since 1970, or a time with its zone such as "2026-11-01T10:00:00Z"`

// zonelessLayouts are read as UTC where a time only selects records, and rejected where it is stored.
var zonelessLayouts = []string{"2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02T15:04", "2006-01-02 15:04", time.DateOnly}

// CheckTimestamp rejects a time that franz-go would send as another one, because it counts in
// 64-bit nanoseconds.
func CheckTimestamp(t time.Time) error {
	if t.Before(time.Unix(0, math.MinInt64)) || t.After(time.Unix(0, math.MaxInt64)) {
		return fmt.Errorf("the timestamp is in the year %d, not between 1678 and 2262: %s", t.UTC().Year(), timestampForms)
	}
	return nil
}

// LooksLikeSeconds reports whether a count of milliseconds has ten digits. That is early in 1970,
// and far more likely a count of seconds since 2001.
func LooksLikeSeconds(millis int64) bool { return millis >= 1e9 && millis < 1e10 }

// ParseTimestamp reads milliseconds since 1970, or a date and time with a zone. Without a zone the
// time would be a guess.
func ParseTimestamp(text string) (time.Time, error) {
	text = strings.TrimSpace(text)
	if millis, err := strconv.ParseFloat(text, 64); err == nil {
		switch {
		case math.Abs(millis) >= 1<<53:
			return time.Time{}, fmt.Errorf("the timestamp %.40s is too large: %s", text, timestampForms)
		case LooksLikeSeconds(int64(millis)):
			return time.Time{}, fmt.Errorf("the timestamp %.40s looks like seconds: %s", text, timestampForms)
		case isCompactDate("20060102", text):
			return time.Time{}, fmt.Errorf("the timestamp %.40s looks like a date: %s", text, timestampForms)
		case millis == math.Trunc(millis):
			t := time.UnixMilli(int64(millis))
			return t, CheckTimestamp(t)
		}
	}
	if t, ok := ParseZoned(text); ok {
		if t.IsZero() { // how Go programs write a time that is not set
			return t, nil
		}
		return t, CheckTimestamp(t)
	}
	if _, ok := parseLayouts(zonelessLayouts, text); ok {
		return time.Time{}, fmt.Errorf("the timestamp %.40q has no time zone: %s", text, timestampForms)
	}
	if _, ok := parseLayouts(zonelessLayouts, withoutZoneName(text)); ok {
		return time.Time{}, fmt.Errorf("the timestamp %.60q has the name of a zone, but no offset such as +01:00: %s", text, timestampForms)
	}
	return time.Time{}, fmt.Errorf("the timestamp %.40q is not a time: %s", text, timestampForms)
}

// TimestampInJSON returns a record's timestamp as a time in UTC, or nil if it has none. RFC 3339 has
// years of four digits only, so beyond them it returns the stored number.
func TimestampInJSON(t time.Time) any {
	switch utc := t.UTC().Truncate(time.Millisecond); {
	case t.IsZero() || t.UnixMilli() == -1:
		return nil
	case utc.Year() > 1 && utc.Year() <= 9999:
		return utc
	}
	return t.UnixMilli()
}

// ParseTime reads a date, a time, a time span before now, or, if numbers are allowed, a Unix time.
func ParseTime(text string, now time.Time, numbers bool) (time.Time, bool) {
	text = strings.TrimSpace(text)
	if t, ok := ParseZoned(text); ok {
		return t, true
	}
	if t, ok := parseLayouts(zonelessLayouts, text); ok {
		return t, true
	}
	if age, ok := ParseAge(text); ok {
		return now.Add(-age), true
	}
	if numbers {
		return parseUnixTime(text, now)
	}
	return time.Time{}, false
}

// parseUnixTime reads 0, seconds with 9 or 10 digits, or milliseconds with 13. Any other number would be
// before 1973 or after 2286, and is more likely a date, an hour or another unit.
func parseUnixTime(text string, now time.Time) (time.Time, bool) {
	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return time.Time{}, false
	}

	switch {
	case text == "0":
		return time.Unix(0, 0), true
	case n >= 1e12 && n < 1e13:
		return time.UnixMilli(int64(n)), true
	case n < 1e8 || n >= 1e10:
		return time.Time{}, false
	}

	// A date with its hour, such as 2027010810, has ten digits too, and as seconds it is years ahead.
	t := time.Unix(int64(n), 0)
	isYearsAhead := t.After(now.AddDate(1, 0, 0))
	if isYearsAhead && isCompactDate("2006010215", text) {
		return time.Time{}, false
	}
	return t, true
}

// isCompactDate reports whether digits are a date of this century in a layout without separators.
func isCompactDate(layout, digits string) bool {
	_, err := time.Parse(layout, digits)
	return err == nil && strings.HasPrefix(digits, "20")
}

// ParseAge reads a time span before now. The minus may be left out, so 1h and -1h are both an hour ago.
func ParseAge(text string) (time.Duration, bool) {
	span, hasMinus := strings.CutPrefix(strings.TrimSpace(text), "-")

	// A plus says "from now", and a bare 0 is a number.
	if !hasMinus && (strings.HasPrefix(span, "+") || span == "0") {
		return 0, false
	}

	age, err := ParseDuration(span)
	return age, err == nil && age >= 0
}
