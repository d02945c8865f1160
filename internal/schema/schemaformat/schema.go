// Package schemaformat parses, fingerprints and compares Avro, Protobuf and JSON schemas, validates
// payloads, and converts them to and from JSON. It opens no file and no URL.
//
// A payload is what follows a record's five-byte prefix. For Protobuf it begins with the message
// indexes.
package schemaformat

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/schema/schemaformat/avro"
	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/jsonschema"
	"github.com/millrace/millrace/internal/schema/schemaformat/protobuf"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

type (
	// Type names a format as the registry's API does.
	Type = core.Type
	// Reference is a schema that another one refers to by name.
	Reference = core.Reference
	// Source is the input of Parse.
	Source = core.Source
	// Options controls Decode and Encode.
	Options = core.Options
	// Budget bounds the work of validating one batch. It is not safe for concurrent use.
	Budget = core.Budget
)

// The formats.
const (
	Avro     Type = "AVRO"
	Protobuf Type = "PROTOBUF"
	JSON     Type = "JSON"
)

// MaxSchemaBytes is the limit on a schema's text.
const MaxSchemaBytes = core.MaxSchemaBytes

// MaxRecordBytes limits a record that is decoded or encoded, as bytes and as JSON.
const MaxRecordBytes = core.MaxRecordBytes

// ErrAmbiguous is the error of RecordName, Decode and Encode for a Protobuf payload that two messages
// match, both of which its indexes can mean.
var ErrAmbiguous = protobuf.ErrAmbiguous

type format interface {
	Text() string
	Digest() [32]byte
	Unchecked() []string
	RecordName(payload []byte) (string, error)
	Validate(payload []byte, b *Budget) error
	Decode(payload []byte, o Options) ([]byte, error)
	Encode(json []byte, o Options) ([]byte, error)
	NewReader() (typed.Reader, error)
}

// Schema is a parsed schema with its references resolved. It is safe for concurrent use.
type Schema struct {
	typ    Type
	format format
	notes  []string // for Unchecked, beside those of the format
}

// Parse parses a schema. It drops a byte-order mark and treats CRLF as LF.
func Parse(src Source) (_ *Schema, err error) {
	defer recoverAsError(&err)

	s := &Schema{typ: src.Type}
	if src.Tree.TooLarge {
		if !src.Lax {
			return nil, errors.New(treeTooLarge + "; make references of one name lead to one version")
		}
		s.notes = []string{treeTooLarge + ", so of the versions that have one name only the first counts"}
	}

	switch src.Type {
	case Avro:
		s.format, err = avro.Parse(src)
	case Protobuf:
		s.format, err = protobuf.Parse(src)
	case JSON:
		s.format, err = jsonschema.Parse(src)
	default:
		err = fmt.Errorf("unknown schema type %.40q; use AVRO, PROTOBUF or JSON", src.Type)
	}
	if err != nil {
		return nil, withNameClash(err, src)
	}
	return s, nil
}

const treeTooLarge = "the references lead to more than 200 versions or 8 MiB"

// withNameClash adds a likely cause to a parser's error: a version that another of its name hides.
func withNameClash(err error, src Source) error {
	clashes := src.NameClashes()
	if len(clashes) == 0 || src.Type == JSON || errors.Is(err, avro.ErrClash) {
		return err
	}
	return fmt.Errorf("%w. Note that %v", err, clashes[0])
}

// recoverAsError keeps a library's panic from ending the process. For example, protojson panics on
// a schema that declares its own google.protobuf.Timestamp with other fields.
func recoverAsError(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the schema uses a construct that is not supported: %v", cause)
	}
}

// Type returns the schema's format.
func (s *Schema) Type() Type { return s.typ }

// Fingerprint returns a hash of the type and the normalized form, without the references' texts.
// Registries store it, so it must never change.
func (s *Schema) Fingerprint() [32]byte {
	digest := s.format.Digest()
	return sha256.Sum256(append([]byte(s.typ), digest[:]...))
}

