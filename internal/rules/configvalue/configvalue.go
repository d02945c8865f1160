// Package configvalue compares the value that somebody wants for a key with the one that it has.
package configvalue

import (
	"slices"
	"strconv"
	"strings"
)

// Same reports whether a value is another spelling of the one that a broker describes.
// Brokers describe the parsed value: 0.10 as 0.1, True as true, "a, b" as "a,b".
func Same(want, have string) bool {
	plain := plainList(want)
	if want == have || plain == have {
		return true
	}

	if have == "true" || have == "false" {
		return strings.EqualFold(plain, have)
	}
	return sameNumber(plain, have)
}

// plainList drops the spaces, and the empty and repeated items, of a list with commas.
func plainList(list string) string {
	var items []string
	for item := range strings.SplitSeq(list, ",") {
		item = strings.TrimSpace(item)
		if item != "" && !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	return strings.Join(items, ",")
}

// sameNumber reports whether both texts are the same number.
func sameNumber(want, have string) bool {
	// A float would take two large integers for equal.
	n, err := strconv.ParseInt(want, 10, 64)
	if err == nil && !strings.Contains(have, ".") {
		return strconv.FormatInt(n, 10) == have
	}

	x, wantErr := strconv.ParseFloat(want, 64)
	y, haveErr := strconv.ParseFloat(have, 64)
	return wantErr == nil && haveErr == nil && x == y
}
