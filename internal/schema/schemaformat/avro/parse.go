package avro

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// parser builds nodes from JSON, and rewrites that JSON into the normalized form as it goes.
type parser struct {
	types      map[string]*node // named types of the documents before this one
	local      map[string]*node // named types of this document
	defaults   []*field         // checked last, when recursive types are complete
	budget     core.Budget      // for checking all defaults
	lax        bool
	aliasBytes int // that namespaces add to all aliases

	later     map[string]*definition // named types of this document, for a use before the definition
	reordered bool                   // this document has such a use, or repeats a definition

	unchecked  []string
	hasLogical bool
	hasMap     bool
}

// document parses the schema or one reference.
func (p *parser) document(text string) (root *node, normal any, err error) {
	value, err := core.ParseSchemaJSON(text)
	if err != nil {
		return nil, nil, err
	}

	p.local = map[string]*node{}
	p.later = map[string]*definition{}
	p.defaults = nil
	p.reordered = false
	p.findDefinitions(value, "")

	root, normal, err = p.parse(value, "")
	if err != nil {
		return nil, nil, err
	}
	maps.Copy(p.types, p.local)

	for _, f := range p.defaults {
		if err := p.checkDefault(f); err != nil {
			return nil, nil, core.InField(f.name, fmt.Errorf("correct or remove the default: %w", err))
		}
	}
	return root, normal, nil
}

// note records a sentence for Schema.Unchecked.
func (p *parser) note(format string, args ...any) {
	p.unchecked = core.AppendNote(p.unchecked, format, args...)
}

func (p *parser) parse(value any, namespace string) (n *node, normal any, err error) {
	switch value := value.(type) {
	case string:
		if n, err = p.lookUp(value, namespace); err != nil {
			return nil, nil, err
		}
		return n, n.name, nil
	case []any:
		n, err = p.union(value, namespace)
		return n, value, err
	case map[string]any:
		n, err = p.object(value, namespace)
		if len(value) == 1 {
			return n, value["type"], err
		}
		return n, value, err
	}
	return nil, nil, errors.New(`a type is missing; give a name such as "string" or "null", ` +
		"an object, or an array for a union")
}

func (p *parser) lookUp(name, namespace string) (*node, error) {
	if k := slices.Index(kindNames[:kindArray], name); k >= 0 {
		return &node{kind: kind(k), name: name}, nil
	}
	full := fullName(name, namespace)
	if n := cmp.Or(p.local[full], p.types[full], p.local[name], p.types[name]); n != nil {
		return n, nil
	}
	if d := cmp.Or(p.later[full], p.later[name]); d != nil {
		return p.defineEarly(d)
	}
	return nil, fmt.Errorf("unknown type %.200q; define it, or add a reference", name)
}

func (p *parser) union(branches []any, namespace string) (*node, error) {
	n := &node{kind: kindUnion, name: "union", index: map[string]int{}}
	for i := range branches {
		branch, normal, err := p.parse(branches[i], namespace)
		if err != nil {
			return nil, err
		}
		if branch.kind == kindUnion {
			return nil, errors.New("a union contains a union; merge them")
		}
		if err := n.addMember(branch.name); err != nil {
			return nil, err
		}
		n.branches, branches[i] = append(n.branches, branch), normal
	}
	return n, nil
}

func (n *node) addMember(name string) error {
	if _, ok := n.index[name]; ok {
		return fmt.Errorf("%v has %q twice; remove one", n, name)
	}
	n.index[name] = len(n.index)
	return nil
}

func (p *parser) object(object map[string]any, namespace string) (n *node, err error) {
	name, ok := object["type"].(string)
	if !ok {
		return nil, errors.New(`an object does not name its type; give one such as "type": "record"`)
	}
	if name == "error" {
		name = "record"
	}
	n = &node{kind: kind(slices.Index(kindNames, name)), name: name}
	switch {
	case n.kind < 0 || n.kind == kindUnion:
		n, object["type"], err = p.parse(name, namespace)
		return n, err
	case n.kind == kindArray || n.kind == kindMap:
		p.hasMap = p.hasMap || n.kind == kindMap
		key := elementKey(n.kind)
		if object[key] == nil {
			return nil, fmt.Errorf("the %s has no %q; give their type", name, key)
		}
		n.element, object[key], err = p.parse(object[key], namespace)
	case n.named():
		if known := p.definedBefore(object, namespace); known != nil {
			return known, nil
		}
		err = p.define(n, object, namespace)
	}
	if err != nil {
		return nil, err
	}

	n.attributes = typeAttributes(n, object)
	p.setLogical(n, object)
	return n, nil
}

func elementKey(k kind) string {
	if k == kindMap {
		return "values"
	}
	return "items"
}

func (p *parser) define(n *node, object map[string]any, namespace string) (err error) {
	n.name = definedName(object, namespace)
	n.index = map[string]int{}
	if len(n.name) > core.MaxNameBytes {
		return core.ErrName
	}

	namespace, name := splitName(n.name)
	if err := p.checkName(kindNames[n.kind], name); err != nil {
		return err
	}
	if err := p.checkNamespace(namespace); err != nil {
		return err
	}

	if p.local[n.name] != nil || slices.Contains(kindNames[:kindArray], n.name) {
		return fmt.Errorf("the type %q is defined twice; refer to it by name, or rename it", n.name)
	}
	p.local[n.name], object["name"] = n, n.name
	delete(object, "namespace")
	if n.aliases, err = p.aliases(object, namespace); err != nil {
		return err
	}
	for _, alias := range n.aliases {
		_, short := splitName(alias.(string))
		if !p.lax && !isName(short) {
			return fmt.Errorf("invalid alias %.200q; use letters, digits and underscores, and no digit first", alias)
		}
	}

	switch n.kind {
	case kindRecord:
		return p.record(n, object, namespace)
	case kindEnum:
		return p.enum(n, object)
	}
	if n.size = naturalNumber(object["size"]); n.size < 0 {
		return fmt.Errorf(`fixed %s has no valid "size"; give a number of bytes`, n.name)
	}
	return nil
}

