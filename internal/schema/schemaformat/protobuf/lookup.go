package protobuf

import (
	"cmp"
	"crypto/sha256"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/internal/schema/schemaformat/frame"
)

// LookupKey returns a hash that is equal for schemas that differ only in the order of their fields,
// oneofs, enums and reservations, which tools change when they print a file. The order of messages
// counts, since payloads name them by position, and so does the content of imports. It is never stored.
func (s *Schema) LookupKey() [32]byte { return s.lookupKey() }

func (s *Schema) computeLookupKey() [32]byte {
	return withOmissions(s.fileKey(s.file, map[string][32]byte{}), s.omitted)
}

// fileKey returns the key of a file with its imports. known has those computed before, by path.
func (s *Schema) fileKey(file protoreflect.FileDescriptor, known map[string][32]byte) [32]byte {
	if key, ok := known[file.Path()]; ok {
		return key
	}

	var imports []protoreflect.FileDescriptor
	for imported := range each(file.Imports()) {
		// A built-in file is the same whether or not a reference supplies it.
		if !frame.IsBuiltinProto(imported.Path()) {
			imports = append(imports, imported.FileDescriptor)
		}
	}
	slices.SortFunc(imports, func(a, b protoreflect.FileDescriptor) int { return cmp.Compare(a.Path(), b.Path()) })

	own := s.sortedDigest(file)
	hashed := own[:]
	for _, imported := range imports {
		key := s.fileKey(imported, known)
		hashed = append(hashed, key[:]...)
	}

	known[file.Path()] = sha256.Sum256(hashed)
	return known[file.Path()]
}

// sortedDigest returns the digest of a file after sorting all in it whose order means nothing.
func (s *Schema) sortedDigest(desc protoreflect.FileDescriptor) [32]byte {
	data, _ := marshalFile(desc) // A descriptor has no required field but in options, and those are set.
	file, err := s.resolveOptions(data)
	if err != nil {
		// An import has options that are nested too deeply, so it equals only itself.
		return sha256.Sum256(data)
	}

	sortEnums(file.EnumType)
	for _, m := range file.MessageType {
		sortMessage(m)
	}
	return digest(file)
}

func sortMessage(m *descriptorpb.DescriptorProto) {
	slices.SortFunc(m.Field, func(a, b *descriptorpb.FieldDescriptorProto) int {
		return cmp.Compare(a.GetNumber(), b.GetNumber())
	})
	sortOneofs(m)
	sortEnums(m.EnumType)

	slices.Sort(m.ReservedName)
	sortRanges(m.ReservedRange)
	sortRanges(m.ExtensionRange)

	for _, nested := range m.NestedType {
		sortMessage(nested)
	}
}

// sortOneofs puts the oneofs in the order of their first fields.
func sortOneofs(m *descriptorpb.DescriptorProto) {
	var sorted []*descriptorpb.OneofDescriptorProto
	moved := map[int32]int32{}
	for _, f := range m.Field {
		if f.OneofIndex == nil {
			continue
		}

		old := f.GetOneofIndex()
		if _, ok := moved[old]; !ok {
			moved[old] = int32(len(sorted))
			sorted = append(sorted, m.OneofDecl[old])
		}
		f.OneofIndex = proto.Int32(moved[old])
	}
	m.OneofDecl = sorted
}

func sortEnums(enums []*descriptorpb.EnumDescriptorProto) {
	slices.SortFunc(enums, func(a, b *descriptorpb.EnumDescriptorProto) int {
		return cmp.Compare(a.GetName(), b.GetName())
	})

	for _, enum := range enums {
		// The first value is the default, so it keeps its place.
		slices.SortFunc(enum.Value[1:], func(a, b *descriptorpb.EnumValueDescriptorProto) int {
			return cmp.Or(cmp.Compare(a.GetNumber(), b.GetNumber()), cmp.Compare(a.GetName(), b.GetName()))
		})
		slices.Sort(enum.ReservedName)
		sortRanges(enum.ReservedRange)
	}
}

func sortRanges[R interface{ GetStart() int32 }](ranges []R) {
	slices.SortFunc(ranges, func(a, b R) int { return cmp.Compare(a.GetStart(), b.GetStart()) })
}
