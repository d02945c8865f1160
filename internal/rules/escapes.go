package rules

import (
	"fmt"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// CheckEscapes rejects the escape of half a surrogate pair, which the decoder would replace with
// U+FFFD.
func CheckEscapes(line []byte) error {
	for i := 0; i+1 < len(line); i++ {
		if line[i] != '\\' {
			continue
		}
		i++ // what is escaped
		unit, ok := escapedUnit(line[i-1:])
		if !ok || !utf16.IsSurrogate(unit) {
			continue
		}
		low, ok := escapedUnit(line[i+5:])
		if !ok || utf16.DecodeRune(unit, low) == utf8.RuneError {
			return fmt.Errorf(`\u%04x is half a character`, unit)
		}
		i += 10
	}
	return nil
}

// escapedUnit is the number in \uXXXX, if the text begins with it.
func escapedUnit(text []byte) (rune, bool) {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(text[2:6]), 16, 16)
	return rune(n), err == nil
}