// Text returns what a registry stores: compact JSON in the author's key order, or Protobuf source.
// It parses to the same fingerprint and message positions.
func (s *Schema) Text() string { return s.format.Text() }

// Serialized returns the base64 descriptor of a Protobuf schema, and Text for other formats.
func (s *Schema) Serialized() string {
	if p, ok := s.format.(*protobuf.Schema); ok {
		return p.Serialized()
	}
	return s.Text()
}

// Messages returns the full names of a Protobuf schema's messages, and nil for other formats.
func (s *Schema) Messages() []string {
	if p, ok := s.format.(*protobuf.Schema); ok {
		return p.Messages()
	}
	return nil
}

// Unchecked returns a sentence for each part of the schema that Validate does not check.
func (s *Schema) Unchecked() []string { return slices.Concat(s.notes, s.format.Unchecked()) }

// Compare returns up to 20 reasons why reader cannot read writer's data, or none if it can. They
// speak of "the reader's schema" and "the writer's schema". With lenient, a JSON schema may
// constrain properties that the writer left open.
func Compare(reader, writer *Schema, lenient bool) []string {
	switch {
	case reader.typ != writer.typ:
		return []string{fmt.Sprintf("the reader's schema is %s and the writer's schema is %s; "+
			"keep the type, or use another subject", reader.typ, writer.typ)}
	case reader.typ == Avro:
		return avro.Compare(reader.format.(*avro.Schema), writer.format.(*avro.Schema))
	case reader.typ == Protobuf:
		return protobuf.Compare(reader.format.(*protobuf.Schema), writer.format.(*protobuf.Schema))
	}
	r, w := reader.format.(*jsonschema.Schema), writer.format.(*jsonschema.Schema)
	return jsonschema.Compare(r, w, lenient)
}

// ChangedMeanings names up to 20 fields whose stored values mean something else in the later of two
// schemas, even if Compare finds nothing: by an Avro logical type, or by a Protobuf number.
func ChangedMeanings(before, after *Schema) []string {
	switch {
	case before.typ == Avro && after.typ == Avro:
		return avro.ChangedMeanings(before.format.(*avro.Schema), after.format.(*avro.Schema))
	case before.typ == Protobuf && after.typ == Protobuf:
		return protobuf.ChangedMeanings(before.format.(*protobuf.Schema), after.format.(*protobuf.Schema))
	}
	return nil
}

// RecordName returns the full name of the Avro type or Protobuf message, or the JSON title.
func (s *Schema) RecordName(payload []byte) (string, error) { return s.format.RecordName(payload) }

// NewBudget returns the 10,000 visits with which a batch starts.
func NewBudget() *Budget { return core.NewBudget() }

// Validate checks that payload matches the schema with no bytes left over, after adding ten visits
// for each of its bytes to b. An error names the field, never a value. Validate returns nil for
// what it cannot check: see package jsonschema.
func (s *Schema) Validate(payload []byte, b *Budget) error {
	b.Grant(payload)
	return s.format.Validate(payload, b)
}

// Decode returns payload as compact, deterministic JSON on one line.
func (s *Schema) Decode(payload []byte, o Options) ([]byte, error) {
	return convert(s.format.Decode, payload, o)
}

// Encode returns the payload for a JSON value that matches the schema. It fills in Avro's defaults,
// and rejects fields that the schema does not allow.
func (s *Schema) Encode(json []byte, o Options) ([]byte, error) {
	return convert(s.format.Encode, json, o)
}

func convert(f func([]byte, Options) ([]byte, error), in []byte, o Options) (_ []byte, err error) {
	defer recoverAsError(&err)
	if len(in) > core.MaxRecordBytes {
		return nil, core.ErrSize
	}
	out, err := f(in, o)
	if err != nil {
		return nil, err
	}
	if len(out) > core.MaxRecordBytes {
		return nil, core.ErrSize
	}
	return out, nil
}
