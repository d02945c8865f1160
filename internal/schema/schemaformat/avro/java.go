package avro

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// This file has what Java's parser takes beyond the specification: comments, the use of a type before
// its definition, a repeated definition, and some defaults that are no values of their types.

// blankComments replaces comments by spaces, so that errors keep their lines and columns.
func blankComments(text string) string {
	out := []byte(text)
	for i := 0; i < len(out); i++ {
		if out[i] == '"' {
			i = core.StringEnd(out, i)
			continue
		}
		if out[i] != '/' {
			continue
		}

		length := commentLength(text[i:])
		if length == 0 {
			// This slash begins no complete comment, so the JSON parser will stop here.
			break
		}
		for j := i; j < i+length; j++ {
			if out[j] != '\n' {
				out[j] = ' '
			}
		}
	}
	return string(out)
}

// commentLength returns the length of the comment with which text begins, or 0.
func commentLength(text string) int {
	if strings.HasPrefix(text, "//") {
		line, _, _ := strings.Cut(text, "\n")
		return len(line)
	}

	rest, opened := strings.CutPrefix(text, "/*")
	if !opened {
		return 0
	}
	body, _, closed := strings.Cut(rest, "*/")
	if !closed {
		return 0
	}
	return len("/*") + len(body) + len("*/")
}

// definition is the first record, enum or fixed of a name in a document.
type definition struct {
	object    map[string]any
	namespace string // the one around it
	early     bool   // it was parsed at a use, and the parser has not come to its own place yet
}

// findDefinitions fills p.later.
func (p *parser) findDefinitions(value any, namespace string) {
	if branches, isUnion := value.([]any); isUnion {
		for _, branch := range branches {
			p.findDefinitions(branch, namespace)
		}
		return
	}

	object, _ := value.(map[string]any)
	switch object["type"] {
	case "array":
		p.findDefinitions(object["items"], namespace)
	case "map":
		p.findDefinitions(object["values"], namespace)
	case "record", "error", "enum", "fixed":
		name := definedName(object, namespace)
		if p.later[name] != nil || len(name) > core.MaxNameBytes {
			return
		}
		p.later[name] = &definition{object: object, namespace: namespace}

		inner, _ := splitName(name)
		fields, _ := object["fields"].([]any)
		for _, value := range fields {
			field, _ := value.(map[string]any)
			p.findDefinitions(field["type"], inner)
		}
	}
}

// defineEarly parses a definition that comes after its first use.
func (p *parser) defineEarly(d *definition) (*node, error) {
	p.reordered = true

	// The parser rewrites the name, which must still be found when it comes to the definition's place.
	n, err := p.object(maps.Clone(d.object), d.namespace)
	d.early = true
	return n, err
}

// definedBefore returns the type of a definition that needs no parsing, or nil.
func (p *parser) definedBefore(object map[string]any, namespace string) *node {
	name := definedName(object, namespace)
	known, first := p.local[name], p.later[name]
	if known == nil || first == nil {
		return nil
	}

	if first.early {
		// This is the place of a definition that was parsed at its first use.
		first.early = false
		return known
	}

	// An enum or fixed may be defined again in the same words.
	spelling := []string{"name", "namespace"}
	if known.kind != kindRecord && reflect.DeepEqual(without(object, spelling), without(first.object, spelling)) {
		p.reordered = true
		return known
	}
	return nil
}

// checkDefault sets f.hasDefault. It returns an error for a default that Java's parser rejects.
func (p *parser) checkDefault(f *field) error {
	_, isText := f.fallback.(string)
	isQuotedNumber := isText && isFloat(f.typ) && f.unquoteDefault()

	e := encoder{budget: &p.budget}
	err := e.value(f.typ, f.fallback, styleDefault, 0)
	if !p.lax && !isQuotedNumber && !p.hasShapeOf(f.typ, f.fallback, 0) {
		if p.budget.Visits < 0 {
			return core.ErrElements
		}
		return cmp.Or(err, error(typeError{f.typ}))
	}

	f.hasDefault = err == nil
	if !f.hasDefault {
		p.note("the default of field %.200q is not a value of its type, so the field counts as having none", f.name)
	}
	return nil
}

// unquoteDefault reads the default of a float or double from a string, as Java does, and reports
// whether it is a number.
func (f *field) unquoteDefault() bool {
	text := strings.TrimPrefix(f.fallback.(string), "+")
	if text == "NaN" || text == "Infinity" || text == "-Infinity" {
		f.fallback = text
		return true
	}

	v, err := strconv.ParseFloat(strings.TrimRight(text, "fFdD"), 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		return false
	}
	f.fallback = json.Number(strconv.FormatFloat(v, 'g', -1, 64))
	f.attributes["default"] = f.fallback
	return true
}

func isFloat(n *node) bool { return n.kind == kindFloat || n.kind == kindDouble }

// hasShapeOf reports whether a default is the kind of JSON that its type needs. Java asks no more: it
// takes any string for an enum, a fixed or bytes.
func (p *parser) hasShapeOf(n *node, value any, depth int) bool {
	if depth > core.MaxDepth || !p.budget.Spend(1) {
		return false
	}

	lacksShape := func(item any) bool { return !p.hasShapeOf(n.element, item, depth+1) }
	switch n.kind {
	case kindBytes, kindEnum, kindFixed:
		_, isText := value.(string)
		return isText
	case kindFloat, kindDouble:
		_, isNumber := value.(json.Number)
		return isNumber
	case kindUnion:
		return slices.ContainsFunc(n.branches, func(b *node) bool { return p.hasShapeOf(b, value, depth) })
	case kindArray:
		items, isArray := value.([]any)
		return isArray && !slices.ContainsFunc(items, lacksShape)
	case kindMap:
		entries, isObject := value.(map[string]any)
		return isObject && !slices.ContainsFunc(slices.Collect(maps.Values(entries)), lacksShape)
	case kindRecord:
		return p.hasShapeOfRecord(n, value, depth+1)
	}

	e := encoder{budget: &p.budget}
	return e.value(n, value, styleDefault, depth) == nil
}

func (p *parser) hasShapeOfRecord(n *node, value any, depth int) bool {
	object, isObject := value.(map[string]any)
	if !isObject {
		return false
	}

	for _, f := range n.fields {
		member, given := object[f.name]
		if !given {
			member, given = f.attributes["default"]
		}
		if !given || !p.hasShapeOf(f.typ, member, depth) {
			return false
		}
	}
	return true
}
