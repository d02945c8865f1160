package jsonschema

import (
	"math"
	"math/big"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// plan holds, for each class of value, a rule that a scanner can check in one pass. The rule is nil
// if the schema rejects the class, or if only the library can judge it.
type plan [classCount]*rule

// rule holds the common keywords of one subschema.
type rule struct {
	schema     *js.Schema
	allowed    map[string]bool
	bounds     []bound
	properties map[string]property
	required   uint64 // a bit for each required property
	additional *plan
	items      *plan
}

type property struct {
	plan *plan
	bit  uint64
}

// bound is a limit on a number, rounded to a float.
type bound struct {
	limit float64
	sign  float64 // 1 for a minimum, -1 for a maximum
	// reachable says that the bound is inclusive and an integer that a float holds exactly.
	reachable bool
}

type planner map[*js.Schema]*plan

func (p planner) plan(s *js.Schema) *plan {
	var queue []*rule
	root := p.choose(s, &queue)
	for i := 0; i < len(queue); i++ {
		r := queue[i]
		_, rest := items(r.schema)
		r.items = p.choose(rest, &queue)
		r.additional = p.choose(asSchema(r.schema.AdditionalProperties), &queue)
		for name, sub := range r.schema.Properties {
			r.properties[name] = property{plan: p.choose(sub, &queue)}
		}
		for bit, name := range r.schema.Required {
			r.required |= 1 << bit
			r.properties[name] = property{r.property([]byte(name)).plan, 1 << bit}
		}
	}
	return root
}

// choose returns the plan of s. It queues new rules instead of planning their properties and items,
// so that a recursive schema never meets an unfinished plan.
func (p planner) choose(s *js.Schema, queue *[]*rule) *plan {
	if p[s] != nil {
		return p[s]
	}
	p[s] = &plan{}
	var own *rule
	prefix, _ := items(s)
	children := applied(s)
	switch {
	case hasRareKeywords(s) || len(prefix) > 0 || len(s.Required) > 64:
		return p[s]
	case len(children) == 0:
		own = newRule(s)
		*queue = append(*queue, own)
	case constrains(s) || s.DynamicRef != nil || s.RecursiveRef != nil,
		len(children) != max(1, len(s.AnyOf), len(s.OneOf)):
		return p[s]
	}
	for c := range classCount {
		if !typeAllows(s, c) {
			continue
		}
		p[s][c] = own
		possible := slices.DeleteFunc(slices.Clone(children), func(child *js.Schema) bool {
			return !mayAllow(child, c)
		})
		if len(possible) == 1 {
			p[s][c] = p.choose(possible[0], queue)[c]
		}
	}
	return p[s]
}

func mayAllow(s *js.Schema, c class) bool {
	return typeAllows(s, c) && (s.Ref == nil || mayAllow(s.Ref, c))
}

func newRule(s *js.Schema) *rule {
	r := &rule{schema: s, allowed: allowedValues(s), properties: map[string]property{}}
	r.addBound(s.Minimum, 1, true)
	r.addBound(s.Maximum, -1, true)
	r.addBound(s.ExclusiveMinimum, 1, false)
	r.addBound(s.ExclusiveMaximum, -1, false)
	return r
}

func (r *rule) addBound(exact *big.Rat, sign float64, inclusive bool) {
	if exact != nil {
		limit, _ := exact.Float64()
		reachable := inclusive && exact.IsInt() && math.Abs(limit) < 1<<53
		r.bounds = append(r.bounds, bound{limit, sign, reachable})
	}
}

func (r *rule) property(name []byte) property {
	if p, ok := r.properties[string(name)]; ok {
		return p
	}
	return property{plan: r.additional}
}
