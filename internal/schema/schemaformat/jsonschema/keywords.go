package jsonschema

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// class is one of the disjoint sets into which the keyword "type" divides values.
type class int

const (
	classNull class = iota
	classBoolean
	classInteger
	classFraction
	classString
	classArray
	classObject
	classCount
)

var typeNames = [classCount]string{
	"null", "boolean", "integer", "number", "string", "array", "object",
}

// anything and nothing stand for the schemas true and false.
var anything, nothing = &js.Schema{Bool: new(true)}, &js.Schema{Bool: new(false)}

func is(s *js.Schema, value bool) bool { return s.Bool != nil && *s.Bool == value }

// hasOnlyRef reports whether s has a $ref in a draft that ignores the keywords beside it.
func hasOnlyRef(s *js.Schema) bool { return s.Ref != nil && s.DraftVersion < 2019 }

// typeAllows reports whether the keyword "type" of s allows the class.
func typeAllows(s *js.Schema, c class) bool {
	if s.Types == nil {
		return !is(s, false)
	}
	var wanted js.Types
	wanted.Add(typeNames[c])
	if c == classInteger {
		wanted.Add("number")
	}
	return *s.Types&wanted != 0
}

// hasRareKeywords reports whether s has one of the constraints that few schemas use.
func hasRareKeywords(s *js.Schema) bool {
	return s.UniqueItems || s.MultipleOf != nil || s.MinProperties != nil || s.MaxProperties != nil ||
		len(s.PatternProperties)+len(dependencies(s)) > 0 || len(present(
		s.Not, s.If, s.Contains, s.PropertyNames, s.UnevaluatedItems, s.UnevaluatedProperties)) > 0
}

// constrains reports whether s has a constraint besides "type", references and unions.
func constrains(s *js.Schema) bool {
	prefix, rest := items(s)
	return !hasOnlyRef(s) && (hasRareKeywords(s) || s.Enum != nil || s.Const != nil ||
		len(s.Properties)+len(s.Required)+len(prefix) > 0 || rest != anything ||
		s.AdditionalProperties != nil || s.Pattern != nil ||
		len(present(s.MinItems, s.MaxItems, s.MinLength, s.MaxLength)) > 0 ||
		len(present(s.Minimum, s.Maximum, s.ExclusiveMinimum, s.ExclusiveMaximum)) > 0)
}

func present[T any](pointers ...*T) []*T {
	return slices.DeleteFunc(pointers, func(p *T) bool { return p == nil })
}

// included returns the subschemas that a value of s must match too.
func included(s *js.Schema) []*js.Schema {
	all := append(present(s.Ref, s.RecursiveRef), s.AllOf...)
	if s.DynamicRef != nil {
		all = append(all, s.DynamicRef.Ref)
	}
	return all
}

// applied returns all subschemas that s applies to the value itself.
func applied(s *js.Schema) []*js.Schema {
	all := slices.Concat(included(s), s.AnyOf, s.OneOf, present(s.Not, s.If, s.Then, s.Else))
	byName := dependencies(s)
	for _, name := range core.SortedKeys(byName) {
		all = append(all, present(byName[name].schema)...)
	}
	return all
}

// dependency is what the presence of a property demands of its object.
type dependency struct {
	required []string
	schema   *js.Schema
}

func dependencies(s *js.Schema) map[string]dependency {
	all := map[string]dependency{}
	for name, value := range s.Dependencies {
		required, _ := value.([]string)
		schema, _ := value.(*js.Schema)
		all[name] = dependency{required, schema}
	}
	for name, required := range s.DependentRequired {
		all[name] = dependency{required, all[name].schema}
	}
	for name, schema := range s.DependentSchemas {
		all[name] = dependency{all[name].required, schema}
	}
	return all
}

// asSchema converts a keyword that is absent, a boolean or a schema.
func asSchema(value any) *js.Schema {
	if s, _ := value.(*js.Schema); s != nil {
		return s
	}
	if value == false {
		return nothing
	}
	return anything
}

// items returns the schemas of an array's first items and of the others, in any draft.
func items(s *js.Schema) (prefix []*js.Schema, rest *js.Schema) {
	switch value := s.Items.(type) {
	case []*js.Schema:
		return value, asSchema(s.AdditionalItems)
	case *js.Schema:
		return nil, value
	}
	return s.PrefixItems, asSchema(s.Items2020)
}

// allowedValues returns the valueKey of each value that "enum" and "const" allow, or nil for all.
func allowedValues(s *js.Schema) map[string]bool {
	if s.Enum == nil && s.Const == nil || hasOnlyRef(s) {
		return nil
	}
	if s.Enum == nil {
		return map[string]bool{valueKey(*s.Const): true}
	}
	keys := map[string]bool{}
	for _, value := range s.Enum.Values {
		keys[valueKey(value)] = true
	}
	if s.Const != nil {
		only := valueKey(*s.Const)
		maps.DeleteFunc(keys, func(key string, _ bool) bool { return key != only })
	}
	return keys
}

// valueKey returns the same JSON for equal values, such as 1 and 1.0.
func valueKey(value any) string { return string(core.AppendJSON(nil, normalValue(value))) }

func normalValue(value any) any {
	switch value := value.(type) {
	case json.Number:
		return json.Number(normalNumber(string(value)))
	case []any:
		out := make([]any, len(value))
		for i, item := range value {
			out[i] = normalValue(item)
		}
		return out
	case map[string]any:
		out := make(map[string]any, len(value))
		for key, item := range value {
			out[key] = normalValue(item)
		}
		return out
	}
	return value
}

// normalNumber writes a small integer in full, and any other number as digits and an exponent.
func normalNumber(number string) string {
	mantissa, power, _ := strings.Cut(strings.ToLower(number), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	padded := strings.TrimLeft(whole+fraction, "-0")
	if padded == "" {
		return "0"
	}
	digits := strings.TrimRight(padded, "0")
	exponent, _ := strconv.Atoi(power) // Atoi returns 0 if there is no exponent.
	exponent += len(padded) - len(digits) - len(fraction)
	if number[0] == '-' {
		digits = "-" + digits
	}
	if 0 <= exponent && exponent < 20 {
		return digits + strings.Repeat("0", exponent)
	}
	return digits + "e" + strconv.Itoa(exponent)
}

func classOfKey(key string) class {
	c := classOfByte(key[0])
	if c == classInteger && strings.Contains(key, "e-") {
		return classFraction
	}
	return c
}

// classOfByte classifies a value by its first byte, and so takes every number for an integer.
func classOfByte(first byte) class {
	switch first {
	case '"':
		return classString
	case '{':
		return classObject
	case '[':
		return classArray
	case 't', 'f':
		return classBoolean
	case 'n':
		return classNull
	}
	return classInteger
}
