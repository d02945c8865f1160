package jsonschema

import (
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// maxCompareDepth bounds the stack when two recursive schemas have cycles of different lengths.
const maxCompareDepth = 10_000

// Compare returns why reader may reject a value that writer allows. With lenient it assumes that
// values have no undeclared properties where writer leaves an object open, and that a closed reader
// ignores the optional properties that it lacks.
func Compare(reader, writer *Schema, lenient bool) []string {
	c := comparison{
		lenient:  lenient,
		shapes:   map[*js.Schema]*shape{},
		results:  map[question]reasons{},
		apart:    map[pairing]bool{},
		reliedOn: map[term]bool{},
	}
	for _, r := range c.schemas(reader.root, writer.root) {
		c.Addf("at %s, "+r.format, append([]any{withoutBase(r.at.Location)}, r.args...)...)
	}
	return c.Reasons()
}

// reason is formatted last, because the comparison discards most reasons while it tries branches.
type reason struct {
	at     *js.Schema
	format string
	args   []any
}

type reasons []*reason

func because(at *js.Schema, format string, args ...any) reasons {
	return reasons{{at, format, args}}
}

func (rs *reasons) add(more reasons) {
	*rs = append(*rs, more[:min(len(more), core.MaxReasons-len(*rs))]...)
}

// term is one condition of a schema: its own keywords, or one of its unions.
type term struct {
	schema *js.Schema
	union  string // "anyOf", "oneOf" or empty
}

func (t term) branches() []*js.Schema {
	switch t.union {
	case "anyOf":
		return t.schema.AnyOf
	case "oneOf":
		return t.schema.OneOf
	}
	return nil
}

// shape is a schema with $ref and allOf resolved.
type shape struct {
	terms    []term // a value must meet all
	excludes [classCount]bool
	values   map[string]bool // of the schema's own "enum" and "const"
}

// question asks whether all of the writer's values of one class meet a term of the reader.
type question struct {
	reader term
	writer *js.Schema
	class  class
	// atMostOne asks instead whether none of them matches two branches of the reader's oneOf.
	atMostOne bool
	// exact is that of the comparison, at the time of the question.
	exact bool
}

type comparison struct {
	core.Comparison
	lenient bool
	// exact says that a default does not stand in for a required property. It excludes lenient.
	exact   bool
	shapes  map[*js.Schema]*shape
	results map[question]reasons
	passed  []question // in order, since each may rely on a question that is still open
	depth   int

	apart map[pairing]bool
	// enclosing are the writer's unions, one of whose branches is being compared for the same value.
	enclosing []term
	// reliedOn has those of them without which a question would not have passed.
	reliedOn map[term]bool
}

func (c *comparison) shape(s *js.Schema) *shape {
	if known := c.shapes[s]; known != nil {
		return known
	}
	out := &shape{values: allowedValues(s)}
	c.shapes[s] = out
	if constrains(s) {
		out.terms = append(out.terms, term{schema: s})
	}
	var listed [classCount]bool
	for key := range out.values {
		listed[classOfKey(key)] = true
	}
	for cl := range classCount {
		out.excludes[cl] = !typeAllows(s, cl) || out.values != nil && !listed[cl]
	}
	for _, t := range []term{{s, "anyOf"}, {s, "oneOf"}} {
		if len(t.branches()) > 0 {
			out.terms = append(out.terms, t)
			c.restrict(out, t.branches()...)
		}
	}
	c.include(out, included(s))
	return out
}

// restrict excludes from out the classes that no branch allows.
func (c *comparison) restrict(out *shape, branches ...*js.Schema) {
	for cl := range classCount {
		allows := func(s *js.Schema) bool { return !c.shape(s).excludes[cl] }
		out.excludes[cl] = out.excludes[cl] || !slices.ContainsFunc(branches, allows)
	}
}

func (c *comparison) include(out *shape, parts []*js.Schema) {
	seen := map[term]bool{}
	for _, part := range parts {
		c.restrict(out, part)
		for _, t := range c.shape(part).terms {
			if c.Step(1) && !seen[t] {
				seen[t], out.terms = true, append(out.terms, t)
			}
		}
	}
}

// schemas compares class by class, so that a list of types equals a union of them.
func (c *comparison) schemas(r, w *js.Schema) (out reasons) {
	for cl := classCount - 1; cl >= 0 && len(out) == 0; cl-- {
		out = c.class(r, w, cl)
	}
	return out
}

func (c *comparison) class(r, w *js.Schema, cl class) (out reasons) {
	if is(r, true) || c.shape(w).excludes[cl] || !c.Step(1) {
		return nil
	}
	if c.shape(r).excludes[cl] {
		return because(r, "the writer's schema allows the type %s and the reader's schema does not; "+
			"keep the type, or allow both", typeNames[cl])
	}
	for _, t := range c.shape(r).terms {
		found := c.ask(question{reader: t, writer: w, class: cl})
		if len(found) == 0 && t.union == "oneOf" {
			found = c.ask(question{reader: t, writer: w, class: cl, atMostOne: true})
		}
		out.add(found)
	}
	return out
}

// ask remembers results. A question that recurs while it is open passes; if it then fails, ask
// forgets the questions that passed in the meantime.
func (c *comparison) ask(q question) reasons {
	q.exact = c.exact
	if c.depth == maxCompareDepth {
		c.Step(core.MaxSteps)
	}
	if known, ok := c.results[q]; !c.Step(1) || ok {
		return known
	}
	start := len(c.passed)
	c.results[q], c.passed = nil, append(c.passed, q)
	c.depth++
	out := c.answer(q)
	c.depth--
	if len(out) > 0 {
		c.forgetPassed(start)
		c.results[q] = out
	}
	return out
}

// forgetPassed forgets the questions that have passed, from an index of c.passed on.
func (c *comparison) forgetPassed(start int) {
	for _, q := range c.passed[start:] {
		delete(c.results, q)
	}
	c.passed = c.passed[:start]
}

// answer looks for one term of the writer that implies the reader's term.
func (c *comparison) answer(q question) (out reasons) {
	if q.atMostOne {
		return c.overlap(q.reader, q.writer, q.class)
	}

	// Leniently, any branch of the reader could pass for all of a writer's union.
	byBranch := c.lenient && q.class == classObject && !c.shareProperty(q.writer, q.writer) &&
		slices.ContainsFunc(c.shape(q.writer).terms, func(t term) bool { return t.union != "" })
	if q.reader.union != "" && !byBranch {
		if out = c.someBranch(q); len(out) == 0 {
			return nil
		}
	}
	for _, t := range c.candidates(q) {
		if t.union != "" {
			out = c.everyBranch(q, t)
		} else if q.reader.union == "" {
			out = c.keywords(q.reader.schema, t.schema, q.class)
			out.add(c.declaredElsewhere(q, t))
		} else {
			continue
		}
		if len(out) == 0 {
			return nil
		}
	}
	return out
}

// candidates prefers the writer's terms that declare one of the reader's properties. Against any
// other term, a lenient comparison would take a changed property for a new one.
func (c *comparison) candidates(q question) (related []term) {
	terms := c.shape(q.writer).terms
	if len(terms) == 0 {
		return []term{{schema: anything}}
	}
	for _, t := range terms {
		if !c.Step(1+len(t.schema.Properties)) || t.union != "" || q.reader.union != "" {
			continue
		}
		for name := range t.schema.Properties {
			if q.reader.schema.Properties[name] != nil {
				related = append(related, t)
				break
			}
		}
	}
	if len(related) > 0 {
		return related
	}
	return terms
}

func (c *comparison) someBranch(q question) (closest reasons) {
	related := func(branch *js.Schema) bool { return c.shareProperty(branch, q.writer) }
	tried, onlyRelated := 0, c.lenient && q.class == classObject && slices.ContainsFunc(q.reader.branches(), related)
	for _, branch := range q.reader.branches() {
		if !c.Step(1) || c.shape(branch).excludes[q.class] || onlyRelated && !related(branch) {
			continue
		}
		out := c.class(branch, q.writer, q.class)
		if len(out) == 0 {
			return nil
		}
		if tried++; tried == 1 || len(out) < len(closest) {
			closest = out
		}
	}
	if tried == 1 {
		return closest
	}
	out := because(q.reader.schema, "no branch of %q in the reader's schema reads %s of the "+
		"writer's schema; keep a branch for it", q.reader.union, withoutBase(q.writer.Location))
	out.add(closest)
	return out
}

func (c *comparison) everyBranch(q question, w term) (out reasons) {
	c.enclosing = append(c.enclosing, w)
	defer func() { c.enclosing = c.enclosing[:len(c.enclosing)-1] }()

	start := len(c.passed)
	for _, branch := range w.branches() {
		if c.Step(1) && !c.shape(branch).excludes[q.class] {
			out.add(c.ask(question{reader: q.reader, writer: branch, class: q.class}))
		}
	}

	// A "$ref" elsewhere may lead to the same subschemas without this union around them.
	if c.reliedOn[w] {
		c.forgetPassed(start)
		delete(c.reliedOn, w)
	}
	return out
}
