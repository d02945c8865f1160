package rules

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/protocol"
)

// KeepNothing is how people write a retention of 0, since many take that number for no limit.
const KeepNothing = "keep-nothing"

// leastWithoutUnit is the lowest retention in milliseconds or bytes that people may write as a plain
// number. A lower one is more likely to mean days or gigabytes.
const leastWithoutUnit = 1000

// TypedSetting is [PlainSetting] for a value that a person has written in a command, a file or a form.
// It also rejects a retention that would delete all records at once, and is probably meant otherwise.
func TypedSetting(key, value string) (string, error) {
	text := strings.TrimSpace(value)
	if plain := noLimitOf(key); plain != "" && meansNoLimit(text) {
		return plain, nil
	}
	if !takesForever(key) || text == "" {
		return PlainSetting(key, value)
	}

	if text == KeepNothing && isRetentionLimit(key) {
		return "0", nil
	}

	n, err := readRetention(key, text)
	if err != nil {
		return "", err
	}
	plain := strconv.FormatInt(n, 10)
	if !isRetentionLimit(key) {
		return plain, nil
	}

	if n == 0 {
		return "", fmt.Errorf("%s=%.80s would delete all records at once; write -1 for no limit, or %s if you mean it", key, text, KeepNothing)
	}
	if likely, literal := unitsToChoose(key); literal != "" && n > 0 && n < leastWithoutUnit && !HasUnit(text) {
		return "", fmt.Errorf("%s=%.80s would delete all records at once; give it a unit, such as %d%s, or %[3]d%[5]s if you mean it",
			key, text, n, likely, literal)
	}
	return plain, nil
}

// readRetention reads a number with or without a unit. Its error names all that the key takes.
func readRetention(key, text string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err == nil {
		return n, nil
	}

	m, _ := measureOf(key)
	why := m.want()
	if HasUnit(text) {
		n, why = m.read(text)
	}
	if why != "" {
		return 0, fmt.Errorf("%s=%.80s: %s; for no limit, write forever", key, text, why)
	}
	return n, nil
}

// takesForever reports whether a key is a retention, local or not, for which -1 means no limit.
func takesForever(key string) bool { return isRetentionLimit(strings.Replace(key, "local.", "", 1)) }

// meansNoLimit reports whether a text is one of the words for no limit.
func meansNoLimit(text string) bool {
	return slices.Contains([]string{"forever", "no limit", "unlimited"}, strings.ToLower(text))
}

// noLimitOf returns the plain value with which a key sets no limit, or "" if it has none.
func noLimitOf(key string) string {
	switch {
	case takesForever(key):
		return "-1"
	case strings.HasSuffix(key, ".ms"):
		return strconv.FormatInt(math.MaxInt64, 10)
	}
	return ""
}

// SettingInForm returns a plain value as the text and the unit of a form, which [TypedSetting] reads back.
// The unit is one of [UnitsOf], or empty.
func SettingInForm(key, plain string) (text, unit string) {
	switch {
	case plain == "0" && isRetentionLimit(key):
		return KeepNothing, ""
	case plain == "" || plain != noLimitOf(key):
		return InUnit(key, plain)
	case strings.HasSuffix(key, protocol.RetentionMsKey):
		return "forever", ""
	}
	return "no limit", ""
}

// SettingToType returns a text that [TypedSetting] reads as a plain value, with a unit if that is exact.
func SettingToType(key, plain string) string {
	n, err := strconv.ParseInt(plain, 10, 64)
	if err == nil && n == 0 && isRetentionLimit(key) {
		return KeepNothing
	}

	human := HumanSetting(key, plain)
	if back, _ := PlainSetting(key, human); human != "" && back == plain {
		return human
	}
	return plain
}

// isRetentionLimit reports whether a key of a topic or a broker deletes records by their age or size.
func isRetentionLimit(key string) bool {
	switch key {
	case protocol.RetentionMsKey, protocol.RetentionBytesKey:
		return true
	case "log.retention.ms", "log.retention.minutes", "log.retention.hours", "log.retention.bytes":
		return true
	}
	return false
}

// unitsToChoose returns the unit that a small retention probably means, and the one that its key has.
// Both are empty for minutes and hours, of which a small number is usual.
func unitsToChoose(key string) (likely, literal string) {
	switch {
	case strings.HasSuffix(key, ".ms"):
		return "d", "ms"
	case strings.HasSuffix(key, ".bytes"):
		return "GB", "B"
	}
	return "", ""
}
