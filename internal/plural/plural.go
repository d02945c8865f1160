// Package plural words numbers of things for people.
package plural

import (
	"fmt"
	"strings"
)

// Integer is the types in which things are counted.
type Integer interface {
	~int | ~int32 | ~int64 | ~uint64
}

// Count is a number of things: "1 record", "2 records", "3 batches", "4 entries".
func Count[N Integer](n N, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %s", n, of(thing))
}

// of returns the plural of a regular noun.
func of(thing string) string {
	stem, endsInY := strings.CutSuffix(thing, "y")
	followsConsonant := strings.TrimRight(stem, "aeiou") == stem

	switch {
	case endsInY && followsConsonant:
		return stem + "ies"
	case strings.HasSuffix(thing, "s"), strings.HasSuffix(thing, "x"), strings.HasSuffix(thing, "tch"):
		return thing + "es"
	}
	return thing + "s"
}
