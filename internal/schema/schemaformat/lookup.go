package schemaformat

import (
	"crypto/sha256"

	"github.com/millrace/millrace/internal/schema/schemaformat/avro"
	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/protobuf"
)

// LookupKey returns a hash that is the same for schemas that Confluent's registry takes for equal,
// although their fingerprints may differ. Nothing stores it, so it may change between releases.
func (s *Schema) LookupKey() [32]byte {
	var key [32]byte
	switch format := s.format.(type) {
	case *avro.Schema:
		key = format.LookupKey()
	case *protobuf.Schema:
		key = format.LookupKey()
	default:
		key = jsonLookupKey(s.Text())
	}
	return sha256.Sum256(append([]byte(s.typ), key[:]...))
}

// WithoutJavaStrings returns the text of an Avro schema without the attribute that Avro's Java compiler
// adds to strings and maps. It reports false if there is none.
func (s *Schema) WithoutJavaStrings() (text string, changed bool) {
	if format, isAvro := s.format.(*avro.Schema); isAvro {
		return format.WithoutJavaStrings()
	}
	return "", false
}

// jsonLookupKey hashes a JSON Schema with its numbers by value, since Java prints 1e2 as 1E+2.
func jsonLookupKey(text string) [32]byte {
	document, _ := core.ParseSchemaJSON(text) // Parse has taken the text
	return sha256.Sum256(core.AppendJSON(nil, core.WithExactNumbers(document)))
}
