package jsonschema

import (
	"cmp"
	"math"
	"math/big"
	"strconv"
	"unicode/utf8"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// listedRule is "enum" and "const". It holds the content of each string, and the valueKey of other values.
type listedRule struct{ values map[string]bool }

// listedRules returns the rule of "enum" and "const" for each class.
func listedRules(s *js.Schema) (rules plan) {
	allowed := allowedValues(s)
	for c := range classCount {
		rules[c] = never
		if allowed == nil {
			rules[c] = always
		}
	}

	for key := range allowed {
		c := classOfKey(key)
		if rules[c] == never {
			rules[c] = &listedRule{values: map[string]bool{}}
		}
		rules[c].(*listedRule).values[string(rawjson.Text([]byte(key)))] = true
	}
	return rules
}

func (r *listedRule) holds(s *scanner, value rawjson.Token) bool {
	switch s.Kind(value) {
	case rawjson.String, rawjson.EscapedString:
		return r.values[string(s.text(value))]
	case rawjson.Integer, rawjson.Decimal, rawjson.Scientific:
		return r.values[string(s.numberKey(value))]
	case rawjson.Array, rawjson.Object:
		return r.hasContainer(s, s.Bytes(value))
	}
	return r.values[string(s.Bytes(value))]
}

// hasContainer reports whether an array or object is listed. Few schemas list any, so it may be parsed.
func (r *listedRule) hasContainer(s *scanner, text []byte) bool {
	if !s.spend(len(text) / 16) {
		return false
	}
	if r.values[string(text)] {
		return true
	}

	if !s.spend(len(text)) {
		return false
	}
	parsed, err := core.ParseJSON(text, core.MaxDepth, maxRecordVisits)
	if err != nil {
		return s.giveUp()
	}
	return r.values[valueKey(parsed)]
}

type stringRule struct {
	minLength, maxLength *int
	pattern              js.Regexp // may be nil
}

func newStringRule(s *js.Schema) rule {
	if s.MinLength == nil && s.MaxLength == nil && s.Pattern == nil {
		return always
	}
	return &stringRule{s.MinLength, s.MaxLength, s.Pattern}
}

func (r *stringRule) holds(s *scanner, value rawjson.Token) bool {
	text := s.text(value)

	limitsLength := r.minLength != nil || r.maxLength != nil
	if limitsLength && !within(utf8.RuneCount(text), r.minLength, r.maxLength) {
		return false
	}
	return r.pattern == nil || s.finds(r.pattern, text)
}

func within(n int, low, high *int) bool {
	return (low == nil || n >= *low) && (high == nil || n <= *high)
}

type numberRule struct {
	bounds []bound

	factor      *big.Rat // "multipleOf", or nil
	wholeFactor int64    // the same if it is such an integer, or zero
}

// bound is a minimum or a maximum.
type bound struct {
	exact   *big.Rat
	rounded float64
	// isSmallInteger says that no other integer rounds to the same float.
	isSmallInteger bool

	side      int // on which a number must be: 1 for a minimum, -1 for a maximum
	inclusive bool
}

func newNumberRule(s *js.Schema) rule {
	r := &numberRule{factor: s.MultipleOf}
	r.addBound(s.Minimum, 1, true)
	r.addBound(s.Maximum, -1, true)
	r.addBound(s.ExclusiveMinimum, 1, false)
	r.addBound(s.ExclusiveMaximum, -1, false)

	switch {
	case r.factor == nil && r.bounds == nil:
		return always
	case r.factor == nil:
	case r.factor.Sign() == 0:
		return undecidable
	case r.factor.IsInt() && r.factor.Num().IsInt64():
		r.wholeFactor = r.factor.Num().Int64()
	}
	return r
}

func (r *numberRule) addBound(exact *big.Rat, side int, inclusive bool) {
	if exact == nil {
		return
	}

	rounded, _ := exact.Float64()
	isSmallInteger := exact.IsInt() && math.Abs(rounded) < 1<<53
	r.bounds = append(r.bounds, bound{exact, rounded, isSmallInteger, side, inclusive})
}

func (r *numberRule) holds(s *scanner, value rawjson.Token) bool {
	number := s.Bytes(value)
	if !s.spend(len(number) / 32) {
		return false
	}
	rounded := roundedNumber(number, s.Kind(value))

	for i := range r.bounds {
		b := &r.bounds[i]

		// Rounding keeps the order of numbers: if the floats differ, so do the exact values, in the same direction.
		side := cmp.Compare(rounded, b.rounded)
		if side == 0 && (!b.isSmallInteger || s.classOf(value) != classInteger) {
			side = exactNumber(number).Cmp(b.exact)
		}

		isReached := side == 0 && b.inclusive
		if side != b.side && !isReached {
			return false
		}
	}
	return r.factor == nil || r.isMultiple(number, s.Kind(value))
}

func (r *numberRule) isMultiple(number []byte, kind rawjson.Kind) bool {
	if r.wholeFactor != 0 && kind == rawjson.Integer {
		if n, err := strconv.ParseInt(string(number), 10, 64); err == nil {
			return n%r.wholeFactor == 0
		}
	}

	exact := exactNumber(number)
	return exact.Quo(exact, r.factor).IsInt()
}

// roundedNumber returns the nearest float. Beyond their range that is infinite, which orders rightly.
func roundedNumber(number []byte, kind rawjson.Kind) float64 {
	if kind == rawjson.Integer {
		// This takes half the time.
		if n, err := strconv.Atoi(string(number)); err == nil {
			return float64(n)
		}
	}

	rounded, _ := strconv.ParseFloat(string(number), 64)
	return rounded
}

// exactNumber parses a number that is within the limits of core.ScanJSON.
func exactNumber(number []byte) *big.Rat {
	exact, _ := new(big.Rat).SetString(string(number))
	return exact
}
