package typed

import (
	"bytes"
	"math/bits"
	"strconv"
)

// number is a JSON number in its parts.
type number struct {
	negative        bool
	whole, fraction []byte // the digits before and after the point
	exponent        []byte // with its sign
}

// parse reads the number with which text begins. It returns its length, or 0 if there is none.
func (n *number) parse(text []byte) (size int) {
	n.negative = hasByteAt(text, 0, '-')
	if n.negative {
		size++
	}

	n.whole = leadingDigits(text[size:])
	if len(n.whole) == 0 || len(n.whole) > 1 && n.whole[0] == '0' {
		return 0
	}
	size += len(n.whole)

	if hasByteAt(text, size, '.') {
		n.fraction = leadingDigits(text[size+1:])
		if len(n.fraction) == 0 {
			return 0
		}
		size += 1 + len(n.fraction)
	}

	if hasByteAt(text, size, 'e') || hasByteAt(text, size, 'E') {
		n.exponent = leadingExponent(text[size+1:])
		if len(n.exponent) == 0 {
			return 0
		}
		size += 1 + len(n.exponent)
	}
	return size
}

func hasByteAt(text []byte, at int, c byte) bool { return at < len(text) && text[at] == c }

func leadingDigits(text []byte) []byte {
	end := 0
	for end < len(text) && '0' <= text[end] && text[end] <= '9' {
		end++
	}
	return text[:end]
}

func leadingExponent(text []byte) []byte {
	sign := 0
	if hasByteAt(text, 0, '+') || hasByteAt(text, 0, '-') {
		sign = 1
	}

	digits := leadingDigits(text[sign:])
	if len(digits) == 0 {
		return nil
	}
	return text[:sign+len(digits)]
}

// isPlainInteger reports whether the number is written without point and exponent.
func (n *number) isPlainInteger() bool { return n.fraction == nil && n.exponent == nil }

// long returns the number if it is an integer of 64 bits, however it is written.
func (n *number) long() (value int64, ok bool) {
	const longDigits = 19
	if !n.isPlainInteger() || len(n.whole) >= longDigits {
		high, low, ok := n.unscaled(longDigits, 0)
		return int64(low), ok && int64(high) == int64(low)>>63
	}

	for _, digit := range n.whole {
		value = 10*value + int64(digit-'0')
	}
	if n.negative {
		value = -value
	}
	return value, true
}

// unscaled returns the number times 10^scale in two's complement. It reports false unless that is an
// integer of at most precision digits.
func (n *number) unscaled(precision, scale int) (high, low uint64, ok bool) {
	digits := make([]byte, 0, 64)
	digits = append(digits, n.whole...)
	digits = append(digits, n.fraction...)
	digits = bytes.TrimLeft(digits, "0")
	if len(digits) == 0 {
		return 0, 0, true
	}

	// The result is the significant digits, and then zeros.
	significant := bytes.TrimRight(digits, "0")
	zeros := int64(len(digits) - len(significant) - len(n.fraction) + scale)
	if n.exponent != nil {
		exponent, _ := strconv.ParseInt(string(n.exponent), 10, 48) // an overflow gives the nearest
		zeros += exponent
	}
	if zeros < 0 || zeros > int64(precision-len(significant)) {
		return 0, 0, false
	}

	for _, digit := range significant {
		high, low = appendDigit(high, low, digit-'0')
	}
	for range zeros {
		high, low = appendDigit(high, low, 0)
	}

	if n.negative {
		negated, borrow := bits.Sub64(0, low, 0)
		return -high - borrow, negated, true
	}
	return high, low, true
}

// appendDigit multiplies a number of 128 bits by ten, and adds a digit.
func appendDigit(high, low uint64, digit byte) (uint64, uint64) {
	overflow, low := bits.Mul64(low, 10)
	low, carry := bits.Add64(low, uint64(digit), 0)
	return 10*high + overflow + carry, low
}
