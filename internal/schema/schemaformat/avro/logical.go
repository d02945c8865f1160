package avro

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

const (
	day            = 24 * time.Hour
	clockLayout    = "15:04:05.999999999"
	localLayout    = time.DateOnly + "T" + clockLayout
	durationLayout = "P%dM%dDT%d.%03dS"

	// maxCheckedPrecision is the highest that PostgreSQL lets a column declare.
	maxCheckedPrecision = 1000

	// decimalBytesPrefix marks the bytes of a decimal that cannot be shown as a number.
	decimalBytesPrefix = "@hex:"
)

// beyondJSON returns the lowest number with more digits than core.ParseJSON takes.
var beyondJSON = sync.OnceValue(func() *big.Int { return pow10(core.MaxDigits) })

// timeType is a logical type that counts units since 1970 or since midnight.
type timeType struct {
	name   string
	kind   kind
	unit   time.Duration
	layout string
}

var timeTypes = []timeType{
	{"date", kindInt, day, time.DateOnly},
	{"time-millis", kindInt, time.Millisecond, clockLayout},
	{"time-micros", kindLong, time.Microsecond, clockLayout},
	{"timestamp-millis", kindLong, time.Millisecond, time.RFC3339Nano},
	{"timestamp-micros", kindLong, time.Microsecond, time.RFC3339Nano},
	{"timestamp-nanos", kindLong, time.Nanosecond, time.RFC3339Nano},
	{"local-timestamp-millis", kindLong, time.Millisecond, localLayout},
	{"local-timestamp-micros", kindLong, time.Microsecond, localLayout},
	{"local-timestamp-nanos", kindLong, time.Nanosecond, localLayout},
}

// setLogical ignores a logical type that is unknown or invalid, as the specification demands.
func (p *parser) setLogical(n *node, object map[string]any) {
	name, _ := object["logicalType"].(string)
	valid := false
	switch name {
	case "":
		return
	case "big-decimal":
		n.bigDecimal = n.kind == kindBytes
	case "decimal":
		valid = n.setDecimal(object)
	case "uuid":
		valid = n.kind == kindString || n.size == 16
	case "duration":
		valid = n.size == 12
	default:
		n.time = findTimeType(name, n.kind)
		valid = n.time != nil
	}

	if !valid && !n.bigDecimal {
		p.note("the logical type %.80q is unknown or invalid for %v, so only that type is checked", name, n)
		return
	}
	p.hasLogical = true
	if valid {
		n.logical = name
	}
	if name == "decimal" && n.largest == nil {
		p.note("the precision of a decimal is not checked if it is above 1,000")
	}
}

// setDecimal reads a decimal's precision and scale, and reports whether they suit the type.
func (n *node) setDecimal(object map[string]any) bool {
	n.precision = naturalNumber(object["precision"])
	if scale, ok := object["scale"]; ok {
		n.scale = naturalNumber(scale)
	}

	fits := n.size <= core.MaxDigits && float64(n.precision) <= float64(8*n.size-1)*math.Log10(2)
	if n.kind != kindBytes && !fits {
		return false
	}
	if n.precision <= 0 || n.scale < 0 || n.scale > min(n.precision, core.MaxDigits-1) {
		return false
	}

	if n.precision <= maxCheckedPrecision {
		largest := new(big.Int).Sub(pow10(n.precision), big.NewInt(1))
		n.largest = twosComplement(largest, 0)
		n.smallest = twosComplement(largest.Neg(largest), 0)
	}
	return true
}

func findTimeType(name string, k kind) *timeType {
	for i, t := range timeTypes {
		if t.name == name && t.kind == k {
			return &timeTypes[i]
		}
	}
	return nil
}

func (t *timeType) instant(v int64) time.Time {
	if t.unit == day {
		return time.Unix(v*int64(day/time.Second), 0).UTC()
	}
	perSecond := int64(time.Second / t.unit)
	return time.Unix(v/perSecond, v%perSecond*int64(t.unit)).UTC()
}

// format reports false for a value that the layout cannot express.
func (t *timeType) format(v int64) (string, bool) {
	at := t.instant(v)
	if t.layout == clockLayout {
		return at.Format(t.layout), 0 <= v && v < int64(day/t.unit)
	}
	return at.Format(t.layout), 0 <= at.Year() && at.Year() <= 9999
}

func (t *timeType) example() string { return t.instant(1).Format(t.layout) }

// parse returns the number for a time that the type holds exactly.
func (t *timeType) parse(text string) (int64, error) {
	at, ok := t.read(text)
	if !ok {
		return 0, t.formError()
	}

	v := at.Unix() / int64(day/time.Second)
	if t.unit != day {
		v = at.Unix()*int64(time.Second/t.unit) + int64(at.Nanosecond())/int64(t.unit)
	}

	switch {
	case t.instant(v).Equal(at):
		return v, nil
	case time.Duration(at.Nanosecond())%t.unit != 0:
		return 0, fmt.Errorf("expected a %s such as %q with no finer fraction", t.name, t.example())
	}
	// A count of nanoseconds has overflowed.
	return 0, fmt.Errorf("expected a %s in the years 1678 to 2262, such as %q", t.name, t.example())
}

