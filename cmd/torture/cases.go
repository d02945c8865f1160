package main

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
)

// minima are the classes, and how many cases each must have: some four fifths of what it
// has, so that a test that ends early, or is not run any more, does not pass for one
// that found nothing.
var minima = map[string]int{
	"crash: adopt":               60,
	"crash: append":              130,
	"crash: checkpoint, close":   210,
	"crash: compaction swap":     300,
	"compaction, flipped bit":    2800,
	"compaction, no space":       16,
	"compaction, random history": 240,
	"crash: create":              70,
	"crash: deferred flush":      790,
	"crash: index write":         210,
	"crash: recovery":            270,
	"crash: retention delete":    80,
	"crash: roll":                300,
	"crash: seed, switch":        650,
	"crash: suffix cut":          390,
	"failed sync":                160,
	"second crash, in the start": 23000,
}

// casesLine is what t.Attr("cases", "NUMBER CLASS") prints.
var casesLine = regexp.MustCompile(`(?m)^=== ATTR +\S+ cases (\d+) (.+)$`)

// countCases runs the tests that tell of cases at their full depth.
func countCases(tests []*test) error {
	counts := map[string]int{}
	for _, t := range tests {
		if !t.counts {
			continue
		}
		out, err := t.run("MILLRACE_TORTURE=1")
		if err != nil {
			return fmt.Errorf("%v, with MILLRACE_TORTURE=1: %w\n%s", t, err, out)
		}
		for _, match := range casesLine.FindAllStringSubmatch(out, -1) {
			n, err := strconv.Atoi(match[1])
			if err != nil {
				return fmt.Errorf("cases of %v: %w", t, err)
			}
			counts[match[2]] += n
		}
	}
	total := 0
	fmt.Printf("%-32s %8s %8s\n", "CLASS", "CASES", "AT LEAST")
	for _, class := range slices.Sorted(maps.Keys(counts)) {
		fmt.Printf("%-32s %8d %8d\n", class, counts[class], minima[class])
		total += counts[class]
	}
	fmt.Printf("%-32s %8d\n\n", "all", total)
	return judgeCases(counts, minima)
}

// judgeCases finds the classes with too few cases, and those without a minimum.
func judgeCases(counts, least map[string]int) (err error) {
	for _, class := range slices.Sorted(maps.Keys(least)) {
		if counts[class] < least[class] {
			err = errors.Join(err, fmt.Errorf("class %q has %d cases, must have %d", class, counts[class], least[class]))
		}
	}
	for _, class := range slices.Sorted(maps.Keys(counts)) {
		if least[class] == 0 {
			err = errors.Join(err, fmt.Errorf("class %q has no minimum", class))
		}
	}
	return err
}
