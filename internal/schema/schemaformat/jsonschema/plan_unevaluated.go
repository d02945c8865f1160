package jsonschema

import (
	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// maxEvaluators is how many subschemas "unevaluatedProperties" may depend on: one for each bit of a word.
const maxEvaluators = 64

// unevaluatedRule is "unevaluatedProperties", for an object that satisfies the other keywords beside it.
type unevaluatedRule struct {
	evaluators []evaluator // each after its parent
	rest       *plan
}

// evaluator is a subschema for the same object, whose members count as evaluated if it applies.
type evaluator struct {
	schema *js.Schema
	// It applies if the evaluator at the index parent does, and the object satisfies the condition.
	parent    int
	condition rule
}

// unevaluatedRule returns the rule for the items or members that no other keyword of s is about.
func (p *planner) unevaluatedRule(s *js.Schema, c class) rule {
	if c == classArray && s.UnevaluatedItems != nil {
		return undecidable
	}
	if c != classObject || s.UnevaluatedProperties == nil {
		return always
	}

	r := &unevaluatedRule{evaluators: []evaluator{{schema: s, condition: always}}, rest: p.later(s.UnevaluatedProperties)}
	for i := 0; i < len(r.evaluators); i++ {
		parent := r.evaluators[i].schema
		isDynamic := parent.DynamicRef != nil || parent.RecursiveRef != nil
		if isDynamic || len(r.evaluators)+countApplied(parent) > maxEvaluators {
			return undecidable
		}
		r.evaluators = append(r.evaluators, p.evaluatorsBelow(parent, i)...)
	}
	return r
}

// countApplied returns the most evaluators that can be below s, in a time that does not grow with them.
func countApplied(s *js.Schema) int {
	listed := len(s.AllOf) + len(s.AnyOf) + len(s.OneOf) + len(s.Dependencies) + len(s.DependentSchemas)
	return listed + len(present(s.Ref, s.If, s.Then, s.Else))
}

// evaluatorsBelow returns the subschemas that s, which is the evaluator at an index, applies to an object.
func (p *planner) evaluatorsBelow(s *js.Schema, index int) (below []evaluator) {
	add := func(sub *js.Schema, condition rule) {
		if sub != nil {
			below = append(below, evaluator{schema: sub, parent: index, condition: condition})
		}
	}

	add(s.Ref, always)
	if hasOnlyRef(s) {
		return below
	}

	for _, sub := range s.AllOf {
		add(sub, always)
	}
	for _, union := range [][]*js.Schema{s.AnyOf, s.OneOf} {
		for _, branch := range union {
			add(branch, p.condition(branch, classObject))
		}
	}
	if s.If != nil {
		holds := p.condition(s.If, classObject)
		add(s.If, holds)
		add(s.Then, holds)
		add(s.Else, conditional(holds, never, always))
	}
	for _, name := range core.SortedKeys(s.Dependencies) {
		sub, _ := s.Dependencies[name].(*js.Schema)
		add(sub, hasMember(name))
	}
	for _, name := range core.SortedKeys(s.DependentSchemas) {
		add(s.DependentSchemas[name], hasMember(name))
	}
	return below
}

func (r *unevaluatedRule) holds(s *scanner, object rawjson.Token) bool {
	var applying uint64 = 1 // a bit for each evaluator
	for i, e := range r.evaluators {
		if applying&(1<<e.parent) != 0 && s.satisfies(e.condition, object) {
			applying |= 1 << i
		}
	}

	for name := s.first(object); name != rawjson.None; name = s.Next(name) {
		// Each evaluator may look the name up.
		text := s.text(name)
		if !s.spend(1 + len(r.evaluators)*(32+len(text))/256) {
			return false
		}
		if !r.isEvaluated(s, text, applying) && !s.matches(r.rest, s.ValueOf(name)) {
			return false
		}
	}
	return true
}

// isEvaluated reports whether one of the evaluators that apply is about the member with this name.
func (r *unevaluatedRule) isEvaluated(s *scanner, name []byte, applying uint64) bool {
	for i, e := range r.evaluators {
		if applying&(1<<i) == 0 {
			continue
		}

		// The first evaluator's "unevaluatedProperties" is this rule.
		takesAll := e.schema.AdditionalProperties != nil || i > 0 && e.schema.UnevaluatedProperties != nil
		if takesAll || e.schema.Properties[string(name)] != nil {
			return true
		}
		for re := range e.schema.PatternProperties {
			if s.finds(re, name) {
				return true
			}
		}
	}
	return false
}
