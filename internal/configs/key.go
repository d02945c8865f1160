package configs

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

// configKey defines one key of a topic or a broker.
type configKey struct {
	name  string
	kind  kmsg.ConfigType
	value string // the default, in Kafka's text form
	doc   string
	// oneOf lists the values of a string, or of the items of a list.
	oneOf []string
	// low and high bound the numbers that are accepted; a high of 0 is the type's own bound.
	low, high int64
	// notZero takes 0 out of those bounds.
	notZero bool
	// least and most cap the effective value. Values beyond them are accepted, because Kafka
	// accepts them, and read back as they were set.
	least, most *int64
	// validate checks a value that has a syntax of its own.
	validate func(value string) error
	// unsupported is the reason why only the default, or an empty value, is accepted.
	unsupported string
	// nullable marks a string or list whose default is null, and not empty.
	nullable bool
	// repeats marks a list that keeps repeated and empty items.
	repeats bool
	// hidden marks a key that is described only when it is set, as Kafka's internal keys are.
	hidden bool
	// broker names the broker keys that set the default of a topic key, strongest
	// first.
	broker []synonym
	// fixed marks a key that stands for a field of Startup.
	fixed bool
	// shared marks a broker key that is kept in the cluster's metadata: every broker
	// knows its value for each broker, and any can alter it.
	shared bool
	// dynamic marks a broker key that is read from Live.Broker at each use.
	dynamic bool
	// perListener marks a broker key that can also be given as listener.name.NAME.KEY at startup.
	// See Listener.Setting.
	perListener bool
	// perMechanism marks one of those that can be given as listener.name.NAME.MECHANISM.KEY too.
	perMechanism bool
	// level is the cluster level that is needed to store the key in the metadata; 0 for none. A
	// static value needs no level.
	level metadata.Level
}

// The types of keys.
const (
	typeBoolean  = kmsg.ConfigTypeBoolean
	typeString   = kmsg.ConfigTypeString
	typeShort    = kmsg.ConfigTypeShort
	typeInt      = kmsg.ConfigTypeInt
	typeLong     = kmsg.ConfigTypeLong
	typeDouble   = kmsg.ConfigTypeDouble
	typeList     = kmsg.ConfigTypeList
	typeClass    = kmsg.ConfigTypeClass
	typePassword = kmsg.ConfigTypePassword
)

// anyNumber as a key's low accepts every negative number of its type.
const anyNumber = math.MinInt64

// capAt returns a value for a key's least or most.
func capAt(n int64) *int64 { return &n }

// alterable reports whether a broker key can be altered while brokers run. The defaults of topics
// all can; as in Kafka, under their strongest name only.
func (k *configKey) alterable() bool {
	_, place := defaultOf(k.name)
	return k.dynamic || k.shared || place == 0
}

// noDefault reports whether the key is described as null while it is not set.
func (k *configKey) noDefault() bool {
	return k.value == "" && (k.nullable || k.kind != typeString && k.kind != typeList)
}

// ignored reports whether the key is accepted but has no effect.
func (k *configKey) ignored() bool { return strings.HasPrefix(k.doc, noEffect) }

// whyIgnored returns the documented reason why the key has no effect, or "" if it has one.
func (k *configKey) whyIgnored() string {
	if !k.ignored() {
		return ""
	}
	return strings.TrimSuffix(strings.TrimPrefix(k.doc, noEffect), ".")
}