func (p *parser) record(n *node, object map[string]any, namespace string) error {
	fields, ok := object["fields"].([]any)
	if !ok {
		return fmt.Errorf(`%v has no "fields"; give an array of them`, n)
	}
	for _, value := range fields {
		object, _ := value.(map[string]any)
		name, _ := object["name"].(string)
		err := cmp.Or(p.checkName("field", name), n.addMember(name))
		if err != nil {
			return err
		}
		if err := p.checkOrder(object); err != nil {
			return core.InField(name, err)
		}

		f := &field{name: name, attributes: fieldAttributes(object)}
		if f.typ, object["type"], err = p.parse(object["type"], namespace); err != nil {
			return core.InField(name, err)
		}
		if f.aliases, err = p.aliases(object, ""); err != nil {
			return core.InField(name, err)
		}
		if f.fallback, f.hasDefault = object["default"]; f.hasDefault {
			p.defaults = append(p.defaults, f)
		}
		n.fields = append(n.fields, f)
	}
	return nil
}

func (p *parser) enum(n *node, object map[string]any) error {
	var ok bool
	if n.symbols, ok = object["symbols"].([]any); !ok {
		return fmt.Errorf(`%v has no "symbols"; give an array of them`, n)
	}
	for _, value := range n.symbols {
		symbol, _ := value.(string)
		if err := cmp.Or(p.checkName("symbol", symbol), n.addMember(symbol)); err != nil {
			return err
		}
	}

	symbol, isText := object["default"].(string)
	if _, ok := n.index[symbol]; ok {
		n.fallback = symbol
	} else if isText && !p.lax {
		return fmt.Errorf("the default of %v is not one of its symbols; correct or remove it", n)
	}
	return nil
}

// checkName checks the name of a type, field or symbol.
func (p *parser) checkName(what, name string) error {
	switch {
	case name == "":
		return fmt.Errorf("the %s has no name; give it one", what)
	case len(name) > core.MaxNameBytes:
		return core.ErrName
	case !p.lax && !isName(name):
		return fmt.Errorf("invalid %s name %q; use letters, digits and underscores, "+
			"and no digit first", what, name)
	}
	return nil
}

// checkNamespace rejects a namespace that Java's Avro cannot parse.
func (p *parser) checkNamespace(namespace string) error {
	if p.lax || namespace == "" {
		return nil
	}
	for part := range strings.SplitSeq(namespace, ".") {
		if !isName(part) {
			return fmt.Errorf("invalid namespace %q; between its dots use letters, digits and "+
				"underscores, and no digit first", namespace)
		}
	}
	return nil
}

// isName accepts the letters of Unicode's first plane, as Java's Avro does.
func isName(name string) bool {
	for i, r := range name {
		allowed := r == '_' || unicode.IsLetter(r) || i > 0 && unicode.IsDigit(r)
		if !allowed || r > math.MaxUint16 {
			return false
		}
	}
	return name != ""
}

// checkOrder rejects a field's sort order that Java's Avro cannot parse.
func (p *parser) checkOrder(object map[string]any) error {
	value, given := object["order"]
	if p.lax || !given {
		return nil
	}

	order, _ := value.(string)
	switch strings.ToLower(order) {
	case "ascending", "descending", "ignore":
		return nil
	}
	return errors.New(`invalid "order"; use "ascending", "descending" or "ignore"`)
}

func (p *parser) aliases(object map[string]any, namespace string) ([]any, error) {
	aliases, ok := object["aliases"].([]any)
	if p.aliasBytes += len(aliases) * len(namespace); p.aliasBytes > core.MaxSchemaBytes {
		return nil, errors.New("the full names of the aliases take more than 1 MiB; remove some")
	}
	for i := 0; ok && i < len(aliases); i++ {
		var alias string
		alias, ok = aliases[i].(string)
		aliases[i] = fullName(alias, namespace)
	}

	value, given := object["aliases"]
	if !ok && given && (value != nil || !p.lax) {
		return nil, errors.New(`invalid "aliases"; give an array of names`)
	}
	return aliases, nil
}

// definedName returns the full name of a record, enum or fixed that is defined within namespace.
func definedName(object map[string]any, namespace string) string {
	if own, ok := object["namespace"].(string); ok {
		namespace = own
	}
	name, _ := object["name"].(string)
	return fullName(name, namespace)
}

func fullName(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return strings.TrimPrefix(name, ".")
	}
	return namespace + "." + name
}

func splitName(full string) (namespace, name string) {
	dot := strings.LastIndexByte(full, '.')
	return full[:max(dot, 0)], full[dot+1:]
}

// naturalNumber returns -1 unless value is a whole number that is not negative.
func naturalNumber(value any) int {
	number, _ := value.(json.Number)
	n, err := strconv.ParseUint(string(number), 10, 31)
	if err != nil {
		return -1
	}
	return int(n)
}
