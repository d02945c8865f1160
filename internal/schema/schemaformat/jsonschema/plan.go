package jsonschema

import (
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// plan is a subschema in the form that a scanner checks: one rule for each class of value. That takes
// "type" out of the rules, and with it most branches of a union.
type plan [classCount]rule

// planner makes one plan for each subschema, which all that refer to it share.
type planner struct {
	plans   map[*js.Schema]*plan
	queue   []*js.Schema // all that have a plan
	started map[*js.Schema]bool
	clues   map[*js.Schema][]clue
}

// newPlan returns the plan of a schema that has been relaxed, so that it checks the same as the library.
func newPlan(root *js.Schema) *plan {
	p := planner{plans: map[*js.Schema]*plan{}, started: map[*js.Schema]bool{}, clues: map[*js.Schema][]clue{}}

	result := p.later(root)
	for i := 0; i < len(p.queue); i++ {
		p.now(p.queue[i])
	}
	return result
}

// later returns the plan of s, which may not be filled in yet. That is enough for the items and members
// of a value, through which a schema may refer to itself.
func (p *planner) later(s *js.Schema) *plan {
	if p.plans[s] == nil {
		p.plans[s] = &plan{}
		p.queue = append(p.queue, s)
	}
	return p.plans[s]
}

// now returns the finished plan of s.
func (p *planner) now(s *js.Schema) *plan {
	result := p.later(s)
	if p.started[s] {
		return result
	}
	p.started[s] = true

	// A subschema that applies itself to the same value finds these.
	for c := range classCount {
		result[c] = undecidable
	}

	listed := listedRules(s)
	for c := range classCount {
		switch {
		case !typeAllows(s, c):
			result[c] = never
		case hasOnlyRef(s):
			result[c] = p.now(s.Ref)[c]
		default:
			result[c] = allOf(listed[c], p.ownRule(s, c), p.appliedRule(s, c), p.unevaluatedRule(s, c))
		}
	}
	return result
}

// ownRule returns the rule for the keywords of s that concern only one class.
func (p *planner) ownRule(s *js.Schema, c class) rule {
	switch c {
	case classInteger, classFraction:
		return newNumberRule(s)
	case classString:
		return newStringRule(s)
	case classArray:
		return allOf(p.newArrayRule(s), p.newContainsRule(s), newUniqueRule(s))
	case classObject:
		return allOf(p.newObjectRule(s), p.dependencyRule(s))
	}
	return always
}

// appliedRule returns the rule for the subschemas that s applies to the value itself.
func (p *planner) appliedRule(s *js.Schema, c class) rule {
	if s.DynamicRef != nil || s.RecursiveRef != nil {
		// The target depends on the way by which the validation has come here.
		return undecidable
	}

	var rules []rule
	if s.Ref != nil {
		rules = append(rules, p.now(s.Ref)[c])
	}
	if len(s.AllOf) > 0 {
		rules = append(rules, p.allOfKeyword(s.AllOf, c))
	}
	if len(s.AnyOf) > 0 {
		rules = append(rules, anyOf(p.branches(s.AnyOf, c)))
	}
	if len(s.OneOf) > 0 {
		rules = append(rules, oneOf(p.branches(s.OneOf, c)))
	}
	if s.Not != nil {
		rules = append(rules, conditional(p.condition(s.Not, c), never, always))
	}
	if s.If != nil {
		then := p.now(asSchema(s.Then))[c]
		otherwise := p.now(asSchema(s.Else))[c]
		rules = append(rules, conditional(p.condition(s.If, c), then, otherwise))
	}
	return allOf(rules...)
}

// allOfKeyword returns the rule of "allOf".
func (p *planner) allOfKeyword(subschemas []*js.Schema, c class) rule {
	parts := make([]rule, len(subschemas))
	for i, sub := range subschemas {
		parts[i] = p.now(sub)[c]
	}

	combined := allOf(parts...)
	if combined == always && len(parts) > 1 {
		// The library visits even parts that demand nothing. References that double at each level
		// must exhaust the budget here too, or the verdict would depend on who judges.
		return &allOfRule{parts}
	}
	return combined
}

// dependencyRule returns the rule for what the presence of a member demands of its object.
func (p *planner) dependencyRule(s *js.Schema) rule {
	var rules []rule
	add := func(name string, required []string, sub *js.Schema) {
		demands := []rule{p.now(asSchema(sub))[classObject]}
		for _, other := range required {
			demands = append(demands, hasMember(other))
		}
		rules = append(rules, conditional(hasMember(name), allOf(demands...), always))
	}

	// The old keyword and the two newer ones may all have the same name.
	for _, name := range core.SortedKeys(s.Dependencies) {
		required, _ := s.Dependencies[name].([]string)
		sub, _ := s.Dependencies[name].(*js.Schema)
		add(name, required, sub)
	}
	for _, name := range core.SortedKeys(s.DependentRequired) {
		add(name, s.DependentRequired[name], nil)
	}
	for _, name := range core.SortedKeys(s.DependentSchemas) {
		add(name, nil, s.DependentSchemas[name])
	}
	return allOf(rules...)
}

// branches returns the rules of those branches of a union that a value of the class can match.
func (p *planner) branches(union []*js.Schema, c class) []rule {
	possible := slices.DeleteFunc(slices.Clone(union), func(branch *js.Schema) bool { return p.now(branch)[c] == never })

	var common []clue
	if c == classObject {
		common = p.commonClues(possible)
	}

	rules := make([]rule, len(possible))
	for i, branch := range possible {
		rules[i] = p.cluesFirst(branch, c, common)
	}
	return rules
}

// condition returns the rule of a subschema that valid records often fail.
func (p *planner) condition(s *js.Schema, c class) rule { return p.cluesFirst(s, c, nil) }
