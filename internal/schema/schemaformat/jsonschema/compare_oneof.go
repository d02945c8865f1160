package jsonschema

import (
	"cmp"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// A value that matches two branches of a oneOf is invalid. So a branch that is new or wider can reject
// what was valid before. What this file cannot show to be impossible counts as possible.

// overlap returns a reason if one of the writer's values may match two branches of the reader's oneOf.
func (c *comparison) overlap(reader term, w *js.Schema, cl class) reasons {
	branches := c.branchesFor(reader, cl)
	if len(branches) < 2 {
		return nil
	}

	inherited := c.inheritedBranches(branches, w, cl)
	for i, a := range branches {
		if inherited[i] {
			// Its pairs with the branches that are not inherited have their turn with those.
			continue
		}

		for j, b := range branches {
			isNewPair := j > i || inherited[j]
			if !isNewPair || c.areApart(a, b, cl) || c.missesOne(w, nil, a, b, cl) {
				continue
			}
			return because(reader.schema, `a value of the writer's schema may match both %s and %s, which "oneOf" in the `+
				`reader's schema rejects; use "anyOf", or require a property with another "const" in each branch`,
				withoutBase(a.Location), withoutBase(b.Location))
		}
	}
	return nil
}

// branchesFor returns the branches of a union that allow a class.
func (c *comparison) branchesFor(union term, cl class) []*js.Schema {
	c.Step(len(union.branches()) / 64)
	return slices.DeleteFunc(slices.Clone(union.branches()), func(s *js.Schema) bool { return c.shape(s).excludes[cl] })
}

// inheritedBranches says which of the reader's branches each lie within another branch of one oneOf of the
// writer. No value of the writer matches two of those.
func (c *comparison) inheritedBranches(branches []*js.Schema, w *js.Schema, cl class) []bool {
	own := c.shape(w).terms
	unions := slices.Concat(own, c.enclosing)

	// From here on the reader's branches stand in the writer's place.
	defer c.leaveUnions()()
	defer c.beExact()()

	best := make([]bool, len(branches))
	var source term
	most := 0
	for _, union := range unions {
		if union.union != "oneOf" {
			continue
		}

		inherited, count := c.matchBranches(branches, c.branchesFor(union, cl), cl)
		if count > most {
			best, source, most = inherited, union, count
		}
	}

	if most > 0 && !slices.Contains(own, source) {
		c.reliedOn[source] = true
	}
	return best
}

// beExact compares just as a validator would until restore is called. A branch that only a default or
// leniency keeps within another matches more values than that.
func (c *comparison) beExact() (restore func()) {
	lenient, exact := c.lenient, c.exact
	c.lenient, c.exact = false, true
	return func() { c.lenient, c.exact = lenient, exact }
}

// matchBranches gives each of the reader's branches the first of the writer's that holds it and is not
// taken. It returns which have got one, and how many.
func (c *comparison) matchBranches(read, written []*js.Schema, cl class) (matched []bool, count int) {
	matched = make([]bool, len(read))
	for i, branch := range read {
		holds := func(wider *js.Schema) bool { return c.Step(1) && len(c.class(wider, branch, cl)) == 0 }
		if at := slices.IndexFunc(written, holds); at >= 0 {
			written = slices.Delete(written, at, at+1)
			matched[i] = true
			count++
		}
	}
	return matched, count
}

// leaveUnions forgets the enclosing unions until restore is called.
func (c *comparison) leaveUnions() (restore func()) {
	enclosing := c.enclosing
	c.enclosing = nil
	return func() { c.enclosing = enclosing }
}

// missesOne reports whether each value of w fails a or b. If w is a branch, outer has the terms of the
// schemas around it.
func (c *comparison) missesOne(w *js.Schema, outer []term, a, b *js.Schema, cl class) bool {
	if c.areApart(w, a, cl) || c.areApart(w, b, cl) {
		return true
	}

	terms := c.shape(w).terms
	if !c.Step(1 + len(outer) + len(terms)) {
		return false
	}
	all := slices.Concat(outer, terms)
	if c.lenient && cl == classObject && (c.requiresUndeclared(a, all) || c.requiresUndeclared(b, all)) {
		return true
	}

	for i, union := range terms {
		// The branch takes the union's place. The stand-in makes each level cost more steps, which bounds a cycle.
		rest := slices.Clone(all)
		rest[len(outer)+i] = term{schema: anything}

		matchesBoth := func(branch *js.Schema) bool { return !c.missesOne(branch, rest, a, b, cl) }
		if union.union != "" && !slices.ContainsFunc(union.branches(), matchesBoth) {
			return true
		}
	}
	return false
}

// requiresUndeclared reports whether a branch requires a property that none of the writer's terms mentions.
// A lenient comparison takes it that the writer's values do not have it.
func (c *comparison) requiresUndeclared(branch *js.Schema, writer []term) bool {
	for _, t := range c.ownTerms(branch) {
		for _, name := range t.Required {
			if !c.mentions(writer, name) {
				return true
			}
		}
	}
	return false
}

// mentions reports whether some terms, or a branch of theirs, require a property or have a schema for it.
func (c *comparison) mentions(terms []term, name string) bool {
	seen := map[term]bool{}

	for queue := slices.Clone(terms); len(queue) > 0; queue = queue[1:] {
		t := queue[0]
		if !c.Step(1) || seen[t] {
			continue
		}
		seen[t] = true

		for _, branch := range t.branches() {
			queue = append(queue, c.shape(branch).terms...)
		}
		if t.union != "" {
			continue
		}

		hasSchema := t.schema.Properties[name] != nil || c.governing(t.schema, name)[0].Bool == nil
		if hasSchema || slices.Contains(t.schema.Required, name) {
			return true
		}
	}
	return false
}

// ownTerms returns the schemas whose own keywords a value of s must meet.
func (c *comparison) ownTerms(s *js.Schema) (all []*js.Schema) {
	for _, t := range c.shape(s).terms {
		if c.Step(1) && t.union == "" {
			all = append(all, t.schema)
		}
	}
	return all
}

// pairing asks whether two schemas share no value of a class.
type pairing struct {
	a, b  *js.Schema
	class class
}

// areApart reports whether no value of a class can match both schemas.
func (c *comparison) areApart(a, b *js.Schema, cl class) bool {
	if c.shape(a).excludes[cl] || c.shape(b).excludes[cl] {
		return true
	}
	if c.depth == maxCompareDepth {
		c.Step(core.MaxSteps)
	}

	pair := pairing{a, b, cl}
	if known, has := c.apart[pair]; !c.Step(1) || has {
		return known
	}

	// A pair that recurs while it is open shows nothing.
	c.apart[pair] = false
	c.depth++
	areApart := c.termsAreApart(a, b, cl) || c.unionIsApart(a, b, cl) || c.unionIsApart(b, a, cl)
	c.depth--

	c.apart[pair] = areApart
	return areApart
}

// unionIsApart reports whether s has a union whose branches are all apart from the other schema.
func (c *comparison) unionIsApart(s, other *js.Schema, cl class) bool {
	overlaps := func(branch *js.Schema) bool { return !c.areApart(branch, other, cl) }
	return slices.ContainsFunc(c.shape(s).terms, func(t term) bool {
		return t.union != "" && !slices.ContainsFunc(t.branches(), overlaps)
	})
}

// termsAreApart reports whether the keywords of two schemas contradict each other, outside their unions.
func (c *comparison) termsAreApart(a, b *js.Schema, cl class) bool {
	ofA := c.ownTerms(a)
	ofB := c.ownTerms(b)
	required := requiredBy(slices.Concat(ofA, ofB))

	for _, x := range ofA {
		for _, y := range ofB {
			if !c.Step(1 + len(required)) {
				return false
			}
			if c.valuesAreApart(x, y, cl) || liesBelow(x, y, cl) || liesBelow(y, x, cl) {
				return true
			}

			isApart := func(name string) bool { return c.propertyIsApart(x, y, name) }
			if cl == classObject && slices.ContainsFunc(required, isApart) {
				return true
			}
		}
	}
	return false
}

func requiredBy(all []*js.Schema) (names []string) {
	for _, s := range all {
		names = append(names, s.Required...)
	}
	return names
}

// valuesAreApart reports whether two schemas list their values, and none of a class in common.
func (c *comparison) valuesAreApart(x, y *js.Schema, cl class) bool {
	ofX, ofY := c.shape(x).values, c.shape(y).values
	if ofX == nil || ofY == nil || !c.Step(len(ofX)) {
		return false
	}

	for key := range ofX {
		if ofY[key] && classOfKey(key) == cl {
			return false
		}
	}
	return true
}

// liesBelow reports whether the upper bound that x has for a class is below the lower bound of y.
func liesBelow(x, y *js.Schema, cl class) bool {
	fewer := func(most, least *int) bool { return most != nil && least != nil && *most < *least }

	switch cl {
	case classInteger, classFraction:
		return below(x.Maximum, y.Minimum) || atMost(x.Maximum, y.ExclusiveMinimum) ||
			atMost(x.ExclusiveMaximum, cmp.Or(y.Minimum, y.ExclusiveMinimum))
	case classString:
		return fewer(x.MaxLength, y.MinLength)
	case classArray:
		return fewer(x.MaxItems, y.MinItems)
	case classObject:
		return fewer(x.MaxProperties, y.MinProperties)
	}
	return false
}

// propertyIsApart reports whether two schemas allow no common value for a property.
func (c *comparison) propertyIsApart(x, y *js.Schema, name string) bool {
	ofX := c.certainlyGoverning(x, name)
	ofY := c.certainlyGoverning(y, name)
	for cl := range classCount {
		if !c.areApart(ofX, ofY, cl) {
			return false
		}
	}
	return true
}

// certainlyGoverning returns a subschema of s that a property must meet.
func (c *comparison) certainlyGoverning(s *js.Schema, name string) *js.Schema {
	governing := c.governing(s, name)[0]
	if governing == s.UnevaluatedProperties && len(applied(s)) > 0 {
		// Another subschema may evaluate the property.
		return anything
	}
	return governing
}
