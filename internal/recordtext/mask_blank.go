package recordtext

import (
	"slices"

	"github.com/millrace/millrace/internal/rawjson"
)

// NoBlankError is the error for a field that its schema takes with none of the blanks.
type NoBlankError struct {
	// Path is that of the mask, or of a field within it.
	Path string
}

// Error names the field.
func (e *NoBlankError) Error() string {
	return `its schema takes no blank such as "***" or 0 for ` + e.Path
}

// stringBlanks are tried in this order. Many types that are no text are printed as strings.
var stringBlanks = []string{
	`"***"`,
	`"0"`,
	`""`,
	`"1970-01-01"`,
	`"00:00:00"`,
	`"1970-01-01T00:00:00Z"`,
	`"1970-01-01T00:00:00"`,
	`"00000000-0000-0000-0000-000000000000"`,
	`"0s"`,
	`0`, // the first value of a Protobuf enum
}

// blanksFor returns the blanks for a string, a boolean or a number, the usual one first.
func blanksFor(scalar []byte) []string {
	switch scalar[0] {
	case '"':
		return stringBlanks
	case 't', 'f':
		return []string{"false"}
	}
	return []string{"0"}
}

// scalarField is the scalars that have one path and one JSON type. They all get the same blank.
type scalarField struct {
	path string // without the indexes of lists
	kind string
}

// blank returns a value in which each scalar within the field is a blank that the schema takes.
func (m *Mask) blank(value []byte, schema Schema) ([]byte, error) {
	var fields []scalarField
	candidates := map[scalarField][]string{}

	usual := m.replaceScalars(value, func(field scalarField, scalar []byte) string {
		if candidates[field] == nil {
			fields = append(fields, field)
			candidates[field] = blanksFor(scalar)
		}
		return candidates[field][0]
	})

	// If the value did not fit before, the schema cannot tell which blank is better.
	if schema.Fits(usual) || !schema.Fits(value) {
		return usual, nil
	}
	return m.findBlanks(value, schema, fields, candidates)
}

// findBlanks blanks one field after the other, so that a value which does not fit says which blank is wrong.
func (m *Mask) findBlanks(value []byte, schema Schema, fields []scalarField, candidates map[scalarField][]string) ([]byte, error) {
	chosen := map[scalarField]string{}
	choose := func(field scalarField, scalar []byte) string {
		if blank, isChosen := chosen[field]; isChosen {
			return blank
		}
		return string(scalar)
	}

	for _, field := range fields {
		fits := func(blank string) bool {
			chosen[field] = blank
			return schema.Fits(m.replaceScalars(value, choose))
		}
		if !slices.ContainsFunc(candidates[field], fits) {
			return nil, &NoBlankError{Path: field.path}
		}
	}
	return m.replaceScalars(value, choose), nil
}

// chooser returns the JSON that stands in for a scalar.
type chooser func(field scalarField, scalar []byte) string

// replaceScalars returns a value in which each scalar within the field is replaced.
func (m *Mask) replaceScalars(value []byte, choose chooser) []byte {
	return m.replace(value, func(out, field []byte) []byte { return appendScalars(out, field, m.path, choose) })
}

// appendScalars appends the JSON at a path with each of its scalars replaced. A null stays.
func appendScalars(out, value []byte, path string, choose chooser) []byte {
	if isNull(value) {
		return append(out, value...)
	}
	if value[0] != '{' && value[0] != '[' {
		field := scalarField{path: path, kind: jsonKind(value)}
		return append(out, choose(field, value)...)
	}

	out, _ = appendChanged(out, value, func(out, name, inner []byte) ([]byte, error) { // this change never fails
		innerPath := path
		if name != nil {
			innerPath += "." + string(rawjson.Text(name))
		}
		return appendScalars(out, inner, innerPath, choose), nil
	})
	return out
}