// read takes the usual spellings of a time. A type without a zone counts as UTC.
func (t *timeType) read(text string) (time.Time, bool) {
	if at, err := time.Parse(t.layout, text); err == nil {
		if t.layout == clockLayout {
			at = at.AddDate(1970, 0, 0)
		}
		return at, true
	}

	switch {
	case t.layout == time.RFC3339Nano:
		return rules.ParseZoned(text)
	case t.layout == localLayout:
		return rules.ParseZoned(text + "Z")
	case t.layout == clockLayout && strings.Contains(text, ":"): // a bare number is no hour
		return rules.ParseZoned("1970-01-01T" + text + "Z")
	}
	return time.Time{}, false
}

// formError says how a value of the type is written.
func (t *timeType) formError() error {
	zone := "without a time zone"
	if t.layout == time.RFC3339Nano {
		zone = "with a time zone"
	}
	return fmt.Errorf("expected a number, or a valid %s %s, such as %q", t.name, zone, t.example())
}

// appendLogical appends the JSON for a logical type over bytes or fixed.
func (n *node) appendLogical(dst, b []byte) []byte {
	switch n.logical {
	case "uuid":
		return fmt.Appendf(dst, `"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	case "duration":
		read := binary.LittleEndian.Uint32
		months, days, millis := read(b), read(b[4:]), read(b[8:])
		return fmt.Appendf(dst, `"`+durationLayout+`"`, months, days, millis/1000, millis%1000)
	}
	return n.appendDecimal(dst, b)
}

// appendDecimal appends a decimal as a number, even if it has more digits than its precision.
func (n *node) appendDecimal(dst, b []byte) []byte {
	unscaled := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		unscaled.Sub(unscaled, modulus(len(b)))
	}

	if len(b) == 0 || unscaled.CmpAbs(beyondJSON()) >= 0 {
		// It is no number, or one that is too long for a JSON parser.
		return core.AppendString(dst, decimalBytesPrefix+hex.EncodeToString(b))
	}
	return append(dst, new(big.Rat).SetFrac(unscaled, pow10(n.scale)).FloatString(n.scale)...)
}

// parseLogical is the inverse of appendLogical.
func (n *node) parseLogical(value any) ([]byte, error) {
	text, isText := value.(string)
	switch n.logical {
	case "uuid":
		data, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		if err != nil || len(data) != n.size {
			return nil, errUUID
		}
		return data, nil
	case "duration":
		return parseDuration(text)
	}

	if digits, ok := strings.CutPrefix(text, decimalBytesPrefix); ok {
		return hex.DecodeString(digits)
	}
	if isText {
		value, _ = core.ParseJSON([]byte(text), 0, 0) // parseDecimal rejects the nil of an error.
	}
	number, isNumber := value.(json.Number)
	if isText && !isNumber {
		return nil, errors.New("expected a decimal as a number, such as 0.5; its bytes are read only " +
			"in Avro's own JSON (--avro-json, or avro_json=true)")
	}
	return n.parseDecimal(number)
}

func parseDuration(text string) ([]byte, error) {
	var months, days, seconds, millis uint32
	_, err := fmt.Sscanf(text, durationLayout, &months, &days, &seconds, &millis)
	millis += 1000 * seconds
	if err != nil || text != fmt.Sprintf(durationLayout, months, days, millis/1000, millis%1000) {
		return nil, errors.New(`expected months, days and seconds in the form "P1M2DT3.000S"`)
	}
	return binary.Append(nil, binary.LittleEndian, []uint32{months, days, millis})
}

func (n *node) parseDecimal(number json.Number) ([]byte, error) {
	v, ok := new(big.Rat).SetString(string(number))
	if !ok || !v.Mul(v, new(big.Rat).SetInt(pow10(n.scale))).IsInt() || !n.holds(v.Num()) {
		return nil, n.decimalError()
	}
	return twosComplement(v.Num(), n.size), nil
}

func (n *node) decimalError() error {
	return fmt.Errorf("expected a decimal with at most %d digits before the point and %d after it",
		n.precision-n.scale, n.scale)
}

// twosComplement returns v in as few bytes as hold it, but in at least minSize.
func twosComplement(v *big.Int, minSize int) []byte {
	bits := v.BitLen()
	if v.Sign() < 0 {
		bits = new(big.Int).Not(v).BitLen()
	}

	size := max(minSize, bits/8+1)
	return new(big.Int).Mod(v, modulus(size)).FillBytes(make([]byte, size))
}

func (n *node) holds(unscaled *big.Int) bool {
	return unscaled.CmpAbs(pow10(min(n.precision, core.MaxDigits))) < 0
}

func pow10(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// modulus returns the modulus of two's complement numbers of size bytes.
func modulus(size int) *big.Int { return new(big.Int).Lsh(big.NewInt(1), uint(8*size)) }
