package jsonschema

import (
	"reflect"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// A list of values with a title for each is written as "oneOf" or "anyOf", with a "const" in each branch. A
// value would visit every branch, so a few dozen values of a long list would use up a record's budget.

// minLabelled is the number of such branches from which they are joined.
const minLabelled = 8

// hasLabelledLists reports whether joinLabelledLists may change anything.
func (c *compiled) hasLabelledLists() bool {
	return slices.ContainsFunc(c.subschemas, func(s *js.Schema) bool {
		return countLabelled(s.AnyOf) >= minLabelled || countLabelled(s.OneOf) >= minLabelled
	})
}

func countLabelled(union []*js.Schema) (count int) {
	for _, branch := range union {
		if onlyListsValues(branch) {
			count++
		}
	}
	return count
}

// joinLabelledLists replaces the branches of a union that only list values by one "enum". No verdict changes.
func (c *compiled) joinLabelledLists() {
	for _, s := range slices.Clone(c.subschemas) {
		s.AnyOf = c.joinLabelled(s, s.AnyOf)
		s.OneOf = c.joinLabelled(s, s.OneOf)
	}
}

// joinLabelled returns the branches of one union of parent.
func (c *compiled) joinLabelled(parent *js.Schema, union []*js.Schema) []*js.Schema {
	if countLabelled(union) < minLabelled {
		return union
	}

	var others []*js.Schema
	joined := &js.Enum{}
	taken := map[string]bool{}

	for _, branch := range union {
		if !onlyListsValues(branch) {
			others = append(others, branch)
			continue
		}

		values := matchingValues(branch)
		if slices.ContainsFunc(values, func(value any) bool { return taken[valueKey(value)] }) {
			// "oneOf" must see that two branches have the value.
			others = append(others, branch)
			continue
		}

		for _, value := range values {
			taken[valueKey(value)] = true
		}
		joined.Values = append(joined.Values, values...)
	}

	list := c.blank(parent)
	list.Enum = joined
	return append(others, list)
}

// matchingValues returns all values that match a subschema which only lists values.
func matchingValues(s *js.Schema) []any {
	var listed []any
	if s.Enum != nil {
		listed = slices.Clone(s.Enum.Values)
	} else {
		listed = []any{*s.Const}
	}

	allowed := allowedValues(s)
	return slices.DeleteFunc(listed, func(value any) bool {
		key := valueKey(value)
		return !allowed[key] || !typeAllows(s, classOfKey(key))
	})
}

// listFields are the fields of a subschema that list its values, or that demand nothing.
var listFields = []string{
	"Const", "Enum", "Types",
	"DraftVersion", "Location", "Title", "Description", "Default", "Comment", "ReadOnly", "WriteOnly", "Examples", "Deprecated",
}

// onlyListsValues reports whether s has "const" or "enum", and beside them demands at most a type.
func onlyListsValues(s *js.Schema) bool {
	if s.Const == nil && s.Enum == nil {
		return false
	}

	// Any other field counts as a demand, also one that a later version of the library adds.
	for field, value := range reflect.ValueOf(s).Elem().Fields() {
		if field.IsExported() && !value.IsZero() && !slices.Contains(listFields, field.Name) {
			return false
		}
	}
	return true
}
