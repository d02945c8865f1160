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
	"time"

	"github.com/millrace/millrace/internal/schemaformat/core"
)

const (
	day            = 24 * time.Hour
	clockLayout    = "15:04:05.999999999"
	localLayout    = time.DateOnly + "T" + clockLayout
	durationLayout = "P%dM%dDT%d.%03dS"
)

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
func (n *node) setLogical(object map[string]any) {
	name, _ := object["logicalType"].(string)
	valid := false
	switch name {
	case "decimal":
		n.precision = naturalNumber(object["precision"])
		if scale, ok := object["scale"]; ok {
			n.scale = naturalNumber(scale)
		}
		fits := n.size <= core.MaxDigits && float64(n.precision) <= float64(8*n.size-1)*math.Log10(2)
		valid = (n.kind == kindBytes || fits) &&
			n.precision > 0 && 0 <= n.scale && n.scale <= min(n.precision, core.MaxDigits-1)
	case "uuid":
		valid = n.kind == kindString || n.size == 16
	case "duration":
		valid = n.size == 12
	}
	for i, t := range timeTypes {
		if t.name == name && t.kind == n.kind {
			n.time, valid = &timeTypes[i], true
		}
	}
	if valid {
		n.logical = name
	}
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

// parse reports false unless the type holds the time exactly.
func (t *timeType) parse(text string) (int64, bool) {
	at, err := time.Parse(t.layout, text)
	if t.layout == clockLayout {
		at = at.AddDate(1970, 0, 0)
	}
	v := at.Unix() / int64(day/time.Second)
	if t.unit != day {
		v = at.Unix()*int64(time.Second/t.unit) + int64(at.Nanosecond())/int64(t.unit)
	}
	return v, err == nil && t.instant(v).Equal(at)
}

// appendLogical appends the JSON for a logical type over bytes or fixed.
func (n *node) appendLogical(dst, b []byte) ([]byte, error) {
	switch n.logical {
	case "uuid":
		return fmt.Appendf(dst, `"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:]), nil
	case "duration":
		read := binary.LittleEndian.Uint32
		months, days, millis := read(b), read(b[4:]), read(b[8:])
		return fmt.Appendf(dst, `"`+durationLayout+`"`, months, days, millis/1000, millis%1000), nil
	}
	unscaled := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		unscaled.Sub(unscaled, modulus(len(b)))
	}
	if !n.holds(unscaled) {
		return nil, errRange
	}
	return append(dst, new(big.Rat).SetFrac(unscaled, pow10(n.scale)).FloatString(n.scale)...), nil
}

// parseLogical is the inverse of appendLogical.
func (n *node) parseLogical(value any) ([]byte, error) {
	text, isText := value.(string)
	switch n.logical {
	case "uuid":
		data, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
		if err != nil || len(data) != n.size {
			return nil, errors.New("expected a UUID")
		}
		return data, nil
	case "duration":
		return parseDuration(text)
	}
	if isText {
		value, _ = core.ParseJSON([]byte(text), 0, 0) // parseDecimal rejects the nil of an error.
	}
	number, _ := value.(json.Number)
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
		return nil, fmt.Errorf("expected a decimal with at most %d digits before the point and %d "+
			"after it", n.precision-n.scale, n.scale)
	}
	unscaled := v.Num()
	bits := unscaled.BitLen()
	if unscaled.Sign() < 0 {
		bits = new(big.Int).Not(unscaled).BitLen()
	}
	size := max(n.size, bits/8+1)
	return unscaled.Mod(unscaled, modulus(size)).FillBytes(make([]byte, size)), nil
}

func (n *node) holds(unscaled *big.Int) bool {
	return unscaled.CmpAbs(pow10(min(n.precision, core.MaxDigits))) < 0
}

func pow10(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// modulus returns the modulus of two's complement numbers of size bytes.
func modulus(size int) *big.Int { return new(big.Int).Lsh(big.NewInt(1), uint(8*size)) }
