package jsonschema

import (
	"maps"
	"slices"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// relax changes the schema so that it accepts every record that may be valid, whatever its gaps mean.
//
// A subschema with a gap in it or below it is inexact: it may match a value that it should not. For
// most keywords that only lets more records pass. The others, such as "not", reject a record because
// a subschema matches, so they must not rely on an inexact one.
func (c *compiled) relax() {
	for _, s := range findTooDeep(c.subschemas) {
		c.cut(s)
	}

	inexact := c.findInexact()
	incomplete := c.findIncomplete()
	for _, s := range slices.Clone(c.subschemas) {
		if inexact[s] && s != c.negation && !hasOnlyRef(s) {
			c.relaxOwnGaps(s)
			c.relaxNot(s, inexact)
			c.relaxOneOf(s, inexact)
			c.relaxIf(s, inexact)
			c.relaxMaxContains(s, inexact)
			c.relaxUnevaluated(s, incomplete)
		}
	}

	c.joinLabelledLists()
}

// findTooDeep returns the subschemas at which a chain of subschemas for one value closes a cycle or
// passes the limit. The library searches that chain on every visit.
func findTooDeep(subschemas []*js.Schema) (found []*js.Schema) {
	heights := map[*js.Schema]int{}
	var height func(*js.Schema) int
	height = func(s *js.Schema) int {
		if heights[s] > 0 {
			return heights[s]
		}

		heights[s] = core.MaxDepth // A cycle finds this value, and so exceeds the limit.
		highest := 0
		for _, child := range applied(s) {
			highest = max(highest, height(child))
		}
		if highest >= core.MaxDepth {
			found = append(found, s)
			highest = 0
		}

		heights[s] = highest + 1
		return heights[s]
	}

	for _, s := range subschemas {
		if !strings.HasPrefix(s.Location, negationURL) {
			height(s)
		}
	}
	return found
}

// cut removes the subschemas that s applies to the value itself.
func (c *compiled) cut(s *js.Schema) {
	if s.Ref != nil {
		// Without a $ref, the library would check the keywords that the draft ignores beside it.
		s.Ref = anything
	}
	s.RecursiveRef, s.DynamicRef = nil, nil
	s.AllOf, s.AnyOf, s.OneOf = nil, nil, nil
	s.Not, s.If, s.Then, s.Else = nil, nil, nil, nil
	s.Dependencies, s.DependentSchemas = nil, nil
	c.addGap(s, "", "it refers to itself for the same value, or nests more than 100 subschemas")
}

func (c *compiled) addGap(s *js.Schema, keyword, why string) {
	c.findings[s] = append(c.findings[s], finding{keyword: keyword, effect: gap, why: why})
}

// hasGap reports whether one of the keywords of s is a gap. The empty one is the whole subschema.
func (c *compiled) hasGap(s *js.Schema, keywords ...string) bool {
	return slices.ContainsFunc(c.findings[s], func(f finding) bool {
		return f.effect == gap && slices.Contains(keywords, f.keyword)
	})
}

// findInexact returns the subschemas from which a gap can be reached.
func (c *compiled) findInexact() map[*js.Schema]bool {
	gaps := c.gaps()
	if len(gaps) == 0 {
		return nil
	}

	for _, s := range c.subschemas {
		if s.DynamicRef != nil || s.RecursiveRef != nil {
			// Its target is known only during validation.
			gaps = append(gaps, s)
		}
	}
	return c.withAncestors(gaps, func(s *js.Schema) []*js.Schema { return slices.Concat(applied(s), nested(s)) })
}

// findIncomplete returns the subschemas that should apply more subschemas to their value than they do.
func (c *compiled) findIncomplete() map[*js.Schema]bool {
	incomplete := slices.DeleteFunc(c.gaps(), func(s *js.Schema) bool {
		return !slices.ContainsFunc(c.findings[s], losesSubschemas)
	})
	return c.withAncestors(incomplete, applied)
}

// losesSubschemas reports whether a finding is about a whole subschema, or a keyword that applies some.
func losesSubschemas(f finding) bool {
	keywords := []string{"", "$ref", "allOf", "anyOf", "oneOf", "dependencies", "dependentSchemas"}
	return f.effect == gap && slices.Contains(keywords, f.keyword)
}

// withAncestors returns the given subschemas, and all from which children leads to one of them.
func (c *compiled) withAncestors(queue []*js.Schema, children func(*js.Schema) []*js.Schema) map[*js.Schema]bool {
	parents := map[*js.Schema][]*js.Schema{}
	for _, s := range c.subschemas {
		for _, child := range children(s) {
			parents[child] = append(parents[child], s)
		}
	}

	found := map[*js.Schema]bool{}
	for i := 0; i < len(queue); i++ {
		if s := queue[i]; !found[s] {
			found[s] = true
			queue = append(queue, parents[s]...)
		}
	}
	return found
}

// nested returns the subschemas that s applies to the items, properties and names within a value.
func nested(s *js.Schema) []*js.Schema {
	prefix, rest := items(s)
	all := present(rest, s.Contains, s.UnevaluatedItems, asSchema(s.AdditionalProperties), s.PropertyNames, s.UnevaluatedProperties)
	all = append(all, prefix...)
	all = slices.AppendSeq(all, maps.Values(s.Properties))
	return slices.AppendSeq(all, maps.Values(s.PatternProperties))
}

// relaxOwnGaps removes the patterns of s that cannot be checked, and what depends on a removed keyword.
func (c *compiled) relaxOwnGaps(s *js.Schema) {
	if p, has := s.Pattern.(*pattern); has && p.fault != nil {
		s.Pattern = nil
	}

	var unknown []*js.Schema
	for re, sub := range s.PatternProperties {
		if re.(*pattern).fault != nil {
			unknown = append(unknown, sub)
			delete(s.PatternProperties, re)
		}
	}

	switch {
	case c.hasGap(s, "properties"), c.hasGap(s, "patternProperties") && len(unknown) == 0:
		// Nobody knows which properties are declared.
		s.AdditionalProperties = true
	case len(unknown) > 0:
		// Any undeclared name may match such a pattern, or none.
		s.AdditionalProperties = c.anyOf(s, append(unknown, asSchema(s.AdditionalProperties))...)
	}

	if c.hasGap(s, "prefixItems") {
		// Nobody knows where the other items begin.
		s.Items2020 = anything
	}
	if c.hasGap(s, "minContains") {
		s.MinContains = new(0)
	}
}

const dependsOnGap = "it depends on a part that is not checked"

func (c *compiled) relaxNot(s *js.Schema, inexact map[*js.Schema]bool) {
	if inexact[s.Not] {
		s.Not = nil
		c.addGap(s, "not", dependsOnGap)
	}
}

// relaxOneOf demands that some branch matches, and at most one of the exact ones.
func (c *compiled) relaxOneOf(s *js.Schema, inexact map[*js.Schema]bool) {
	exact := slices.DeleteFunc(slices.Clone(s.OneOf), func(branch *js.Schema) bool { return inexact[branch] })
	if len(exact) == len(s.OneOf) || len(s.OneOf) == 1 {
		return
	}

	s.AllOf = append(s.AllOf, c.anyOf(s, s.OneOf...))
	s.OneOf = nil
	if len(exact) > 1 {
		none := c.blank(s)
		none.Not = c.anyOf(s, exact...)
		s.OneOf = append(exact, none)
	}
	c.addGap(s, "oneOf", "more than one branch may match, since one has a part that is not checked")
}

// relaxIf demands "else" where the condition certainly fails, and otherwise "then" or "else".
func (c *compiled) relaxIf(s *js.Schema, inexact map[*js.Schema]bool) {
	if !inexact[s.If] {
		return
	}

	holds := c.blank(s)
	holds.AllOf = present(s.If, s.Then)
	s.AllOf = append(s.AllOf, c.anyOf(s, holds, asSchema(s.Else)))
	s.If, s.Then, s.Else = nil, nil, nil
	c.addGap(s, "if", `either "then" or "else" may match, since it has a part that is not checked`)
}

func (c *compiled) relaxMaxContains(s *js.Schema, inexact map[*js.Schema]bool) {
	if s.MaxContains != nil && inexact[s.Contains] {
		s.MaxContains = nil
		c.addGap(s, "maxContains", dependsOnGap)
	}
}

// relaxUnevaluated removes the keywords for what is left over, if a gap might have evaluated that.
func (c *compiled) relaxUnevaluated(s *js.Schema, incomplete map[*js.Schema]bool) {
	if !incomplete[s] {
		return
	}
	if s.UnevaluatedProperties != nil {
		s.UnevaluatedProperties = anything
		c.addGap(s, "unevaluatedProperties", dependsOnGap)
	}
	if s.UnevaluatedItems != nil {
		s.UnevaluatedItems = anything
		c.addGap(s, "unevaluatedItems", dependsOnGap)
	}
}

// blank returns a new subschema without keywords, in the place of parent.
func (c *compiled) blank(parent *js.Schema) *js.Schema {
	s := new(*c.negation) // a copy, since the library needs fields that only it can set
	s.Not = nil
	s.Location = parent.Location
	c.subschemas = append(c.subschemas, s)
	return s
}

func (c *compiled) anyOf(parent *js.Schema, branches ...*js.Schema) *js.Schema {
	s := c.blank(parent)
	s.AnyOf = branches
	return s
}
