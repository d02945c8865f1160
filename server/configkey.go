package server

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// configKey defines one configuration key, of a topic or of a broker. The tables
// of keys (topicKeys, brokerKeys) are what DescribeConfigs shows, what
// CreateTopics and -c check against, and what the reference page is made from.
type configKey struct {
	name  string
	kind  kmsg.ConfigType
	value string // the default, in Kafka's text form
	doc   string
	// oneOf lists the values of a string, or of the items of a list.
	oneOf []string
	// low and high bound a number; both zero: the type's own bounds.
	low, high int64
	// notZero takes 0 out of those bounds.
	notZero bool
	// broker names the broker keys that set the default of a topic key, strongest
	// first.
	broker []synonym
	// fixed marks a key that describes how this broker runs and is set otherwise.
	fixed bool
	// shared marks a broker key that is kept in the cluster's metadata: every broker
	// knows its value for each broker, and any can alter it.
	shared bool
	// dynamic marks a broker key that is read from node.current at each use.
	dynamic bool
}

// alterable reports whether a broker key can be altered while brokers run. The defaults of topics
// all can; as in Kafka, under their strongest name only.
func (k *configKey) alterable() bool {
	_, place := defaultOf(k.name)
	return k.dynamic || k.shared || place == 0
}

// null reports a number that is not set, which clients are told as null.
func (k *configKey) null(value string) bool {
	return value == "" && k.kind != kmsg.ConfigTypeString && k.kind != kmsg.ConfigTypeList
}

// synonym is a broker key that gives a topic key its default.
type synonym struct {
	key   string
	times int64 // multiplies a number, for other units; 0: taken as it is
}

// Numbers that stand for "no limit", as Kafka writes them.
const (
	maxLong = "9223372036854775807"
	maxInt  = "2147483647"
)

// normal is a client's value as it is kept. Kafka ignores spaces around it, and takes Python's "True".
func (k *configKey) normal(value string) string {
	if k.kind == kmsg.ConfigTypeBoolean {
		value = strings.ToLower(value)
	}
	return strings.TrimSpace(value)
}

// check reports what is wrong with a value, in words for the user.
func (k *configKey) check(value string) error {
	if len(value) > math.MaxInt16 { // older versions of DescribeConfigs could not carry it
		return fmt.Errorf("%s has a value of %d bytes: want at most %d", k.name, len(value), math.MaxInt16)
	}
	if k.name == overridesKey {
		_, err := parseOverrides(value)
		return err
	}
	switch k.kind {
	case kmsg.ConfigTypeBoolean:
		if value != "true" && value != "false" {
			return fmt.Errorf("%s=%.80q: want true or false", k.name, value)
		}
	case kmsg.ConfigTypeInt, kmsg.ConfigTypeLong, kmsg.ConfigTypeShort:
		return k.checkNumber(value)
	case kmsg.ConfigTypeDouble:
		f, err := strconv.ParseFloat(value, 64)
		if err != nil || math.IsNaN(f) || f < float64(k.low) || k.high > 0 && f > float64(k.high) {
			return fmt.Errorf("%s=%.80q: want a number from %d to %d", k.name, value, k.low, k.high)
		}
	case kmsg.ConfigTypeList:
		for _, item := range splitList(value) {
			if len(k.oneOf) > 0 && !slices.Contains(k.oneOf, item) {
				return fmt.Errorf("%s=%.80q: want a list of %s", k.name, value, strings.Join(k.oneOf, ", "))
			}
		}
	default:
		if len(k.oneOf) > 0 && !slices.Contains(k.oneOf, value) {
			return fmt.Errorf("%s=%.80q: want one of %s", k.name, value, strings.Join(k.oneOf, ", "))
		}
	}
	return nil
}

func (k *configKey) checkNumber(value string) error {
	low, high := k.bounds()
	n, err := strconv.ParseInt(value, 10, 64)
	if errors.Is(err, strconv.ErrSyntax) {
		return fmt.Errorf("%s=%.80q: want a whole number", k.name, value)
	}
	if n == 0 && k.notZero {
		return fmt.Errorf("%s=0: want a number from %d to %d other than 0", k.name, low, high)
	}
	if err != nil || n < low || n > high {
		return fmt.Errorf("%s=%.80s: want a number from %d to %d", k.name, value, low, high)
	}
	return nil
}

func (k *configKey) bounds() (low, high int64) {
	low, high = k.low, k.high
	if high != 0 {
		return low, high
	}
	switch k.kind {
	case kmsg.ConfigTypeShort:
		return low, math.MaxInt16
	case kmsg.ConfigTypeInt:
		return low, math.MaxInt32
	default:
		return low, math.MaxInt64
	}
}

// splitList splits a list value; empty text is the empty list.
func splitList(value string) []string {
	var items []string
	for item := range strings.SplitSeq(value, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// findKey returns the key of that name.
func findKey(keys []configKey, name string) (*configKey, bool) {
	for i := range keys {
		if keys[i].name == name {
			return &keys[i], true
		}
	}
	return nil, false
}

// unknownKey is the error for a name that is no key, with the nearest one.
func unknownKey(keys []configKey, what, name string) error {
	best, distance := "", 1+min(len(name), longestKey)/3
	for i := range keys {
		if d := editDistance(name, keys[i].name); d <= distance {
			best, distance = keys[i].name, d
		}
	}
	// Topics and brokers have other names for the same thing.
	if key, _ := defaultOf(name); key != nil {
		best = key.name
	} else if key, ok := findKey(topicKeys, name); ok && len(key.broker) > 0 {
		best = key.broker[0].key
	}
	if best == "" {
		return fmt.Errorf("unknown %s configuration %.80q", what, name)
	}
	return fmt.Errorf("unknown %s configuration %q; did you mean %q?", what, name, best)
}

// longestKey is a length that no key reaches; longer text is similar to none.
const longestKey = 128

// editDistance is the Levenshtein distance of two short texts.
func editDistance(a, b string) int {
	if len(a) > longestKey || len(b) > longestKey {
		return longestKey
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
