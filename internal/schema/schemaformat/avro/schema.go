// Package avro implements the Avro format with bounds on time and memory, which general Avro
// libraries lack. A program that decodes into Go values gives Schema.Standalone to such a library,
// and calls Schema.Check before the library sees a payload.
package avro

import (
	"errors"
	"fmt"
	"sync"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

type kind int

const (
	kindNull kind = iota
	kindBoolean
	kindInt
	kindLong
	kindFloat
	kindDouble
	kindBytes
	kindString
	kindArray
	kindMap
	kindUnion
	kindRecord
	kindEnum
	kindFixed
)

var kindNames = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string",
	"array", "map", "union", "record", "enum", "fixed"}

// node is a type. All uses of a named type share one node.
type node struct {
	kind     kind
	name     string // the full name, or the kind's name; also the tag in a union
	aliases  []any  // full names
	fields   []*field
	branches []*node
	symbols  []any
	index    map[string]int // position of each field, branch or symbol
	element  *node          // of an array or map
	size     int            // of a fixed
	fallback any            // an enum's default symbol, or nil

	attributes map[string]any // the doc and custom attributes, which do not change the encoding
	imported   bool           // a reference defines this named type

	logical          string // set only if it suits the type
	precision, scale int
	largest          []byte // a decimal's highest unscaled value; nil if that is not checked
	smallest         []byte
	time             *timeType
	bigDecimal       bool // it is checked, but shown as the bytes that it is
}

type field struct {
	name       string
	aliases    []any
	typ        *node
	fallback   any
	hasDefault bool           // and the default is a value of the type
	attributes map[string]any // the doc, default, order and custom attributes, as written
}

func (n *node) named() bool { return n.kind >= kindRecord }

// optional returns the other branch of a union of null and one type, and nil for other unions.
func (n *node) optional() *node {
	if i, ok := n.index["null"]; ok && len(n.branches) == 2 {
		return n.branches[1-i]
	}
	return nil
}

// String describes the type for an error.
func (n *node) String() string {
	switch {
	case n.kind == kindUnion && len(n.branches) <= 10:
		return fmt.Sprintf("union %q", core.SortedKeys(n.index))
	case n.kind == kindFixed:
		return fmt.Sprintf("fixed %s of %d bytes", n.name, n.size)
	case n.named():
		return kindNames[n.kind] + " " + n.name
	}
	return n.name
}

// Schema is a parsed Avro schema. It is safe for concurrent use.
type Schema struct {
	root       *node
	text       string
	digest     [32]byte
	lookupKey  func() [32]byte
	unchecked  []string
	hasLogical bool
	hasMap     bool

	rival *Schema   // the other reading if a type has two definitions, and otherwise nil
	clash typeClash // the first such type
}

// Parse parses a schema. With Lax it accepts any name and ignores wrong defaults, as it always does
// in references, which a registry has accepted before.
func Parse(src core.Source) (*Schema, error) {
	src, err := src.Clean()
	if err != nil {
		return nil, err
	}

	p := parser{types: map[string]*node{}, lax: true, budget: core.Budget{Visits: core.MaxSteps}}
	for _, ref := range src.References {
		if _, _, err := p.document(blankComments(ref.Text)); err != nil {
			return nil, fmt.Errorf("reference %q: %w", ref.Name, err)
		}
	}
	for _, n := range p.types {
		n.imported = true
	}

	p.lax = src.Lax
	src.Text = blankComments(src.Text)
	root, normal, err := p.document(src.Text)
	if err != nil {
		return nil, err
	}
	if p.reordered {
		// Only Java reads such a text, so registries store one that defines each type at its first use.
		w := fullWriter{written: map[*node]bool{}, importsByName: true}
		ordered := w.write(root)
		if _, size := core.HashJSON(ordered); size > core.MaxSchemaBytes {
			return nil, errors.New("with its names in full, the schema is larger than 1 MiB; define each type once, at its first use")
		}

		src.Text = string(core.AppendJSON(nil, ordered))
		return Parse(src)
	}

	text, err := core.CompactJSON([]byte(src.Text))
	if err != nil {
		return nil, err
	}
	digest, _ := core.HashJSON(normal)
	s := &Schema{
		root:       root,
		text:       string(text),
		digest:     digest,
		lookupKey:  sync.OnceValue(func() [32]byte { return lookupKey(root) }),
		unchecked:  p.unchecked,
		hasLogical: p.hasLogical,
		hasMap:     p.hasMap,
	}
	if err := s.checkClashes(src); err != nil {
		return nil, err
	}
	return s, nil
}

// LookupKey returns a hash that is equal for schemas that Confluent's registry holds equal, whether a
// type comes from a reference or is written out. It is never stored.
func (s *Schema) LookupKey() [32]byte { return s.lookupKey() }

// Unchecked returns a sentence for each part of the schema that has no effect on validation.
func (s *Schema) Unchecked() []string { return s.unchecked }

// Text returns the schema as compact JSON.
func (s *Schema) Text() string { return s.text }

// Digest returns a hash of the normalized form.
func (s *Schema) Digest() [32]byte { return s.digest }

// RecordName returns the full name of the schema's type, or of the payload's branch of a union.
func (s *Schema) RecordName(payload []byte) (name string, err error) {
	n := s.root
	if n.kind == kindUnion {
		r := reader{data: payload}
		if n, err = r.branch(n); err != nil {
			return "", err
		}
	}
	if !n.named() {
		return "", fmt.Errorf("the type %v has no record name; use a record", n)
	}
	return n.name, nil
}

// Standalone returns a text for an Avro library. It includes the types of the references, and omits
// wrong defaults, docs and custom attributes.
func (s *Schema) Standalone() string {
	return string(core.AppendJSON(nil, s.root.declare(map[*node]bool{})))
}

func (n *node) declare(declared map[*node]bool) any {
	if declared[n] || n.kind <= kindString && n.logical == "" {
		return n.name
	}
	out := map[string]any{"type": kindNames[n.kind]}
	if n.named() {
		declared[n] = true
		out["namespace"], out["name"] = splitName(n.name)
		out["aliases"] = n.aliases
	}
	if n.logical != "" {
		out["logicalType"] = n.logical
	}
	if n.logical == "decimal" {
		out["precision"], out["scale"] = n.precision, n.scale
	}
	var members []any
	switch n.kind {
	case kindUnion:
		for _, branch := range n.branches {
			members = append(members, branch.declare(declared))
		}
		return members
	case kindRecord:
		for _, f := range n.fields {
			members = append(members, f.declare(declared))
		}
		out["fields"] = members
	case kindArray, kindMap:
		out[elementKey(n.kind)] = n.element.declare(declared)
	case kindFixed:
		out["size"] = n.size
	case kindEnum:
		out["symbols"] = n.symbols
		if n.fallback != nil {
			out["default"] = n.fallback
		}
	}
	return out
}

func (f *field) declare(declared map[*node]bool) any {
	out := map[string]any{"name": f.name, "aliases": f.aliases, "type": f.typ.declare(declared)}
	if f.hasDefault {
		out["default"] = f.fallback
	}
	return out
}