// documentation returns the text for DescribeConfigs: the key's meaning and its caps.
func (k *configKey) documentation() string {
	doc := k.doc
	if k.least != nil {
		doc += fmt.Sprintf(" A value below %d counts as %[1]d.", *k.least)
	}
	if k.most != nil {
		doc += fmt.Sprintf(" A value above %d counts as %[1]d.", *k.most)
	}
	return doc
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

// check validates a value. Its errors are meant for the user.
func (k *configKey) check(value string) error {
	if len(value) > math.MaxInt16 { // older versions of DescribeConfigs could not carry it
		return fmt.Errorf("%s has a value of %d bytes: want at most %d", k.name, len(value), math.MaxInt16)
	}
	if k.unsupported != "" {
		return k.checkUnsupported(value)
	}
	if k.validate != nil {
		return k.validate(value)
	}
	switch k.kind {
	case typeBoolean:
		if lower := strings.ToLower(value); lower != "true" && lower != "false" {
			return fmt.Errorf("%s=%.80q: want true or false", k.name, value)
		}
	case typeInt, typeLong, typeShort:
		return k.checkNumber(value)
	case typeDouble:
		f, ok := parseDouble(value)
		if !ok {
			return fmt.Errorf("%s=%.80q: want a number", k.name, value)
		}
		if k.high > 0 && (f < float64(k.low) || f > float64(k.high)) {
			return fmt.Errorf("%s=%.80q: want a number from %d to %d", k.name, value, k.low, k.high)
		}
	case typeList:
		for _, item := range SplitList(value) {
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

// checkUnsupported accepts only the values that ask for nothing. Its errors leave the value out,
// which may be a secret.
func (k *configKey) checkUnsupported(value string) error {
	if k.kind != typePassword && (strings.EqualFold(k.canonical(value), k.value) || value == "" && k.kind != typeBoolean) {
		return nil
	}
	if k.value == "" {
		return fmt.Errorf("%s cannot be set: %s; leave it out", k.name, k.unsupported)
	}
	return fmt.Errorf("%s can only be %s: %s; leave it out", k.name, k.value, k.unsupported)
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

// bounds returns the lowest and the highest integer that the key accepts.
func (k *configKey) bounds() (low, high int64) {
	high = math.MaxInt64
	switch k.kind {
	case typeShort:
		high = math.MaxInt16
	case typeInt:
		high = math.MaxInt32
	}
	return max(k.low, -high-1), cmp.Or(k.high, high)
}

// sortedTable joins keys into a table, which findKey needs sorted by name.
func sortedTable(parts ...[]configKey) []configKey {
	keys := slices.Concat(parts...)
	slices.SortFunc(keys, func(a, b configKey) int { return strings.Compare(a.name, b.name) })
	return keys
}

// findKey returns the key of that name.
func findKey(keys []configKey, name string) (*configKey, bool) {
	i, found := sort.Find(len(keys), func(i int) int { return strings.Compare(name, keys[i].name) })
	if !found {
		return nil, false
	}
	return &keys[i], true
}

// unknownKey returns the error for an unknown name, which suggests the nearest key.
func unknownKey(keys []configKey, what, name string) error {
	if strings.HasPrefix(name, listenerPrefix) && what == "broker" {
		return unknownListenerKey(name)
	}
	text := fmt.Sprintf("unknown %s configuration %.80q", what, name)
	if what == "topic" { // Kafka's words, which scripts look for
		quoted := fmt.Sprintf("%.80q", name)
		text = "Unknown topic config name: " + quoted[1:len(quoted)-1]
	}
	if best := nearestKey(keys, name, 1+min(len(name), longestKey)/3); best != "" {
		text += fmt.Sprintf("; did you mean %q?", best)
	}
	return errors.New(text)
}

// nearestKey returns the key that an unknown name may stand for, within that edit distance, or "".
func nearestKey(keys []configKey, name string, distance int) (best string) {
	// Topics and brokers have other names for the same thing.
	if key, _ := defaultOf(name); key != nil {
		return key.name
	}
	if key, ok := findKey(topicKeys, name); ok && len(key.broker) > 0 {
		return key.broker[0].key
	}
	for i := range keys {
		if gap := len(name) - len(keys[i].name); max(gap, -gap) > distance {
			continue
		}
		if d := editDistance(name, keys[i].name); d <= distance {
			best, distance = keys[i].name, d
		}
	}
	return best
}

// longestKey is a length that no key reaches; longer text is similar to none.
const longestKey = 128

// editDistance returns the Levenshtein distance of two short strings.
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
