package jsonschema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// The library keeps an error for each failed visit, so these limits bound one record's memory.
const (
	maxRecordVisits  = 1_000_000
	maxExplainVisits = 50_000
)

var (
	errNotListed = errors.New(`the value is not one that "enum" or "const" allows`)
	errDuplicate = errors.New(`the value does not satisfy "uniqueItems"`)
)

// Validate checks payload against the schema. A scan that builds no values accepts nearly all
// valid payloads, and the library judges all others.
func (s *Schema) Validate(payload []byte, b *core.Budget) error {
	if s.plan.accepts(payload, b) {
		return nil
	}
	return s.validateWithLibrary(payload, b)
}

// validateWithLibrary builds the payload's values, which is far slower than a scan, and can say what is wrong.
func (s *Schema) validateWithLibrary(payload []byte, b *core.Budget) error {
	value, err := core.ParseJSON(payload, core.MaxDepth, maxRecordVisits)
	if err != nil {
		return err
	}
	if s.root == anything {
		// The schema did not compile, so only the syntax can be checked.
		return nil
	}

	v, err := s.takeValidator()
	if err != nil {
		return err
	}
	err = v.validate(value, b)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = append(s.idle, v)
	return err
}

// validator is a copy of the schema for one goroutine. The library passes no state to its
// callbacks, so each budget in use needs a copy of its own.
type validator struct {
	compiled
	budget   core.Budget
	declared map[string]bool // names of properties

	hasFormats     bool // some subschema has a "format" that the library knows
	assertsFormats bool // the current run checks them
}

func (s *Schema) takeValidator() (*validator, error) {
	s.mu.Lock()
	if last := len(s.idle) - 1; last >= 0 {
		defer s.mu.Unlock()
		v := s.idle[last]
		s.idle = s.idle[:last]
		return v, nil
	}
	s.mu.Unlock()
	c, err := s.compile()
	if err != nil {
		return nil, err
	}
	c.relax()

	v := &validator{compiled: c, declared: map[string]bool{}}
	for _, sub := range c.subschemas {
		v.instrument(sub)
	}
	return v, nil
}

// instrument replaces the "format" of s with a callback that counts visits. The library calls it
// before it descends, whereas it calls a vocabulary afterwards, and not at all beside a $ref. The
// callback also checks the keywords for which the library would compare values in pairs.
func (v *validator) instrument(s *js.Schema) {
	for name := range s.Properties {
		v.declared[name] = true
	}
	children, names := len(applied(s)), len(s.Required)
	for _, d := range dependencies(s) {
		names += 1 + len(d.required)
	}
	allowed, unique := allowedValues(s), s.UniqueItems
	s.Enum, s.Const, s.UniqueItems = nil, nil, false
	v.meterPatterns(s)

	if s.PropertyNames != nil {
		s.Extensions = append(s.Extensions, namesCheck{s.PropertyNames})
		s.PropertyNames = nil
	}

	format := s.Format
	if format != nil && format.Name == "regex" {
		// Its check would compile what a record holds.
		format = nil
	}
	v.hasFormats = v.hasFormats || format != nil

	s.Format = &js.Format{Validate: func(value any) error {
		v.spend(children + names/8)
		v.spendOnContent(value, children)
		if allowed != nil && !allowed[v.key(value)] {
			return errNotListed
		}
		if array, _ := value.([]any); unique && v.hasDuplicate(array) {
			return errDuplicate
		}
		if text, isString := value.(string); isString && format != nil && v.assertsFormats {
			v.spend(len(text) / 16)
			return format.Validate(text)
		}
		return nil
	}}
}

// namesCheck takes the place of the library's "propertyNames". That one does not copy the location into
// its error, so the error comes to name whichever field is visited later.
type namesCheck struct{ schema *js.Schema }

// Validate implements js.SchemaExt.
func (c namesCheck) Validate(ctx *js.ValidatorContext, value any) {
	object, _ := value.(map[string]any)
	for name := range object {
		if c.schema.Validate(name) == nil {
			continue
		}
		ctx.AddErr(&js.ValidationError{
			SchemaURL:        c.schema.Location,
			InstanceLocation: slices.Clone(ctx.ValueLocation()),
			ErrorKind:        &kind.PropertyNames{Property: name},
		})
	}
}

// meteredPattern is a pattern whose matches count against a validator's budget.
type meteredPattern struct {
	*pattern
	v *validator
}

func (m meteredPattern) MatchString(text string) bool {
	matched, cost := m.match([]byte(text), m.v.budget.Visits)
	m.v.spend(cost)
	return matched
}

// meterPatterns replaces the patterns of s by metered ones.
func (v *validator) meterPatterns(s *js.Schema) {
	if p, has := s.Pattern.(*pattern); has {
		s.Pattern = meteredPattern{p, v}
	}

	metered := map[js.Regexp]*js.Schema{}
	for re, sub := range s.PatternProperties {
		metered[meteredPattern{re.(*pattern), v}] = sub
	}
	s.PatternProperties = metered
}

