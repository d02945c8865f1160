package recordtext

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/rawjson"
)

var maskPath = regexp.MustCompile(`^value(\.[^.?\[\]\s]+)+$`)

// MissingFieldError is the error for a value that lacks the field of a [Mask], or an object on the way to it.
type MissingFieldError struct {
	// Name is the first name in the path that is missing.
	Name string
	// Parent is the path of the object that lacks it, which is "value" at the top.
	Parent string
}

// Error names the field.
func (e *MissingFieldError) Error() string { return fmt.Sprintf("it has no field %q", e.Name) }

// Schema is what a [Mask] needs to know of a value's schema.
type Schema interface {
	// Fits reports whether the schema takes a value.
	Fits(value []byte) bool
	// AreUnset reports whether the members that withNulls adds to a value are fields of the schema, which
	// the value does not set.
	AreUnset(value, withNulls []byte) bool
}

// Mask replaces one field in values that are JSON. All other values in them keep their spelling, so no
// number loses a digit.
//
// A field may be missing only if the value's own schema has it. Otherwise that cannot be told from a field
// that has another name or place in this value.
type Mask struct {
	path        string
	steps       []string // the names in the path
	replacement []byte   // nil for a blank of the field's own type
}

// ParseMask reads PATH or PATH=REPLACEMENT, with a path such as value.a.b. A replacement that is not JSON
// is a string.
func ParseMask(text string) (*Mask, error) {
	path, replacement, hasReplacement := strings.Cut(text, "=")
	if !maskPath.MatchString(path) {
		return nil, fmt.Errorf("%.80q is no field of the value: want a path such as value.customer.email, without indexes or ?", path)
	}
	if strings.Contains(strings.ReplaceAll(text, " ", ""), ",value.") {
		return nil, fmt.Errorf("%.80q names several fields: give each its own flag", text)
	}

	m := &Mask{path: path, steps: strings.Split(path, ".")[1:]}
	switch {
	case !hasReplacement:
	case json.Valid([]byte(replacement)):
		m.replacement = OnOneLine([]byte(replacement), true)
	default:
		m.replacement, _ = json.Marshal(replacement) // a string cannot fail
	}
	return m, nil
}

// String returns the path.
func (m *Mask) String() string { return m.path }

// Apply returns a value with the field replaced, also in each item of a list. A null stays. It fails
// rather than return a value in which it could not look.
func (m *Mask) Apply(value []byte, schema Schema) ([]byte, error) {
	if value == nil {
		return nil, nil
	}
	if !json.Valid(value) {
		return nil, errors.New("it is not JSON, and no schema has decoded it")
	}

	value, _ = rawjson.Cut(value)
	err := m.checkPath(value, schema)
	if err != nil {
		return nil, err
	}

	if m.replacement == nil {
		return m.blank(value, schema)
	}
	return m.replace(value, func(out, _ []byte) []byte { return append(out, m.replacement...) }), nil
}

// checkPath fails unless the path leads to the field, to a null, or to a field that the schema shows to be unset.
func (m *Mask) checkPath(value []byte, schema Schema) error {
	for depth, step := range m.steps {
		withNulls, isMissing, err := m.addMissing(value, depth, "null")
		if err != nil {
			return err
		}
		if !isMissing {
			continue
		}

		if !schema.AreUnset(value, withNulls) || !m.canBeSet(value, depth, schema) {
			parent := append([]string{"value"}, m.steps[:depth]...)
			return &MissingFieldError{Name: step, Parent: strings.Join(parent, ".")}
		}
	}
	return nil
}

// canBeSet reports whether the schema takes a value with its missing step set. It does not if the step is a
// branch of a oneof and the value has another branch, which may hold what the mask is meant to hide.
func (m *Mask) canBeSet(value []byte, depth int, schema Schema) bool {
	fits := func(member string) bool {
		completed, _, _ := m.addMissing(value, depth, member) // checkPath has taken the same way
		return schema.Fits(completed)
	}
	return fits("{}") || slices.ContainsFunc(stringBlanks, fits) || fits("false")
}

// addMissing gives each object that lacks the step at a depth that step, with this JSON.
func (m *Mask) addMissing(value []byte, depth int, member string) (_ []byte, isMissing bool, _ error) {
	walk := maskWalk{
		steps:       m.steps[:depth+1],
		appendField: func(out, field []byte) []byte { return append(out, field...) },
		forMissing:  member,
	}
	completed, err := walk.appendValue(nil, value, 0)
	return completed, walk.hasAdded, err
}

// replace returns a value that has passed checkPath, with each occurrence of the field replaced.
func (m *Mask) replace(value []byte, appendField func(out, field []byte) []byte) []byte {
	walk := maskWalk{steps: m.steps, appendField: appendField}
	replaced, _ := walk.appendValue(nil, value, 0) // checkPath has taken the same way
	return replaced
}

// maskWalk copies a value, and follows the path of a mask through it.
type maskWalk struct {
	steps       []string
	appendField func(out, field []byte) []byte // for the field at the end of the path, unless it is null
	forMissing  string                         // unless empty, the JSON with which an object gets the last step if it lacks it

	hasAdded bool
}

// appendValue appends a value to which so many steps have led.
func (w *maskWalk) appendValue(out, value []byte, depth int) ([]byte, error) {
	switch {
	case isNull(value):
		return append(out, value...), nil
	case depth == len(w.steps):
		return w.appendField(out, value), nil
	case value[0] == '[':
		return appendChanged(out, value, func(out, _, item []byte) ([]byte, error) { return w.appendValue(out, item, depth) })
	case value[0] == '{':
		return w.appendObject(out, value, depth)
	}
	return nil, fmt.Errorf("it has %s in place of an object with the field %q", jsonKind(value), w.steps[depth])
}

// appendObject is appendValue for an object. Of a name that is repeated, each member is followed.
func (w *maskWalk) appendObject(out, object []byte, depth int) ([]byte, error) {
	step := w.steps[depth]
	hasStep := false

	out, err := appendChanged(out, object, func(out, name, member []byte) ([]byte, error) {
		if string(rawjson.Text(name)) != step {
			return append(out, member...), nil
		}
		hasStep = true
		return w.appendValue(out, member, depth+1)
	})

	isLastStep := depth == len(w.steps)-1
	if err != nil || hasStep || !isLastStep || w.forMissing == "" {
		return out, err
	}

	w.hasAdded = true
	return addMember(out, step, w.forMissing), nil
}

// addMember adds a member to the object with which out ends.
func addMember(out []byte, name, value string) []byte {
	out = out[:len(out)-len("}")]
	if out[len(out)-1] != '{' {
		out = append(out, ',')
	}

	quoted, _ := json.Marshal(name) // a string cannot fail
	return fmt.Appendf(out, "%s:%s}", quoted, value)
}

// change appends what becomes of a member of an object, or of an item of a list, whose name is nil.
type change func(out, name, value []byte) ([]byte, error)

// appendChanged appends an object or a list with each of its values changed.
func appendChanged(out, container []byte, each change) (_ []byte, err error) {
	out = append(out, container[0])
	start := len(out)

	appendOne := func(name, value []byte) bool {
		if len(out) > start {
			out = append(out, ',')
		}
		if name != nil {
			out = append(out, name...)
			out = append(out, ':')
		}
		out, err = each(out, name, value)
		return err == nil
	}

	if container[0] == '{' {
		rawjson.Members(container)(appendOne)
	} else {
		rawjson.Elements(container)(func(item []byte) bool { return appendOne(nil, item) })
	}
	if err != nil {
		return nil, err
	}
	return append(out, container[len(container)-1]), nil
}
