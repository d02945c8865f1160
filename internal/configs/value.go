package configs

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/millrace/millrace/internal/protocol"
)

// Values are stored as they were typed, without the white space around them. Like Kafka, the
// broker describes the parsed value: 007 as 7, True as true, 0.50 as 0.5.

// trimValue removes the white space and control characters around a value, which Kafka ignores.
func trimValue(value string) string {
	return strings.TrimFunc(value, func(r rune) bool { return r <= ' ' || unicode.IsSpace(r) })
}

// stored returns a valid value in the form that the metadata stores, and in which it reads back.
func (k *configKey) stored(value string) string {
	switch {
	case k.name == "log.retention.ms" && k.uncapped(value) < -1:
		return "-1"
	case strings.HasSuffix(k.name, protocol.CleanupPolicyKey) && strings.ContainsFunc(value, unicode.IsControl):
		return k.canonical(value)
	}
	return value
}

// canonical spells a value as Kafka describes it. It returns one that does not parse as it is.
func (k *configKey) canonical(value string) string {
	switch k.kind {
	case typeBoolean:
		return strings.ToLower(value)
	case typeInt, typeLong, typeShort:
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			return strconv.FormatInt(n, 10)
		}
	case typeDouble:
		if f, ok := parseDouble(value); ok {
			return formatDouble(f)
		}
	case typeList:
		var items []string
		for item := range strings.SplitSeq(value, ",") {
			if item = trimValue(item); k.repeats || item != "" && !slices.Contains(items, item) {
				items = append(items, item)
			}
		}
		return strings.Join(items, ",")
	}
	return value
}

// parseDouble reads a number as Java does, which allows the suffixes d and f.
func parseDouble(text string) (float64, bool) {
	if n := len(text); n > 1 && strings.Contains("dDfF", text[n-1:]) && strings.Contains("0123456789.", text[n-2:n-1]) {
		text = text[:n-1]
	}
	f, err := strconv.ParseFloat(text, 64)
	return f, err == nil || errors.Is(err, strconv.ErrRange)
}

// formatDouble writes a number as Java does: always with a fraction, and with an exponent below
// 0.001 and from 10,000,000.
func formatDouble(f float64) string {
	withFraction := func(digits string) string {
		if !strings.Contains(digits, ".") {
			digits += ".0"
		}
		return digits
	}
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	case size == 0 || size >= 1e-3 && size < 1e7:
		return withFraction(strconv.FormatFloat(f, 'f', -1, 64))
	}
	digits, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'E', -1, 64), "E")
	n, _ := strconv.Atoi(exponent) // FormatFloat wrote it
	return withFraction(digits) + "E" + strconv.Itoa(n)
}

// number returns the effective value of a valid number, after the caps, or 0 for an empty string.
func (k *configKey) number(value string) int64 {
	if value == "" {
		return 0
	}
	n := k.uncapped(value)
	if k.least != nil {
		n = max(n, *k.least)
	}
	if k.most != nil {
		n = min(n, *k.most)
	}
	return n
}

// uncapped parses a numeric value that was checked. A double loses its fraction.
func (k *configKey) uncapped(value string) int64 {
	if k.kind != typeDouble {
		n, _ := strconv.ParseInt(value, 10, 64)
		return n
	}
	f, _ := parseDouble(value)
	if math.IsNaN(f) || f >= math.MaxInt64 {
		return math.MaxInt64
	}
	return int64(max(f, math.MinInt64))
}

// capped returns the effective value of a number, and whether a cap changed it.
func (k *configKey) capped(value string) (inForce int64, differs bool) {
	inForce = k.number(value)
	return inForce, inForce != k.uncapped(value)
}

// SplitList splits a list value; empty text is the empty list.
func SplitList(value string) []string {
	var items []string
	for item := range strings.SplitSeq(value, ",") {
		if item = trimValue(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
