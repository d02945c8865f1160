package protobuf

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// maxRequired is the number of a message's required fields that validation checks.
const maxRequired = 64

// message holds what validation and conversion need of a descriptor, in a form that is quick to read.
type message struct {
	desc     protoreflect.MessageDescriptor
	form     jsonForm
	nested   []*message // as in the descriptor, with the entries of maps
	declared []*message // the same without those entries
	low      []*field   // by number, for the numbers below 64
	fields   map[protowire.Number]*field
	own      []*field // as declared, without extensions
	required []*field // the first maxRequired
	implicit []*field // those that are zero or empty when they are absent
}

// isExtension is the position of a field that is declared outside its message.
const isExtension = -1

type field struct {
	desc     protoreflect.FieldDescriptor
	name     string
	kind     protoreflect.Kind
	position int // among the message's own fields, or isExtension
	message  *message
	oneof    protoreflect.OneofDescriptor // nil also for the one that "optional" implies
	wire     protowire.Type
	repeated bool
	isMap    bool
	utf8     bool
	bit      uint64 // among the required fields, or 0
}

// index builds the messages of all files first and their fields second, since fields form cycles.
func (s *Schema) index(files *protoregistry.Files) {
	s.messages = map[protoreflect.FullName]*message{}
	var fields []protoreflect.FieldDescriptor
	for file := range files.RangeFiles {
		fields = slices.AppendSeq(fields, each(file.Extensions()))
		top := s.addMessages(file.Messages())
		if file == s.home {
			s.top = top
		}
	}
	for _, m := range s.messages {
		fields = slices.AppendSeq(fields, each(m.desc.Fields()))
		fields = slices.AppendSeq(fields, each(m.desc.Extensions()))
	}
	for _, f := range fields {
		s.addField(f)
	}
}

func (s *Schema) addMessages(descs protoreflect.MessageDescriptors) (added []*message) {
	for desc := range each(descs) {
		m := &message{
			desc:   desc,
			form:   formOf(desc),
			nested: s.addMessages(desc.Messages()),
			fields: map[protowire.Number]*field{},
		}
		for _, nested := range m.nested {
			if !nested.desc.IsMapEntry() {
				m.declared = append(m.declared, nested)
			}
		}

		s.messages[desc.FullName()] = m
		added = append(added, m)
	}
	return added
}

func (s *Schema) addField(desc protoreflect.FieldDescriptor) {
	f := &field{
		desc:     desc,
		name:     string(desc.Name()),
		kind:     desc.Kind(),
		position: isExtension,
		isMap:    desc.IsMap(),
		wire:     wireType(desc.Kind()),
		repeated: desc.IsList(),
		utf8:     desc.Kind() == protoreflect.StringKind && needsUTF8(desc),
	}
	if desc.Message() != nil {
		f.message = s.messages[desc.Message().FullName()]
	}
	if oneofName(desc) != "" {
		f.oneof = desc.ContainingOneof()
	}

	m := s.messages[desc.ContainingMessage().FullName()]
	m.fields[desc.Number()] = f
	if !desc.IsExtension() {
		f.position = len(m.own)
		m.own = append(m.own, f)
	}
	if number := int(desc.Number()); number < 64 {
		m.low = append(m.low, make([]*field, max(number+1-len(m.low), 0))...)
		m.low[number] = f
	}
	if isRequired(desc) && len(m.required) < maxRequired {
		f.bit = 1 << len(m.required)
		m.required = append(m.required, f)
	}
	if !desc.HasPresence() && !desc.IsExtension() {
		m.implicit = append(m.implicit, f)
	}
}

// needsUTF8 reports whether readers reject a string field that is not UTF-8. In an edition the feature
// utf8_validation decides.
func needsUTF8(desc protoreflect.FieldDescriptor) bool {
	if resolved, ok := desc.(interface{ EnforceUTF8() bool }); ok && desc.Syntax() == protoreflect.Editions {
		return resolved.EnforceUTF8()
	}
	return desc.Syntax() != protoreflect.Proto2
}

func (m *message) field(number protowire.Number) *field {
	if int(number) < len(m.low) {
		return m.low[number]
	}
	return m.fields[number]
}

// takes reports whether a value of a wire type can belong to the field.
func (f *field) takes(wire protowire.Type) bool {
	return wire == f.wire || wire == protowire.BytesType && f.repeated && f.message == nil
}

// jsonOrder orders fields as Protobuf's JSON has them: as declared, and then extensions by name.
func jsonOrder(a, b *field) int {
	switch {
	case a.desc.IsExtension() && b.desc.IsExtension():
		return cmp.Compare(a.desc.FullName(), b.desc.FullName())
	case a.desc.IsExtension():
		return +1
	case b.desc.IsExtension():
		return -1
	}
	return cmp.Compare(a.desc.Index(), b.desc.Index())
}

// wireOrder orders fields as Go's library writes them: extensions, ordinary fields, and then each oneof.
func wireOrder(a, b *field) int {
	group := func(f *field) int {
		switch {
		case f.desc.IsExtension():
			return -2
		case f.oneof == nil:
			return -1
		}
		return f.oneof.Index()
	}
	return cmp.Or(cmp.Compare(group(a), group(b)), cmp.Compare(a.desc.Number(), b.desc.Number()))
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}
