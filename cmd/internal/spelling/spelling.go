// Package spelling finds the word that somebody meant to type.
package spelling

import (
	"fmt"
	"strings"
)

// Nearest gives `did you mean "x"?` for the candidate that a typing error or two
// turned into name, or "".
func Nearest(name string, candidates []string) string {
	// Two errors make any word of three letters into many others: --key is no slip for --yes.
	mostErrors := min(max(2, len(name)/4), len(name)/2)

	best, distance := "", 1+mostErrors
	for _, c := range candidates {
		d := editDistance(strings.ToLower(name), strings.ToLower(c))
		if len(name) >= 3 && strings.HasPrefix(c, name) {
			d = min(d, 1)
		}
		// People leave a letter out more often than they add one: topc is topic, not top.
		dropped := d == distance && best != "" && len(best) < len(name) && len(c) > len(name)
		if (d < distance || dropped) && d < len(c) {
			best, distance = c, d
		}
	}
	if best == "" {
		return ""
	}
	return fmt.Sprintf("did you mean %q?", best)
}

// editDistance counts insertions, deletions, replacements and swaps of
// neighbours (optimal string alignment).
func editDistance(a, b string) int {
	before := make([]int, len(b)+1)
	previous := make([]int, len(b)+1)
	current := make([]int, len(b)+1)
	for j := range previous {
		previous[j] = j
	}
	for i := 1; i <= len(a); i++ {
		current[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			current[j] = min(previous[j]+1, current[j-1]+1, previous[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				current[j] = min(current[j], before[j-2]+1)
			}
		}
		before, previous, current = previous, current, before
	}
	return previous[len(b)]
}
