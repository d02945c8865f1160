package rules

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/protocol"
)

// measure is what a key counts.
type measure struct {
	name   string // in the plural
	millis int64  // in one of them; 0 for bytes
	rate   bool   // bytes a second
	// retention is a size that people confuse with a time. Taking its 30m for 30MB would delete records.
	retention bool
}

// measureOf goes by Kafka's conventions for names, so it also knows the keys of other versions.
func measureOf(key string) (measure, bool) {
	words := strings.Split(key, ".")
	switch words[len(words)-1] {
	case "ms":
		return measure{name: "milliseconds", millis: 1}, true
	case "seconds", "secs":
		return measure{name: "seconds", millis: 1000}, true
	case "minutes":
		return measure{name: "minutes", millis: 60_000}, true
	case "hours":
		return measure{name: "hours", millis: 3_600_000}, true
	}
	endsIn := func(ends ...string) bool {
		return slices.ContainsFunc(ends, func(end string) bool { return strings.HasSuffix(key, end) })
	}
	if endsIn(".bytes.per.second", ".throttled.rate", ".scrub.rate", ".seeding.rate", "_byte_rate") {
		return measure{name: "bytes a second", rate: true}, true
	}
	return measure{name: "bytes", retention: slices.Contains(words, "retention")}, slices.Contains(words, "bytes") || endsIn(".buffer.size", ".disk.reserve")
}

var (
	// withUnit is what may be meant as a number with a unit.
	withUnit = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[-+]?[\d.,]+ *\pL[\pL\d., /]*$`) })
	// javaDouble has letters and is a plain number all the same, for a key of that type.
	javaDouble = regexp.MustCompile(`^[-+]?[\d.]+(?:[eE][-+]?\d+)?[dDfF]?$`)
)

// HasUnit reports whether a value may be meant as a number with a unit.
func HasUnit(value string) bool { return withUnit().MatchString(strings.TrimSpace(value)) }

// PlainSetting turns a value with a unit, such as 7d or 512MiB, into the number that the key takes.
// A fraction of a byte is dropped. Any other value stays as it is, for the broker to judge.
func PlainSetting(key, value string) (string, error) {
	text := strings.TrimSpace(value)
	if !HasUnit(text) || strings.HasSuffix(key, ".per.second") && javaDouble.MatchString(text) {
		return value, nil
	}
	m, ok := measureOf(key)
	if !ok {
		return value, nil
	}
	n, why := m.read(text)
	if why != "" {
		return "", fmt.Errorf("%s=%.80s: %s", key, text, why)
	}
	return strconv.FormatInt(n, 10), nil
}

// want says which values the measure takes.
func (m measure) want() string {
	if m.millis > 0 {
		return "want a time in ms, s, m, h, d or w, such as 36h, or a number of " + m.name
	}
	return "want a size in B, kB, MB, GB, TB (powers of 1000) or KiB, MiB, GiB, TiB (powers of 1024), or a number of " + m.name
}

// read gives the number that text stands for, or why there is none.
func (m measure) read(text string) (n int64, why string) {
	want := m.want()
	if m.rate {
		text = strings.TrimSuffix(text, "/s")
	}
	amount, nanos := readSize(text), readTime(text)
	switch {
	case m.millis > 0 && nanos != nil:
		amount = nanos.Quo(nanos, big.NewRat(m.millis*int64(time.Millisecond), 1))
	case m.millis > 0 && amount != nil && strings.ContainsAny(text, "Bb"): // 1M may be meant as a month
		return 0, "that is a size; " + want
	case m.millis == 0 && nanos != nil && (amount == nil || m.retention):
		return 0, "that is a time; " + want
	case m.millis > 0 || amount == nil:
		return 0, want
	}
	n, fits := whole(amount)
	switch {
	case !fits:
		return 0, "that is too large"
	case !amount.IsInt() && (m.millis > 0 || n == 0):
		return 0, "that is not a whole number of " + m.name
	}
	return n, ""
}

// ParseQuota reads the limit of a quota: a number above 0, with or without the key's unit.
func ParseQuota(key, value string) (float64, error) {
	text, err := PlainSetting(key, value)
	if err != nil {
		return 0, err
	}
	if key == protocol.RequestPercentageKey {
		text = strings.TrimSuffix(text, "%")
	}
	limit, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	if err != nil || !(limit > 0) || math.IsInf(limit, 0) {
		return 0, fmt.Errorf("%s=%.80s: %w", key, value, ErrNotPositive)
	}
	return limit, nil
}

// ErrNotPositive is the error of a quota that is no number, or is 0 or less.
var ErrNotPositive = errors.New("want a number above 0")

// HumanSetting is a plain value as people would say it, such as 7d or 1GiB, with ~ before it if it
// is rounded. It is empty where there is nothing to add.
func HumanSetting(key, value string) string {
	m, ok := measureOf(key)
	n, err := strconv.ParseInt(value, 10, 64)
	if f, notFloat := strconv.ParseFloat(value, 64); err != nil && notFloat == nil && f >= 1 && f < math.MaxInt64 {
		n, err = int64(f), nil // brokers print a key of type double as Java does: 1.34217728E8
	}
	switch {
	case !ok || err != nil:
		return ""
	case n == math.MaxInt64, n == -1 && strings.Contains(key, "retention."):
		return "no limit"
	case n <= 0 || m.millis > 0 && n > math.MaxInt64/m.millis:
		return ""
	case m.millis > 0:
		return humanTime(n * m.millis)
	case m.rate:
		return HumanSize(n) + "/s"
	}
	return HumanSize(n)
}

// UnitsOf returns the units that a form offers for a topic's key, the smallest first.
func UnitsOf(key string) []string {
	switch m, ok := measureOf(key); {
	case !ok:
		return nil
	case m.millis > 0:
		return []string{"ms", "s", "min", "h", "d"}
	}
	return []string{"B", "KiB", "MiB", "GiB"}
}

// InUnit returns a plain value in the largest of UnitsOf that keeps it whole.
func InUnit(key, value string) (number, unit string) {
	m, _ := measureOf(key)
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && n > 0 {
		for _, name := range slices.Backward(UnitsOf(key)) {
			if one, why := m.read("1" + name); why == "" && n%one == 0 {
				return fmt.Sprint(n / one), name
			}
		}
	}
	return value, ""
}

// FromSynonym returns the value of a synonym, such as log.retention.hours, in the unit of key.
func FromSynonym(key, synonym, value string) string {
	to, _ := measureOf(key)
	from, _ := measureOf(synonym)
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && n > 0 && to.millis > 0 && from.millis > 0 {
		return strconv.FormatInt(n*(from.millis/to.millis), 10)
	}
	return value
}

// RemovesRecords reports whether records go that would have stayed, when a key of a topic or a
// broker changes from one plain value to another. Front ends ask before such a change.
func RemovesRecords(key, before, after string) bool {
	switch strings.TrimPrefix(strings.TrimPrefix(key, "log."), "cleaner.") {
	case protocol.RetentionMsKey, protocol.RetentionBytesKey, protocol.MinCompactionLagKey, protocol.DeleteRetentionKey:
		old, _ := strconv.ParseInt(before, 10, 64)
		next, _ := strconv.ParseInt(after, 10, 64)
		return next >= 0 && (old < 0 || next < old)
	case protocol.TieredKey:
		return strings.EqualFold(before, "true") && !strings.EqualFold(after, "true")
	case protocol.CleanupPolicyKey:
		added := func(policy string) bool { return strings.Contains(after, policy) && !strings.Contains(before, policy) }
		return added("delete") || added("compact")
	}
	return false
}