// spendOnContent counts the work that grows with the value. Each child can add a little to it
// before its own callback runs.
func (v *validator) spendOnContent(value any, children int) {
	switch value := value.(type) {
	case json.Number:
		v.spend(len(value) / 32 * (1 + children))
	case string:
		v.spend(len(value) / 256)
	case []any:
		v.spend(len(value) * (1 + children/16))
	case map[string]any:
		for name := range value {
			v.spend(1 + children/16 + len(name)/256)
		}
	}
}

// spend panics when the budget ends, because the library has no other way to stop.
func (v *validator) spend(visits int) {
	if !v.budget.Spend(visits) {
		panic(core.ErrVisits)
	}
}

func (v *validator) key(value any) string {
	key := valueKey(value)
	v.spend(len(key) / 16)
	return key
}

func (v *validator) hasDuplicate(array []any) bool {
	seen := make(map[string]bool, len(array))
	for _, item := range array {
		seen[v.key(item)] = true
	}
	return len(seen) < len(array)
}

// validate returns why value does not match the schema, or nil if it does.
func (v *validator) validate(value any, b *core.Budget) error {
	visits := min(b.Visits, maxRecordVisits)
	valid, err := v.matches(value, b)
	if err != nil || valid {
		return err
	}
	if v.hasFormats && v.matchesWithFormats(value, b) {
		return nil
	}

	failure, _ := v.run(v.root, value, min(visits, maxExplainVisits))
	if failure == nil {
		return errors.New("the record does not match the schema, and is too large to say where")
	}
	return v.explain(deepestCause(failure))
}

// matches reports whether value is valid, and takes the visits from b.
func (v *validator) matches(value any, b *core.Budget) (bool, error) {
	visits := min(b.Visits, maxRecordVisits)
	negated, err := v.run(v.negation, value, visits)
	b.Spend(visits - v.budget.Visits)
	return negated != nil, err
}

// matchesWithFormats judges value as a validator does that asserts "format". A format never rejects
// a record here, but it may be all that tells the branches of "oneOf" apart, or that decides "not".
func (v *validator) matchesWithFormats(value any, b *core.Budget) bool {
	v.assertsFormats = true
	valid, _ := v.matches(value, b) // after an error, the first verdict stands
	v.assertsFormats = false
	return valid
}

func (v *validator) run(s *js.Schema, value any, visits int) (_ *js.ValidationError, err error) {
	defer func() {
		if cause := recover(); cause == core.ErrVisits {
			err = core.ErrVisits
		} else if cause != nil {
			err = fmt.Errorf("the schema uses a construct that is not supported: %v", cause)
		}
	}()
	v.budget.Visits = visits
	failure, _ := errors.AsType[*js.ValidationError](s.Validate(value))
	return failure, nil
}

// deepestCause picks the most specific error, and the same one in whatever order they come.
func deepestCause(e *js.ValidationError) *js.ValidationError {
	if _, ok := e.ErrorKind.(*kind.PropertyNames); ok || len(e.Causes) == 0 {
		return e
	}
	var causes []*js.ValidationError
	for _, cause := range e.Causes {
		causes = append(causes, deepestCause(cause))
	}
	return slices.MinFunc(causes, func(a, b *js.ValidationError) int {
		return cmp.Or(specificity(b)-specificity(a),
			slices.Compare(a.InstanceLocation, b.InstanceLocation), cmp.Compare(a.SchemaURL, b.SchemaURL))
	})
}

// specificity ranks a wrong type low, because in a union it marks a branch that was not meant.
func specificity(e *js.ValidationError) int {
	if _, ok := e.ErrorKind.(*kind.Type); ok {
		return 2 * len(e.InstanceLocation)
	}
	return 2*len(e.InstanceLocation) + 1
}

// explain words the error itself, because the library's texts quote values. It writes "*" for the
// indexes and undeclared keys on the path, since the keys of a map are data.
func (v *validator) explain(e *js.ValidationError) error {
	err := errors.New("the schema does not allow the value")
	switch k := e.ErrorKind.(type) {
	case *kind.Type:
		err = fmt.Errorf("expected %s, not %s", strings.Join(k.Want, " or "), k.Got)
	case *kind.Required:
		err = core.InField(k.Missing[0], errors.New("it is required but missing"))
	case *kind.AdditionalProperties:
		err = core.InField(slices.Min(k.Properties), errors.New("the schema has no such property"))
	case *kind.Format:
		err = k.Err
	default:
		if path := k.KeywordPath(); len(path) > 0 {
			err = fmt.Errorf("the value does not satisfy %q", path[0])
		}
	}
	for _, name := range slices.Backward(e.InstanceLocation) {
		if !v.declared[name] {
			name = "*"
		}
		err = core.InField(name, err)
	}
	return err
}
