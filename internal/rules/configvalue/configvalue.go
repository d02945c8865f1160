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
	var items []string
	for item := range strings.SplitSeq(want, ",") {
		if item = strings.TrimSpace(item); item != "" && !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	plain := strings.Join(items, ",")
	if want == have || plain == have || (have == "true" || have == "false") && strings.EqualFold(plain, have) {
		return true
	}
	if n, err := strconv.ParseInt(plain, 10, 64); err == nil && !strings.Contains(have, ".") {
		return strconv.FormatInt(n, 10) == have
	}
	x, wantErr := strconv.ParseFloat(plain, 64)
	y, haveErr := strconv.ParseFloat(have, 64)
	return wantErr == nil && haveErr == nil && x == y
}
