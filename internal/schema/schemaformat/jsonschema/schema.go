// Package jsonschema implements the JSON Schema format, from draft 4 to 2020-12 and by default
// draft 7.
//
// A schema is repaired into a form that the library takes (repair.go), and compiled. Where a part
// cannot be checked, validation is relaxed so that this part rejects no record and all others still
// hold (relax.go). Schema.Unchecked names those parts.
package jsonschema

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// Schema is a compiled JSON schema. It is safe for concurrent use.
type Schema struct {
	source    core.Source
	digest    [32]byte
	title     string
	root      *js.Schema
	patterns  patterns
	plan      *plan
	unchecked []string

	mu   sync.Mutex
	idle []*validator // not a sync.Pool, which would drop them and make Validate compile again
}

// Parse compiles a schema. With Lax it accepts any JSON within the limits, and leaves its mistakes
// unchecked.
func Parse(src core.Source) (*Schema, error) {
	src, err := src.Clean()
	if err != nil {
		return nil, err
	}
	document, err := readDocument(src)
	if err != nil {
		return nil, err
	}
	text, err := core.CompactJSON([]byte(src.Text))
	if err != nil {
		return nil, err
	}

	s := &Schema{source: src, patterns: patterns{known: map[string]*pattern{}}}
	s.source.Text = string(text)
	s.digest = sha256.Sum256(core.AppendJSON(nil, document))
	object, _ := document.(map[string]any)
	s.title, _ = object["title"].(string)

	err = s.prepare()
	if err == nil {
		return s, nil
	}
	if !src.Lax {
		return nil, err
	}

	// A registry has stored this schema, so its records must stay readable.
	s.root = anything
	s.plan = newPlan(anything)
	s.unchecked = []string{fmt.Sprintf("the schema at # is not checked, only that a record is JSON: %.300v", err)}
	return s, nil
}

// readDocument parses the schema's own text, and checks its limits.
func readDocument(src core.Source) (any, error) {
	document, err := core.ParseSchemaJSON(src.Text)
	if err != nil {
		return nil, err
	}
	if !src.Lax {
		if err := core.CheckNames([]byte(src.Text)); err != nil {
			return nil, err
		}
	}
	return document, newSize().add(document, 0, 0)
}

// prepare compiles the schema for comparisons and for the scanner, and finds what is unchecked.
func (s *Schema) prepare() error {
	c, err := s.compile()
	if err != nil {
		return err
	}
	if !s.source.Lax {
		if err := c.firstMistake(); err != nil {
			return err
		}
	}
	s.root = c.root

	if len(findTooDeep(c.subschemas)) > 0 || len(c.gaps()) > 0 || c.hasLabelledLists() {
		// Relaxing changes the subschemas, which comparisons need as they were written.
		c, err = s.compile()
		if err != nil {
			return err
		}
		c.relax()
	}
	s.plan = newPlan(c.root)
	s.unchecked = c.describeUnchecked()
	return nil
}

// Unchecked returns a sentence for each part of the schema that Validate does not check, with its
// JSON pointer. After 20, a last one counts the rest.
func (s *Schema) Unchecked() []string { return slices.Clone(s.unchecked) }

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
