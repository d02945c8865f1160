package jsonschema

import (
	"cmp"
	"maps"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/rawjson"
)

type arrayRule struct {
	prefix             []*plan
	rest               *plan
	minItems, maxItems *int
}

func (p *planner) newArrayRule(s *js.Schema) rule {
	prefix, rest := items(s)
	if len(prefix) == 0 && rest == anything && s.MinItems == nil && s.MaxItems == nil {
		return always
	}

	r := &arrayRule{rest: p.later(rest), minItems: s.MinItems, maxItems: s.MaxItems}
	for _, sub := range prefix {
		r.prefix = append(r.prefix, p.later(sub))
	}
	return r
}

func (r *arrayRule) holds(s *scanner, array rawjson.Token) bool {
	count := 0
	for item := s.first(array); item != rawjson.None; item = s.Next(item) {
		itemPlan := r.rest
		if count < len(r.prefix) {
			itemPlan = r.prefix[count]
		}
		if !s.matches(itemPlan, item) {
			return false
		}
		count++
	}
	return within(count, r.minItems, r.maxItems)
}

type containsRule struct {
	wanted      *plan
	least, most *int
}

func (p *planner) newContainsRule(s *js.Schema) rule {
	if s.Contains == nil {
		return always
	}
	return &containsRule{wanted: p.later(s.Contains), least: cmp.Or(s.MinContains, new(1)), most: s.MaxContains}
}

func (r *containsRule) holds(s *scanner, array rawjson.Token) bool {
	count := 0
	for item := s.first(array); item != rawjson.None && !s.hasGivenUp(); item = s.Next(item) {
		if s.matches(r.wanted, item) {
			count++
		}
	}
	return within(count, r.least, r.most)
}

// uniqueRule is "uniqueItems".
type uniqueRule struct{}

func newUniqueRule(s *js.Schema) rule {
	if !s.UniqueItems {
		return always
	}
	return uniqueRule{}
}

func (uniqueRule) holds(s *scanner, array rawjson.Token) bool {
	start := len(s.hashes)
	for item := s.first(array); item != rawjson.None && !s.hasGivenUp(); item = s.Next(item) {
		s.hashes = append(s.hashes, s.hash(item))
	}

	// Items with the same hash are most likely equal, but that takes the library to prove.
	return s.popDistinct(start) || s.giveUp()
}

type objectRule struct {
	properties map[string]property
	few        []property // the same, unless they are more than maxFewProperties
	required   int        // how many of them are
	patterns   []patternProperty
	additional *plan
	names      *plan // may be nil

	minProperties, maxProperties *int
}

// maxFewProperties is up to how many names it is quicker to compare a name with each than to hash it.
const maxFewProperties = 8

type property struct {
	name       string
	plan       *plan // nil if the name is only required
	isRequired bool
}

type patternProperty struct {
	pattern js.Regexp
	plan    *plan
}

func (p *planner) newObjectRule(s *js.Schema) rule {
	additional := asSchema(s.AdditionalProperties)
	namesMembers := len(s.Properties)+len(s.Required)+len(s.PatternProperties) > 0
	limitsOthers := additional != anything || s.PropertyNames != nil
	limitsCount := s.MinProperties != nil || s.MaxProperties != nil
	if !namesMembers && !limitsOthers && !limitsCount {
		return always
	}

	r := &objectRule{
		properties: map[string]property{}, additional: p.later(additional),
		minProperties: s.MinProperties, maxProperties: s.MaxProperties,
	}
	if s.PropertyNames != nil {
		r.names = p.later(s.PropertyNames)
	}

	for name, sub := range s.Properties {
		r.properties[name] = property{name: name, plan: p.later(sub)}
	}
	for _, name := range s.Required {
		if known := r.properties[name]; !known.isRequired {
			r.properties[name] = property{name: name, plan: known.plan, isRequired: true}
			r.required++
		}
	}
	if len(r.properties) <= maxFewProperties {
		r.few = slices.Collect(maps.Values(r.properties))
	}

	for re, sub := range s.PatternProperties {
		r.patterns = append(r.patterns, patternProperty{re, p.later(sub)})
	}
	return r
}

func (r *objectRule) holds(s *scanner, object rawjson.Token) bool {
	var count, required int

	for name := s.first(object); name != rawjson.None; name = s.Next(name) {
		if r.names != nil && !s.matches(r.names, name) {
			return false
		}

		text := s.text(name)
		declared := r.property(text)
		if !r.takesMember(s, text, declared.plan, s.ValueOf(name)) {
			return false
		}

		// To count is enough, since the scanner has seen that no name repeats.
		count++
		if declared.isRequired {
			required++
		}
	}
	return required == r.required && within(count, r.minProperties, r.maxProperties)
}

// property returns the zero value for a name that is neither declared nor required.
func (r *objectRule) property(name []byte) property {
	if len(r.properties) > maxFewProperties {
		return r.properties[string(name)]
	}

	for i := range r.few {
		if r.few[i].name == string(name) {
			return r.few[i]
		}
	}
	return property{}
}

// takesMember checks a member against its plan in "properties", which may be nil, and against those of the patterns.
func (r *objectRule) takesMember(s *scanner, name []byte, declared *plan, value rawjson.Token) bool {
	if declared != nil && !s.matches(declared, value) {
		return false
	}

	isAdditional := declared == nil
	for _, p := range r.patterns {
		if !s.finds(p.pattern, name) {
			continue
		}
		if !s.matches(p.plan, value) {
			return false
		}
		isAdditional = false
	}
	return !isAdditional || s.matches(r.additional, value)
}

// memberRule is about one member of an object, and does not look into the others.
type memberRule struct {
	name string
	// value is what the member must match if it is there. With nil it must be there, and may be anything.
	value *plan
}

func hasMember(name string) rule { return &memberRule{name: name} }

func (r *memberRule) holds(s *scanner, object rawjson.Token) bool {
	value := s.member(object, r.name)
	switch {
	case r.value == nil:
		return value != rawjson.None
	case value == rawjson.None:
		return true
	}
	return s.matches(r.value, value)
}
