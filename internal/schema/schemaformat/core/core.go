// Package core holds what the schema formats share: their inputs, their limits and a bounded JSON
// parser. It imports only the standard library.
package core

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"
)

// Limits on schemas and records.
const (
	MaxSchemaBytes = 1 << 20   // one schema's text
	MaxTotalBytes  = 4 << 20   // a schema with its references
	MaxReferences  = 100       // direct and indirect references
	MaxDepth       = 100       // nesting of schemas and of data
	MaxRecordBytes = 16 << 20  // a record that is decoded or encoded, as bytes and as JSON
	MaxElements    = 2_000_000 // the values in such a record

	// MaxNameBytes limits a full name, because parsers copy it into every name below it.
	MaxNameBytes = 1024
)

// Errors for the limits that several formats enforce.
var (
	ErrDepth    = errors.New("the nesting is deeper than 100 levels; flatten it")
	ErrSize     = errors.New("the decoded record is larger than 16 MiB; handle it as raw bytes")
	ErrElements = errors.New("the record has more than 2,000,000 elements; handle it as raw bytes")
	ErrName     = errors.New("a full name is longer than 1,024 bytes; shorten it")
	ErrVisits   = errors.New("validation takes too many steps for data of this size; " +
		"simplify the schema, or validate only the id")
)

// Type names a format as the registry's API does.
type Type string

// Reference is a schema that another one refers to by Name.
type Reference struct{ Name, Text string }

// Source is the input of a parser.
type Source struct {
	Type Type
	// Text is the schema. For Protobuf it is source or a base64 FileDescriptorProto.
	Text string
	// References is the transitive closure, dependencies first. Of the versions that have one name it
	// has the first, as in Confluent's registry. Fingerprints depend on that choice.
	References []Reference
	// Tree has all those versions. It may be empty if no two have one name.
	Tree Tree
	// Lax accepts mistakes that other registries have stored. It does not change a valid schema.
	Lax bool
}

// Clean checks the size limits, and returns the source without byte-order marks and CRLF.
func (s Source) Clean() (_ Source, err error) {
	if len(s.References) > MaxReferences {
		return s, fmt.Errorf("the schema has more than %d references; merge some", MaxReferences)
	}
	if s.Text, err = cleanText(s.Text); err != nil {
		return s, err
	}
	total, references := len(s.Text), s.References
	s.References = nil
	for _, ref := range references {
		if ref.Text, err = cleanText(ref.Text); err != nil {
			return s, fmt.Errorf("reference %q: %w", ref.Name, err)
		}
		if total += len(ref.Text); total > MaxTotalBytes {
			return s, errors.New("the schema and its references are larger than 4 MiB; " +
				"remove what it does not use")
		}
		s.References = append(s.References, ref)
	}
	return s, nil
}

// plainText returns text without a byte-order mark and CRLF.
func plainText(text string) string {
	return strings.ReplaceAll(strings.TrimPrefix(text, "\uFEFF"), "\r\n", "\n")
}

func cleanText(text string) (string, error) {
	text = plainText(text)
	switch {
	case len(text) > MaxSchemaBytes:
		return "", errors.New("the schema is larger than 1 MiB; split it into references")
	case !utf8.ValidString(text):
		return "", errors.New("the schema is not valid UTF-8; save it as UTF-8")
	case strings.TrimSpace(text) == "":
		return "", errors.New("the schema is empty; give its text")
	}
	return text, nil
}

// Options controls the conversion between JSON and payloads.
type Options struct {
	// TagUnions selects Avro's own JSON encoding: every union is tagged, and a logical type
	// appears as its underlying type.
	TagUnions bool
	// Message is the full or short name of the Protobuf message to encode; by default the first.
	Message string
}

// Budget bounds the work of validation. It is not safe for concurrent use.
type Budget struct {
	// Visits is the number of values that a validator may still check.
	Visits int
}

// NewBudget returns the budget with which a batch starts.
func NewBudget() *Budget { return &Budget{Visits: 10_000} }

// Grant adds ten visits for each byte of payload. It first clears what an earlier record spent
// beyond the budget, so that a caller who goes on after an error does not blame later records.
func (b *Budget) Grant(payload []byte) { b.Visits = max(b.Visits, 0) + 10*len(payload) }

// Spend takes n visits, and reports whether the budget had them.
func (b *Budget) Spend(n int) bool {
	b.Visits -= n
	return b.Visits >= 0
}

// fieldError is an error inside a field. Directly nested ones print as one dotted path.
type fieldError struct {
	name string
	err  error
}

// InField returns err as an error in the named field, or nil if err is nil.
func InField(name string, err error) error {
	if err == nil {
		return nil
	}
	return &fieldError{name, err}
}

func (e *fieldError) Unwrap() error { return e.err }

func (e *fieldError) Error() string {
	path := []string{e.name}
	for {
		inner, ok := e.err.(*fieldError)
		if !ok {
			return fmt.Sprintf("field %.200q: %v", strings.Join(path, "."), e.err)
		}
		e, path = inner, append(path, inner.name)
	}
}

// At returns err with the line and column of the byte that follows before.
func At(before string, err error) error {
	column := utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]) + 1
	return fmt.Errorf("line %d, column %d: %w", strings.Count(before, "\n")+1, column, err)
}

// FloatBits is math.Float64bits with the NaN that Java and Python write. Go's has one more bit set.
func FloatBits(v float64) uint64 {
	if math.IsNaN(v) {
		return 0x7ff8_0000_0000_0000
	}
	return math.Float64bits(v)
}
