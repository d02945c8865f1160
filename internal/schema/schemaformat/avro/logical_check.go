package avro

import (
	"bytes"
	"errors"
	"fmt"
	"time"
)

// The checks in this file reject the values on which Java's or Python's consumer raises an error, or
// which it reads as another value.

var (
	errUUID       = errors.New("expected a UUID, such as 123e4567-e89b-12d3-a456-426614174000")
	errNoDigits   = errors.New("the decimal has no bytes; zero takes one")
	errBigDecimal = errors.New("expected a big-decimal: the bytes of the unscaled value, and the scale")
)

// Python's dates span the years 1 to 9999. These are their first and last second since 1970.
const (
	firstSecond = -62_135_596_800
	lastSecond  = 253_402_300_799
)

// checkUUID accepts the only form that both languages read.
func checkUUID(text []byte) error {
	const form = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"
	if len(text) != len(form) {
		return errUUID
	}

	for i, c := range text {
		isDigit := '0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F'
		if form[i] == 'x' && !isDigit || form[i] == '-' && c != '-' {
			return errUUID
		}
	}
	return nil
}

func (t *timeType) checkTimeOfDay(v int64) error {
	if v < 0 || v >= int64(day/t.unit) {
		return fmt.Errorf("the %s is not a time of day; check its unit", t.name)
	}
	return nil
}

// checkYear checks that a date or an instant lies in the years 1 to 9999.
func (t *timeType) checkYear(v int64) error {
	second := t.second(v)
	if second < firstSecond || second > lastSecond {
		return fmt.Errorf("the %s is not in the years 1 to 9999; check its unit", t.name)
	}
	return nil
}

// second returns the second since 1970 in which v lies.
func (t *timeType) second(v int64) int64 {
	if t.unit == day {
		return v * int64(day/time.Second)
	}

	perSecond := int64(time.Second / t.unit)
	if v%perSecond < 0 {
		return v/perSecond - 1
	}
	return v / perSecond
}

// checkDecimal checks that data is a number within the precision.
func (n *node) checkDecimal(data []byte) error {
	if len(data) == 0 {
		return errNoDigits
	}
	if n.largest == nil {
		return nil
	}

	data = trimSign(data)
	limit, beyond := n.largest, +1
	if data[0] >= 0x80 {
		limit, beyond = n.smallest, -1
	}
	if len(data) > len(limit) || len(data) == len(limit) && bytes.Compare(data, limit) == beyond {
		return n.decimalError()
	}
	return nil
}

// trimSign drops the leading bytes of a two's complement number that only repeat its sign.
func trimSign(data []byte) []byte {
	for len(data) > 1 && (data[0] == 0 && data[1] < 0x80 || data[0] == 0xff && data[1] >= 0x80) {
		data = data[1:]
	}
	return data
}

// checkBigDecimal checks that data holds an unscaled value and a scale.
func checkBigDecimal(data []byte) error {
	r := reader{data: data}
	unscaled, err := r.bytes()
	if err != nil || len(unscaled) == 0 {
		return errBigDecimal
	}

	scale, err := r.long()
	if err != nil || scale != int64(int32(scale)) {
		return errBigDecimal
	}
	return nil
}
