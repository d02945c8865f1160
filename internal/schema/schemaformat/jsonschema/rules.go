package jsonschema

import (
	"slices"

	"github.com/millrace/millrace/internal/rawjson"
)

// rule is a demand on the values of one class. This file has the rules that combine others. Their
// constructors leave out whatever is decided before a value is seen.
type rule interface {
	// holds reports whether a value satisfies the rule. The answer means nothing if s has given up.
	holds(s *scanner, value rawjson.Token) bool
}

// fixedRule does not depend on the value.
type fixedRule int

const (
	always fixedRule = iota
	never
	undecidable // only the library can judge
)

func (r fixedRule) holds(s *scanner, _ rawjson.Token) bool {
	if r == undecidable {
		return s.giveUp()
	}
	return r == always
}

type allOfRule struct{ parts []rule }

// allOf returns a rule that checks the parts in their order.
func allOf(parts ...rule) rule {
	parts = slices.DeleteFunc(slices.Clone(parts), func(part rule) bool { return part == always })
	switch {
	case slices.Contains(parts, rule(never)):
		return never
	case len(parts) == 0:
		return always
	case len(parts) == 1:
		return parts[0]
	}
	return &allOfRule{parts}
}

func (r *allOfRule) holds(s *scanner, value rawjson.Token) bool {
	for _, part := range r.parts {
		if !s.satisfies(part, value) {
			return false
		}
	}
	return true
}

type anyOfRule struct{ branches []rule }

func anyOf(branches []rule) rule {
	switch {
	case slices.Contains(branches, rule(always)):
		return always
	case len(branches) == 0:
		return never
	case len(branches) == 1:
		return branches[0]
	}
	return &anyOfRule{branches}
}

func (r *anyOfRule) holds(s *scanner, value rawjson.Token) bool {
	for _, branch := range r.branches {
		if s.satisfies(branch, value) {
			return true
		}
		if s.hasGivenUp() {
			break
		}
	}
	return false
}

type oneOfRule struct{ branches []rule }

func oneOf(branches []rule) rule {
	if len(branches) <= 1 {
		return anyOf(branches)
	}
	return &oneOfRule{branches}
}

func (r *oneOfRule) holds(s *scanner, value rawjson.Token) bool {
	matching := 0
	for _, branch := range r.branches {
		if s.satisfies(branch, value) {
			matching++
		}
		if matching > 1 || s.hasGivenUp() {
			break
		}
	}
	return matching == 1
}

// conditionalRule is "if" with its "then" and "else". It also serves for "not" and for dependencies.
type conditionalRule struct{ condition, then, otherwise rule }

func conditional(condition, then, otherwise rule) rule {
	switch {
	case condition == always, then == otherwise:
		return then
	case condition == never:
		return otherwise
	}
	return &conditionalRule{condition, then, otherwise}
}

func (r *conditionalRule) holds(s *scanner, value rawjson.Token) bool {
	if s.satisfies(r.condition, value) {
		return r.then.holds(s, value)
	}
	return r.otherwise.holds(s, value)
}
