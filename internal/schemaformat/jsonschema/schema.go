// Package jsonschema implements the JSON Schema format, from draft 4 to 2020-12 and by default
// draft 7. The keyword "format" is only an annotation.
//
// Some schemas parse but validate nothing: those with a pattern that Go cannot compile, and those
// that apply more than 100 nested subschemas to one value, as a cycle of $ref does.
package jsonschema

import (
	"crypto/sha256"
	"errors"
	"sync"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/schemaformat/core"
)

// Schema is a compiled JSON schema. It is safe for concurrent use.
type Schema struct {
	source    core.Source
	digest    [32]byte
	title     string
	root      *js.Schema
	patterns  patterns
	plan      *plan
	unchecked bool

	mu   sync.Mutex
	idle []*validator // not a sync.Pool, which would drop them and make Validate compile again
}

// Parse compiles a schema. With Lax it accepts malformed patterns and keywords, and then validates
// nothing.
func Parse(src core.Source) (*Schema, error) {
	src, err := src.Clean()
	if err != nil {
		return nil, err
	}
	s := &Schema{source: src, patterns: patterns{known: map[string]*pattern{}, lax: src.Lax}}
	c, err := s.compile()
	if err != nil {
		return nil, err
	}
	object, _ := c.document.(map[string]any)
	s.title, _ = object["title"].(string)
	s.root, s.digest = c.root, sha256.Sum256(core.AppendJSON(nil, c.document))
	if s.unchecked = c.root == anything || s.patterns.unsupported || nestsTooDeeply(c.subschemas); !s.unchecked {
		s.plan = planner{}.plan(s.root)
	}
	text, err := core.CompactJSON([]byte(src.Text))
	s.source.Text = string(text)
	return s, err
}

// Text returns the schema as compact JSON.
func (s *Schema) Text() string { return s.source.Text }

// Digest returns a hash of the schema with its keys sorted.
func (s *Schema) Digest() [32]byte { return s.digest }

// RecordName returns the schema's title.
func (s *Schema) RecordName([]byte) (string, error) {
	if s.title == "" {
		return "", errors.New(`the schema has no record name; give it a "title"`)
	}
	return s.title, nil
}

// Decode returns payload as compact JSON. It does not validate, since a person can read the JSON
// whether or not it matches the schema.
func (s *Schema) Decode(payload []byte, _ core.Options) ([]byte, error) {
	if err := core.ScanJSON(payload, core.MaxDepth, core.MaxElements); err != nil {
		return nil, err
	}
	return core.CompactJSON(payload)
}

// Encode validates text and returns it as compact JSON.
func (s *Schema) Encode(text []byte, o core.Options) ([]byte, error) {
	payload, err := s.Decode(text, o)
	if err != nil {
		return nil, err
	}
	budget := core.NewBudget()
	budget.Grant(payload)
	return payload, s.Validate(payload, budget)
}
