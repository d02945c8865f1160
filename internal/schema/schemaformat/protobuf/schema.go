// Package protobuf implements the Protobuf format. Its payloads begin with message indexes.
package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// Schema is a compiled Protobuf file. It is safe for concurrent use.
type Schema struct {
	file       protoreflect.FileDescriptor
	home       protoreflect.FileDescriptor // the file whose messages payloads name; see homeOf
	types      *dynamicpb.Types
	top        []*message
	messages   map[protoreflect.FullName]*message // includes those of imports
	text       string
	descriptor []byte
	digest     [32]byte
	lookupKey  func() [32]byte
	omitted    []omission
	clashes    []core.NameClash
}

// Parse compiles source or a base64 descriptor. It prints a descriptor and compiles the result, so
// that a schema always behaves like the text that a registry stores.
//
// It takes options that nothing declares, and the missing imports that may declare them. With Lax it
// takes every missing import whose types no field needs.
func Parse(src core.Source) (*Schema, error) {
	src, err := src.Clean()
	if err != nil {
		return nil, err
	}
	s, err := compile(src)
	if err != nil || !isDescriptor(src.Text) {
		return s, err
	}

	src.Text, err = s.print()
	if err != nil {
		return nil, fmt.Errorf("printing the descriptor: %w", err)
	}
	printed, err := compile(src)
	if err != nil {
		return nil, fmt.Errorf("the descriptor, printed as source: %w", err)
	}
	if !slices.Equal(s.Messages(), printed.Messages()) {
		return nil, errors.New("the descriptor's messages change their order when it is printed; " +
			"register the source instead")
	}
	return printed, nil
}

func compile(src core.Source) (*Schema, error) {
	src, err := src.Clean()
	if err != nil {
		return nil, err
	}
	result, err := link(src)
	if err != nil {
		return nil, explain(err)
	}

	s := &Schema{file: result.file, types: dynamicpb.NewTypes(result.files), text: src.Text, omitted: result.omitted}
	s.home = homeOf(s.file)
	s.index(result.files)
	s.clashes = importedClashes(src, result.files)
	s.lookupKey = sync.OnceValue(s.computeLookupKey)

	s.descriptor, err = marshalFile(s.file)
	if err != nil {
		return nil, err
	}
	resolved, err := s.resolveOptions(s.descriptor)
	if err != nil {
		return nil, fmt.Errorf("invalid options: %w", explain(err))
	}
	s.digest = withOmissions(digest(resolved), s.omitted)
	return s, nil
}

func marshalFile(file protoreflect.FileDescriptor) ([]byte, error) {
	return proto.MarshalOptions{Deterministic: true}.Marshal(protodesc.ToFileDescriptorProto(file))
}

// resolveOptions reads a descriptor with the schema's own types. That turns custom options into
// fields, which digest can sort.
func (s *Schema) resolveOptions(descriptor []byte) (*descriptorpb.FileDescriptorProto, error) {
	file := &descriptorpb.FileDescriptorProto{}
	err := proto.UnmarshalOptions{Resolver: s.types, RecursionLimit: core.MaxDepth}.Unmarshal(descriptor, file)
	return file, err
}

// Text returns the source.
func (s *Schema) Text() string { return s.text }

// Digest returns a hash of the normalized descriptor.
func (s *Schema) Digest() [32]byte { return s.digest }

// Serialized returns the FileDescriptorProto in base64.
func (s *Schema) Serialized() string { return base64.StdEncoding.EncodeToString(s.descriptor) }

// Messages returns the full names of the file's messages, each before those nested in it.
func (s *Schema) Messages() []string { return appendNames(nil, s.top) }

func appendNames(names []string, messages []*message) []string {
	for _, m := range messages {
		if !m.desc.IsMapEntry() {
			names = appendNames(append(names, string(m.desc.FullName())), m.nested)
		}
	}
	return names
}

type list[T any] interface {
	Len() int
	Get(int) T
}

// each iterates over one of protoreflect's lists.
func each[T any](l list[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for i := range l.Len() {
			if !yield(l.Get(i)) {
				return
			}
		}
	}
}
