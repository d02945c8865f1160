package avro

import (
	"slices"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// Compare returns why reader cannot read writer's data by Avro's rules of schema resolution.
func Compare(reader, writer *Schema) []string {
	return resolveSchemas(reader, writer, func(string, *node, *node) {}).Reasons()
}

// resolveSchemas compares two schemas, and calls visit for each type of the writer with the type that reads it.
func resolveSchemas(reader, writer *Schema, visit func(where string, r, w *node)) *comparison {
	c := &comparison{visit: visit}
	c.types("the top-level type", reader.root, writer.root)
	c.records.Each(c.fields)
	return c
}

type comparison struct {
	core.Comparison
	records core.Pairs[*node]
	visit   func(where string, r, w *node)
}

func (c *comparison) types(where string, reader, w *node) {
	if !c.Step(1) {
		return
	}
	if w.kind == kindUnion {
		for _, branch := range w.branches {
			c.types(where, reader, branch)
		}
		return
	}

	r := c.resolve(reader, w)
	if r != nil {
		c.visit(where, r, w)
	}

	switch {
	case r == nil && reader.named() && reader.kind == w.kind && reader.size == w.size:
		c.Addf("%s is %v in the reader's schema and %v in the writer's schema; "+
			"keep the name, or add an alias", where, reader, w)
	case r == nil:
		c.Addf("%s is %v in the reader's schema, which cannot read the %v of the writer's schema; "+
			"keep the type, or add a new field with a default", where, reader, w)
	case r.kind == kindRecord:
		c.records.Add(r, w)
	case r.element != nil:
		c.types(where, r.element, w.element)
	case r.kind == kindEnum && r.fallback == nil:
		c.symbols(where, r, w)
	case r.logical == "decimal" && w.logical == "decimal" &&
		(r.scale != w.scale || r.precision < w.precision):
		c.Addf("%s is decimal(%d,%d) in the reader's schema and decimal(%d,%d) in the writer's "+
			"schema; keep the precision and the scale", where, r.precision, r.scale, w.precision, w.scale)
	}
}

// resolve returns r or the branch of r that reads w, or nil.
func (c *comparison) resolve(r, w *node) *node {
	if r.kind != kindUnion {
		if c.Step(1+len(r.aliases)) && matches(r, w) {
			return r
		}
		return nil
	}
	if i, ok := r.index[w.name]; ok && matches(r.branches[i], w) {
		return r.branches[i]
	}
	for _, branch := range r.branches {
		if c.resolve(branch, w) != nil {
			return branch
		}
	}
	return nil
}

func matches(r, w *node) bool {
	switch w.kind {
	case kindInt, kindLong, kindFloat:
		return w.kind <= r.kind && r.kind <= kindDouble
	case kindString, kindBytes:
		return r.kind == kindString || r.kind == kindBytes
	}
	_, readerName := splitName(r.name)
	_, writerName := splitName(w.name)
	return r.kind == w.kind && r.size == w.size &&
		(readerName == writerName || slices.Contains(r.aliases, any(w.name)))
}

func (c *comparison) symbols(where string, r, w *node) {
	c.Step(len(w.symbols))
	for _, symbol := range w.symbols {
		if _, ok := r.index[symbol.(string)]; !ok {
			c.Addf("%s has the symbol %q in the writer's schema but not in the reader's schema; "+
				"keep the symbols, or give %v a default", where, symbol, r)
		}
	}
}

func (c *comparison) fields(r, w *node) {
	for _, f := range r.fields {
		if !c.Step(1 + len(f.aliases)) {
			return
		}
		i, ok := w.index[f.name]
		for j := 0; !ok && j < len(f.aliases); j++ {
			i, ok = w.index[f.aliases[j].(string)]
		}
		where := `field "` + f.name + `" of ` + r.name
		if ok {
			c.types(where, f.typ, w.fields[i].typ)
		} else if !f.hasDefault {
			c.Addf("%s has no default in the reader's schema and is missing from the writer's "+
				"schema; give it a default, or have it in both", where)
		}
	}
}
