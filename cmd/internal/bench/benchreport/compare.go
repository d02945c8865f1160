package benchreport

import (
	"cmp"
	"fmt"
	"slices"
)

// Group is the runs of one load.
type Group struct {
	// Load is their named load, or else their mode.
	Load string
	Runs []Named
}

// Named is a run with a name that no other of its group has.
type Named struct {
	Run
	Name string
}

// Compare puts the runs of each load together, in the order in which they come. A run is named by
// its label or its cluster's software; where two then have one name, by its file or a number too.
func Compare(runs []Run) (groups []Group) {
	for _, r := range runs {
		load := cmp.Or(r.Load, r.Mode)
		i := slices.IndexFunc(groups, func(g Group) bool { return g.Load == load })
		if i < 0 {
			i, groups = len(groups), append(groups, Group{Load: load})
		}
		groups[i].Runs = append(groups[i].Runs, Named{r, cmp.Or(r.Label, r.Setup.Software, r.file, "this run")})
	}
	for _, g := range groups {
		g.tellApart(func(n Named, _ int) string { return n.file })
		g.tellApart(func(_ Named, nth int) string { return fmt.Sprint(nth) })
	}
	return groups
}

// tellApart adds a detail to the names that several runs have, if the runs differ in it.
func (g Group) tellApart(detail func(n Named, nth int) string) {
	byName := map[string][]int{}
	for i, n := range g.Runs {
		byName[n.Name] = append(byName[n.Name], i)
	}
	for _, same := range byName {
		var details []string
		for nth, i := range same {
			details = append(details, detail(g.Runs[i], nth+1))
		}
		if slices.Min(details) == slices.Max(details) {
			continue
		}
		for nth, i := range same {
			g.Runs[i].Name += " (" + details[nth] + ")"
		}
	}
}

// Notes are what must be known before the group's figures are compared, a sentence each.
func (g Group) Notes() (notes []string) {
	first := g.Runs[0]
	differs := func(n Named) bool { // a stored result may have no command
		return n.Settings() != first.Settings() || n.Command != first.Command && n.Command != "" && first.Command != ""
	}
	if slices.ContainsFunc(g.Runs, differs) {
		notes = append(notes, g.Load+": the runs differ in their settings.")
	}
	for _, n := range g.Runs {
		if caveat := n.Caveat(); caveat != "" {
			notes = append(notes, fmt.Sprintf("%s, %s: %s.", g.Load, n.Name, caveat))
		}
	}
	return notes
}
