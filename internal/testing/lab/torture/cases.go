package torture

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// minima are the classes, and how many cases each must have: about four fifths of what it has, so
// that a test that ends early or no longer runs is not mistaken for one that found no bug.
var minima = map[string]int{
	"EIO: checkpoint":     7,
	"EIO: data":           48,
	"EIO: folder":         17,
	"EIO: header":         9,
	"EIO: index":          14,
	"EIO: manifest":       9,
	"EIO: metadata":       16,
	"EIO: node.json":      5,
	"EIO: votes":          12,
	"ENOSPC: checkpoint":  7,
	"ENOSPC: data":        30,
	"ENOSPC: header":      9,
	"ENOSPC: index":       11,
	"ENOSPC: manifest":    9,
	"ENOSPC: metadata":    8,
	"ENOSPC: node.json":   5,
	"ENOSPC: votes":       9,
	"crash: first start":  520,
	"crash: folders":      160,
	"crash: journal":      2800,
	"crash: partitions":   900,
	"crash: topic delete": 600,
	"crash: votes":        59,
	"real: I/O error":     2,
	"real: full ext4":     6,
	"real: full tmpfs":    6,

	"crash: adopt":                 60,
	"crash: append":                130,
	"crash: checkpoint, close":     210,
	"crash: compaction passes":     100,
	"crash: compaction swap":       300,
	"compaction, flipped bit":      2800,
	"compaction, no space":         16,
	"compaction, random history":   240,
	"transactions, lossy repair":   4500,
	"transactions, random history": 240,
	"crash: erasure":               255,
	"erasure, random history":      160,
	"crash: create":                70,
	"crash: deferred flush":        790,
	"crash: heal":                  600,
	"crash: index write":           210,
	"crash: leftovers":             100,
	"crash: node reset":            670,
	"flipped bit: metadata":        50000,
	"flipped bit: own files":       6000,
	"own file, in a cluster":       64,
	"crash: offline repair":        580,
	"offline repair":               1800,
	"crash: recovery":              270,
	"crash: retention delete":      80,
	"crash: roll":                  300,
	"crash: seed, switch":          650,
	"crash: suffix cut":            390,
	"damage: bit in an open log":   6000,
	"damage: bit, running":         1200,
	"damage: bit, stopped":         1200,
	"damage: file, killed":         128,
	"damage: file, running":        128,
	"damage: file, stopped":        128,
	"damage: helical":              12,
	"damage: older, and a vote":    4,
	"failed calls: journal":        115,
	"failed sync":                  160,
	"second crash, in the start":   23000,
}

// casesLine is what t.Attr("cases", "NUMBER CLASS") prints.
var casesLine = regexp.MustCompile(`(?m)^=== ATTR +\S+ cases (\d+) (.+)$`)

// countCases runs the tests that report cases at full depth.
func countCases(ctx context.Context, tests []*test) error {
	counts := map[string]int{}
	for _, t := range tests {
		if !t.counts {
			continue
		}
		out, err := t.run(ctx, "MILLRACE_TORTURE=1")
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
	least := maps.Clone(minima)
	if !canMount() {
		fmt.Print("NOT RUN: the cases on real file systems, which take root and Linux\n\n")
		maps.DeleteFunc(least, func(class string, _ int) bool { return strings.HasPrefix(class, "real: ") })
	}
	return judgeCases(counts, least)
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
