// Package protobuf implements the Protobuf format. Its payloads begin with message indexes.
package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/jhump/protoreflect/v2/protoprint"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/schemaformat/core"
)

// Schema is a compiled Protobuf file. It is safe for concurrent use.
type Schema struct {
	file       protoreflect.FileDescriptor
	types      *dynamicpb.Types
	top        []*message
	messages   map[protoreflect.FullName]*message // includes those of imports
	text       string
	descriptor []byte
	digest     [32]byte
}

// Parse compiles source or a base64 descriptor. It prints a descriptor and compiles the result, so
// that a schema always behaves like the text that a registry stores.
func Parse(src core.Source) (*Schema, error) {
	s, fromDescriptor, err := compile(src)
	if err != nil || !fromDescriptor {
		return s, err
	}
	var text strings.Builder
	printer := protoprint.Printer{ForceFullyQualifiedNames: true, Compact: true}
	if err := printer.PrintProtoFile(s.file, &text); err != nil {
		return nil, fmt.Errorf("printing the descriptor: %w", err)
	}
	src.Text = text.String()
	printed, _, err := compile(src)
	if err != nil {
		return nil, fmt.Errorf("the descriptor, printed as source: %w", err)
	}
	if !slices.Equal(s.Messages(), printed.Messages()) {
		return nil, errors.New("the descriptor's messages change their order when it is printed; " +
			"register the source instead")
	}
	return printed, nil
}

func compile(src core.Source) (s *Schema, fromDescriptor bool, err error) {
	if src, err = src.Clean(); err != nil {
		return nil, false, err
	}
	root, err := load(rootPath, src.Text)
	if err != nil {
		return nil, false, explain(err)
	}
	file, files, err := link(root, src.References)
	if err != nil {
		return nil, false, explain(err)
	}
	s = &Schema{file: file, types: dynamicpb.NewTypes(files), text: src.Text}
	s.index(files)
	marshal := proto.MarshalOptions{Deterministic: true}
	if s.descriptor, err = marshal.Marshal(protodesc.ToFileDescriptorProto(file)); err != nil {
		return nil, false, err
	}
	// With the file's own types, Unmarshal turns custom options into fields that digest can sort.
	var resolved descriptorpb.FileDescriptorProto
	unmarshal := proto.UnmarshalOptions{Resolver: s.types, RecursionLimit: core.MaxDepth}
	if err := unmarshal.Unmarshal(s.descriptor, &resolved); err != nil {
		return nil, false, fmt.Errorf("invalid options: %w", explain(err))
	}
	s.digest = digest(&resolved)
	return s, root.Proto != nil, nil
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
