package schemacodec

import (
	"bytes"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

// ValueSchema answers questions about other JSON in the place of a record's decoded value.
type ValueSchema struct {
	parsed  *schemaformat.Schema // nil if no schema has decoded the value
	options schemaformat.Options
}

// ValueSchema returns the schema that has decoded the value.
func (d Decoded) ValueSchema() ValueSchema {
	shown := d.shown[schemas.Value]
	return ValueSchema{
		parsed:  d.parsed[schemas.Value],
		options: schemaformat.Options{TagUnions: shown.AvroJSON, Message: shown.Message},
	}
}

// Fits reports whether the schema can encode a value. Without a schema, any value fits.
func (s ValueSchema) Fits(value []byte) bool {
	if s.parsed == nil {
		return true
	}

	_, err := s.parsed.Encode(value, s.options)
	return err == nil
}

// AreUnset reports whether the members that withNulls adds to a value are fields of the schema, which the
// value does not set. Only Protobuf leaves such fields out of its JSON.
func (s ValueSchema) AreUnset(value, withNulls []byte) bool {
	if s.parsed == nil || s.parsed.Type() != schemaformat.Protobuf {
		return false
	}

	before, err := s.parsed.Encode(value, s.options)
	if err != nil {
		return false
	}

	// The encoder rejects an unknown name, and the second name of a field that is set. A Struct takes any
	// name, but then has other bytes.
	after, err := s.parsed.Encode(withNulls, s.options)
	return err == nil && bytes.Equal(before, after)
}
