package jsonschema

import (
	"cmp"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

func (c *comparison) objects(r, w *js.Schema) (out reasons) {
	if !c.Step(len(r.Properties) + len(w.Properties)) {
		return nil
	}
	for _, name := range c.missing(r.Required, w.Required) {
		if c.exact || !hasDefault(r.Properties[name]) {
			out.add(because(r, "property %.200q is required in the reader's schema but not in the "+
				"writer's schema; give it a default, or require it in both or in neither", name))
		}
	}
	for _, name := range core.SortedKeys(r.Properties) {
		out.add(c.property(r, w, name))
	}
	for _, name := range core.SortedKeys(w.Properties) {
		if r.Properties[name] == nil {
			out.add(c.property(r, w, name))
		}
	}
	out.add(c.undeclared(r, w))
	out.add(c.unevaluated(r, w))
	out.add(c.dependencies(r, w))
	out.add(c.subschema(r, "propertyNames", r.PropertyNames, w.PropertyNames))
	out.add(counts(r, "Properties",
		r.MinProperties, w.MinProperties, r.MaxProperties, w.MaxProperties))
	return out
}

func hasDefault(s *js.Schema) bool {
	return s != nil && (s.Default != nil || s.Ref != nil && s.Ref.Default != nil)
}

// isOptional reports whether s does not require a property, or has a default for it.
func isOptional(s *js.Schema, name string) bool {
	return !slices.Contains(s.Required, name) || hasDefault(s.Properties[name])
}

// missing returns the wanted names that are not among the given ones.
func (c *comparison) missing(wanted, given []string) []string {
	if !c.Step(len(wanted) + len(given)) {
		return nil
	}
	given = slices.Sorted(slices.Values(given))
	return slices.DeleteFunc(slices.Clone(wanted), func(name string) bool {
		_, found := slices.BinarySearch(given, name)
		return found
	})
}

// property compares a property that at least one side declares.
func (c *comparison) property(r, w *js.Schema, name string) (out reasons) {
	written := c.governing(w, name)
	for _, read := range c.governing(r, name) {
		var found reasons
		for _, candidate := range written {
			if found = c.schemas(read, candidate); len(found) == 0 {
				break
			}
		}
		switch {
		case len(found) == 0:
		case w.Properties[name] == nil && is(written[0], true):
			if !c.lenient {
				out.add(because(r, "property %q is declared in the reader's schema, but the writer's "+
					"schema is open and allows any value for it; set the compatibility policy to "+
					`LENIENT, or use "additionalProperties": false from the first version on`, name))
			}
		case is(read, false) && c.lenient && r.Properties[name] == nil && isOptional(w, name):
			// The reader is closed, and has dropped a property that records need not have.
		case is(read, false):
			out.add(because(r, "property %q is in the writer's schema, but the reader's schema does "+
				"not allow it; declare it in both", name))
		default:
			out.add(found)
		}
	}
	return out
}

// governing returns the subschemas of s that apply to a property, at least one.
func (c *comparison) governing(s *js.Schema, name string) []*js.Schema {
	all := present(s.Properties[name])
	for re, sub := range s.PatternProperties {
		if !c.Step(matchCost(re, len(name))) {
			break
		}
		if re.MatchString(name) {
			all = append(all, sub)
		}
	}
	if len(all) == 0 {
		return []*js.Schema{additional(s)}
	}
	slices.SortFunc(all, func(a, b *js.Schema) int { return cmp.Compare(a.Location, b.Location) })
	return all
}

func additional(s *js.Schema) *js.Schema {
	if s.AdditionalProperties == nil {
		return asSchema(s.UnevaluatedProperties)
	}
	return asSchema(s.AdditionalProperties)
}

// undeclared compares what the two sides allow for the properties that neither declares.
func (c *comparison) undeclared(r, w *js.Schema) (out reasons) {
	if !c.Step(len(r.PatternProperties) + len(w.PatternProperties)) {
		return nil
	}
	rRest, wRest := additional(r), additional(w)

	// Leniently, a reader may narrow an open object or close any, whatever undeclared properties the
	// writer allows. Where both have a schema for them, that is a map, whose values must stay readable.
	narrowsLeniently := c.lenient && (is(wRest, true) || is(rRest, false))
	if narrowsLeniently {
		wRest = nothing
	}
	out.add(c.subschema(r, "additionalProperties", rRest, wRest))
	read, written := byPattern(r), byPattern(w)
	for _, source := range core.SortedKeys(read) {
		out.add(c.subschema(r, "patternProperties", read[source], cmp.Or(written[source], wRest)))
	}
	for _, source := range core.SortedKeys(written) {
		if read[source] == nil && !narrowsLeniently {
			out.add(c.subschema(r, "patternProperties", rRest, written[source]))
		}
	}
	return out
}

// unevaluated compares the properties that a subschema of the writer declares, as in "allOf", and that the reader
// leaves to "unevaluatedProperties". The same keyword in the writer does not apply to them.
func (c *comparison) unevaluated(r, w *js.Schema) (out reasons) {
	if r.UnevaluatedProperties == nil {
		return nil
	}
	if w.UnevaluatedProperties == nil || w.AdditionalProperties != nil {
		// What the writer allows for undeclared properties holds for these too, and undeclared has compared that.
		return nil
	}

	read := c.declarers(r)
	written := c.declarers(w)
	for _, name := range core.SortedKeys(written) {
		if len(read[name]) > 0 {
			continue
		}

		// The declarations may be alternatives, as in "anyOf", so the reader must accept each.
		for _, declarer := range written[name] {
			out.add(c.property(r, declarer, name))
		}
	}
	return out
}

// declarers returns the schemas that declare each property. It looks at s, and at the subschemas that apply to the
// same object as s.
func (c *comparison) declarers(s *js.Schema) map[string][]*js.Schema {
	byName := map[string][]*js.Schema{}
	seen := map[*js.Schema]bool{}

	for queue := []*js.Schema{s}; len(queue) > 0; queue = queue[1:] {
		part := queue[0]
		if !c.Step(1+len(part.Properties)) || seen[part] {
			continue
		}
		seen[part] = true

		for name := range part.Properties {
			byName[name] = append(byName[name], part)
		}
		// What stands under "not" evaluates no property.
		queue = append(queue, slices.DeleteFunc(applied(part), func(sub *js.Schema) bool { return sub == part.Not })...)
	}
	return byName
}

func byPattern(s *js.Schema) map[string]*js.Schema {
	all := map[string]*js.Schema{}
	for re, sub := range s.PatternProperties {
		all[re.String()] = sub
	}
	return all
}

func (c *comparison) dependencies(r, w *js.Schema) (out reasons) {
	read, written := dependencies(r), dependencies(w)
	c.Step(len(read) + len(written))
	for _, name := range core.SortedKeys(read) {
		rd, wd := read[name], written[name]
		out.add(stricter(r, "dependencies/"+name, len(c.missing(rd.required, wd.required)) > 0))
		out.add(c.subschema(r, "dependencies/"+name, rd.schema, wd.schema))
	}
	return out
}

// shareProperty reports whether two schemas declare a property of one name, outside their unions.
func (c *comparison) shareProperty(a, b *js.Schema) bool {
	others := c.shape(b).terms
	for _, t := range c.shape(a).terms {
		for name := range t.schema.Properties {
			if !c.Step(1+len(others)) || slices.ContainsFunc(others, func(o term) bool { return o.schema.Properties[name] != nil }) {
				return true
			}
		}
	}
	return false
}

// declaredElsewhere compares the properties that a lenient comparison with one of the writer's terms
// has taken for new, although another term declares them.
func (c *comparison) declaredElsewhere(q question, compared term) (out reasons) {
	// The enclosing unions say nothing of the values of properties.
	defer c.leaveUnions()()

	for _, t := range c.shape(q.writer).terms {
		if !c.lenient || q.class != classObject || !c.Step(1+len(t.schema.Properties)) {
			break
		}
		for _, name := range core.SortedKeys(t.schema.Properties) {
			if q.reader.schema.Properties[name] != nil && compared.schema.Properties[name] == nil {
				out.add(c.property(q.reader.schema, t.schema, name))
			}
		}
	}
	return out
}
