package recordtext

import (
	"time"

	"github.com/millrace/millrace/internal/rules"
)

// CheckTimestamp rejects a time that franz-go would send as another one, because it counts in
// 64-bit nanoseconds.
func CheckTimestamp(t time.Time) error { return rules.CheckTimestamp(t) }

// ParseTime reads a date, a time, a time span before now, or, if numbers are
// allowed, a Unix time in seconds or, with 13 digits, milliseconds.
func ParseTime(text string, now time.Time, numbers bool) (time.Time, bool) {
	return rules.ParseTime(text, now, numbers)
}
