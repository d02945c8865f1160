package protobuf

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

const (
	// maxTrees bounds the messages whose types a reader keeps.
	maxTrees = 500

	uint64Digits = 20
)

// NewReader returns a reader of the schema's payloads as typed values.
func (s *Schema) NewReader() (typed.Reader, error) {
	return &typedReader{schema: s, types: messageTypes{}, trees: map[*message]messageTree{}}, nil
}

type typedReader struct {
	schema *Schema
	types  messageTypes
	trees  map[*message]messageTree
}

// messageTree is the type of a payload's message, or why it has none.
type messageTree struct {
	root *typed.Type
	err  error
}

// Type implements typed.Reader.
func (r *typedReader) Type() (*typed.Type, error) {
	first, err := r.schema.messageNamed("")
	if err != nil {
		return nil, err
	}
	return r.treeOf(first)
}

// Read implements typed.Reader.
func (r *typedReader) Read(payload []byte, into *typed.Record) (*typed.Type, error) {
	m, body, err := r.schema.locate(payload)
	if err != nil {
		return nil, err
	}
	tree, err := r.treeOf(m)
	if err != nil {
		return nil, err
	}

	into.Reset()
	v := valueReader{schema: r.schema, record: into, budget: core.Budget{Visits: typed.MaxValues}}
	return tree, v.message(m, tree, typed.Root, body)
}

func (r *typedReader) treeOf(m *message) (*typed.Type, error) {
	tree, known := r.trees[m]
	if known {
		return tree.root, tree.err
	}

	if len(r.trees) >= maxTrees {
		clear(r.trees)
	}
	tree.root, tree.err = typed.Tree(string(m.desc.FullName()), r.types.ofMessage(m))
	r.trees[m] = tree
	return tree.root, tree.err
}

// messageTypes has the type of each ordinary message that was met, since messages can form cycles.
type messageTypes map[*message]*typed.Type

func (known messageTypes) ofMessage(m *message) *typed.Type {
	switch {
	case known[m] != nil:
		return known[m]
	case m.form == formText && m.desc.Name() == "Timestamp":
		return &typed.Type{Kind: typed.Timestamp}
	case isConfluentDecimal(m):
		// Each value has a scale of its own, so no decimal column holds them all.
		return &typed.Type{Kind: typed.String}
	case m.form == formWrapper && m.field(1).message == nil:
		return known.ofValue(m.field(1))
	case m.form == formWrapper || m.form == formValue || m.form == formAny:
		return &typed.Type{Kind: typed.JSON}
	}

	t := &typed.Type{Kind: typed.Struct}
	known[m] = t
	for _, f := range m.own {
		t.Fields = append(t.Fields, typed.Field{Name: f.name, Type: known.ofField(f)})
	}
	return t
}

func (known messageTypes) ofField(f *field) *typed.Type {
	switch {
	case f.isMap:
		return typed.MapOf(known.ofValue(f.message.field(1)), known.ofValue(f.message.field(2)))
	case f.repeated:
		return typed.ListOf(known.ofValue(f))
	}
	return known.ofValue(f)
}

// ofValue returns the type of one value of a field.
func (known messageTypes) ofValue(f *field) *typed.Type {
	switch f.kind {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return known.ofMessage(f.message)
	case protoreflect.BoolKind:
		return &typed.Type{Kind: typed.Boolean}
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		return &typed.Type{Kind: typed.Int}
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return &typed.Type{Kind: typed.Decimal, Precision: uint64Digits}
	case protoreflect.FloatKind:
		return &typed.Type{Kind: typed.Float}
	case protoreflect.DoubleKind:
		return &typed.Type{Kind: typed.Double}
	case protoreflect.StringKind, protoreflect.EnumKind:
		return &typed.Type{Kind: typed.String}
	case protoreflect.BytesKind:
		return &typed.Type{Kind: typed.Binary}
	}
	return &typed.Type{Kind: typed.Long}
}
