package schemacodec

import (
	"github.com/millrace/millrace/internal/protocol/jsonkey"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

// spellerOf returns the Speller for the keys of a JSON Schema. It returns nil without a schema, and
// for the binary formats, whose encoders write equal values alike.
func spellerOf(s *schemaformat.Schema) *jsonkey.Speller {
	if s == nil || s.Type() != schemaformat.JSON {
		return nil
	}
	return jsonkey.NewSpeller(s.Text())
}

// AsTyped returns an Encoder that keeps the spelling of JSON keys but for white space. It is for
// finding a key that another writer has spelled in its own way.
func (e *Encoder) AsTyped() *Encoder {
	if e == nil {
		return nil
	}
	asTyped := *e
	asTyped.keys = nil
	return &asTyped
}
