package avro

import (
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// The attributes that Java's Avro does not keep as custom ones.
var (
	typeKeywords  = []string{"type", "name", "namespace", "aliases", "doc", "fields", "items", "values", "size", "symbols"}
	fieldKeywords = []string{"type", "name", "aliases", "doc", "order"}
)

// typeAttributes returns the custom attributes of a type, and the doc of a named one.
func typeAttributes(n *node, object map[string]any) map[string]any {
	attributes := without(object, typeKeywords)
	if doc, ok := object["doc"].(string); ok && n.named() {
		attributes["doc"] = doc
	}
	return attributes
}

// fieldAttributes returns a field's doc, default, custom attributes, and an order that is not the usual.
func fieldAttributes(object map[string]any) map[string]any {
	attributes := without(object, fieldKeywords)
	if doc, ok := object["doc"].(string); ok {
		attributes["doc"] = doc
	}
	if order, ok := object["order"].(string); ok && !strings.EqualFold(order, "ascending") {
		attributes["order"] = strings.ToLower(order)
	}
	return attributes
}

func without(object map[string]any, keywords []string) map[string]any {
	rest := map[string]any{}
	for key, value := range object {
		if !slices.Contains(keywords, key) {
			rest[key] = value
		}
	}
	return rest
}

// lookupKey hashes the schema with all its types written out.
func lookupKey(root *node) [32]byte {
	w := fullWriter{written: map[*node]bool{}}
	key, _ := core.HashJSON(core.WithExactNumbers(w.write(root)))
	return key
}

// fullWriter turns types back into JSON with all their attributes. It defines each at its first use.
type fullWriter struct {
	written       map[*node]bool
	importsByName bool // the types of references are only named
}

func (w fullWriter) write(n *node) any {
	isPlain := n.kind <= kindString && len(n.attributes) == 0
	if isPlain || w.written[n] || n.imported && w.importsByName {
		return n.name
	}
	if n.kind == kindUnion {
		var branches []any
		for _, branch := range n.branches {
			branches = append(branches, w.write(branch))
		}
		return branches
	}

	out := map[string]any{"type": kindNames[n.kind]}
	maps.Copy(out, n.attributes)
	if n.named() {
		w.written[n] = true
		out["namespace"], out["name"] = splitName(n.name)
		setAliases(out, n.aliases)
	}

	switch n.kind {
	case kindRecord:
		out["fields"] = w.writeFields(n)
	case kindArray, kindMap:
		out[elementKey(n.kind)] = w.write(n.element)
	case kindFixed:
		out["size"] = n.size
	case kindEnum:
		out["symbols"] = n.symbols
	}
	return out
}

func (w fullWriter) writeFields(record *node) []any {
	var fields []any
	for _, f := range record.fields {
		out := map[string]any{"name": f.name, "type": w.write(f.typ)}
		maps.Copy(out, f.attributes)
		setAliases(out, f.aliases)
		fields = append(fields, out)
	}
	return fields
}

// setAliases adds aliases as the set that they are.
func setAliases(object map[string]any, aliases []any) {
	if len(aliases) == 0 {
		return
	}

	sorted := slices.Clone(aliases)
	slices.SortFunc(sorted, func(a, b any) int { return strings.Compare(a.(string), b.(string)) })
	object["aliases"] = slices.Compact(sorted)
}

// javaString is the attribute that Avro's Java compiler adds with its option stringType.
const javaString = "avro.java.string"

// WithoutJavaStrings returns the schema's text without javaString, and false if it has none.
func (s *Schema) WithoutJavaStrings() (text string, changed bool) {
	if !strings.Contains(s.text, javaString) {
		return "", false
	}

	document, _ := core.ParseSchemaJSON(s.text) // Parse has taken the text
	dropJavaStrings(document)
	return string(core.AppendJSON(nil, document)), true
}

// dropJavaStrings removes javaString from a type or field, and from all within it.
func dropJavaStrings(value any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			dropJavaStrings(item)
		}
	case map[string]any:
		delete(value, javaString)
		for _, key := range []string{"type", "fields", "items", "values"} {
			dropJavaStrings(value[key])
		}
	}
}
