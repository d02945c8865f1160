package jsonschema

import (
	"cmp"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// An object fails most branches of a union, usually by one member such as "type". That member may come
// last, or be named in the last part of an "allOf". So a branch first checks a few such members, and
// looks at the rest of the object only if they fit. That changes no verdict, since the branch checks them anyway.

const (
	maxClues        = 16 // that are kept for a subschema
	maxCheckedClues = 4  // that a branch checks first
)

// clue is a demand on one member that is quick to check.
type clue struct {
	kind   clueKind
	name   string
	schema *js.Schema // of the member's value; nil for requiredMember
}

// clueKind sorts the clues that most often tell branches apart first.
type clueKind int

const (
	constantMember clueKind = iota
	listedMember
	requiredMember
)

// cluesFirst returns the rule of s for a class. For an object it begins with clues, but for the useless ones.
func (p *planner) cluesFirst(s *js.Schema, c class, useless []clue) rule {
	whole := p.now(s)[c]
	if c != classObject {
		return whole
	}

	var rules []rule
	for _, clue := range p.cluesOf(s) {
		switch {
		case len(rules) == maxCheckedClues, slices.Contains(useless, clue):
		case clue.kind == requiredMember:
			rules = append(rules, hasMember(clue.name))
		default:
			rules = append(rules, &memberRule{name: clue.name, value: p.later(clue.schema)})
		}
	}
	return allOf(append(rules, whole)...)
}

// commonClues returns the clues that all branches have, and that therefore tell none from another.
func (p *planner) commonClues(branches []*js.Schema) []clue {
	if len(branches) == 0 {
		return nil
	}

	common := slices.Clone(p.cluesOf(branches[0]))
	for _, branch := range branches[1:] {
		common = slices.DeleteFunc(common, func(c clue) bool { return !slices.Contains(p.cluesOf(branch), c) })
	}
	return common
}

// cluesOf returns the best clues of s, and of the subschemas that an object of s must match too.
func (p *planner) cluesOf(s *js.Schema) []clue {
	if clues, isKnown := p.clues[s]; isKnown {
		return clues
	}

	clues := ownClues(s)
	for _, sub := range append(present(s.Ref), s.AllOf...) {
		clues = append(clues, p.cluesOf(sub)...)
	}
	slices.SortStableFunc(clues, func(a, b clue) int { return cmp.Compare(a.kind, b.kind) })

	p.clues[s] = slices.Clone(clues[:min(len(clues), maxClues)])
	return p.clues[s]
}

func ownClues(s *js.Schema) (clues []clue) {
	for _, name := range core.SortedKeys(s.Properties) {
		member := s.Properties[name]
		switch count := countListed(member); {
		case count == 1:
			clues = append(clues, clue{constantMember, name, member})
		case count > 1:
			clues = append(clues, clue{listedMember, name, member})
		}
	}

	for _, name := range s.Required {
		clues = append(clues, clue{kind: requiredMember, name: name})
	}
	return clues
}

// countListed returns how many values s or the target of its reference lists, or zero if neither does.
func countListed(s *js.Schema) int {
	switch {
	case s.Const != nil:
		return 1
	case s.Enum != nil:
		return len(s.Enum.Values)
	case s.Ref != nil:
		return countListed(s.Ref)
	}
	return 0
}
