package protobuf

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/millrace/millrace/internal/schemaformat/frame"
)

// ErrAmbiguous reports a position that depends on whether a serializer counts map entries.
var ErrAmbiguous = errors.New("serializers disagree on the position of a message that is nested " +
	"beside a map field; move the message to the top level")

// message holds what validation needs of a descriptor, in a form that is quick to read.
type message struct {
	zeroBytes int64 // about what its fields take in JSON if all are zero
	desc      protoreflect.MessageDescriptor
	nested    []*message
	low       []*field // by number, for the numbers below 64
	fields    map[protowire.Number]*field
	required  []*field // the first 64
	hasMap    bool
	isAny     bool
}

type field struct {
	name      string
	message   *message
	wire      protowire.Type
	repeated  bool
	utf8      bool
	bit       uint64 // among the required fields, or 0
	nameBytes int    // of the key in JSON
}

// index builds the messages of all files first and their fields second, since fields form cycles.
func (s *Schema) index(files *protoregistry.Files) {
	s.messages = map[protoreflect.FullName]*message{}
	var fields []protoreflect.FieldDescriptor
	for file := range files.RangeFiles {
		fields = slices.AppendSeq(fields, each(file.Extensions()))
		if top := s.addMessages(file.Messages()); file == s.file {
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
			nested: s.addMessages(desc.Messages()),
			fields: map[protowire.Number]*field{},
			isAny:  desc.FullName() == "google.protobuf.Any",
		}
		s.messages[desc.FullName()], added = m, append(added, m)
	}
	return added
}

func (s *Schema) addField(desc protoreflect.FieldDescriptor) {
	f := &field{
		name:      string(desc.Name()),
		wire:      wireType(desc.Kind()),
		repeated:  desc.IsList(),
		utf8:      desc.Kind() == protoreflect.StringKind && desc.Syntax() != protoreflect.Proto2,
		nameBytes: len(desc.JSONName()),
	}
	if desc.Message() != nil {
		f.message = s.messages[desc.Message().FullName()]
	}
	m := s.messages[desc.ContainingMessage().FullName()]
	m.fields[desc.Number()] = f
	m.zeroBytes += int64(f.nameBytes + len(`"":false,`))
	if enum := desc.Enum(); enum != nil && enum.Values().Len() > 0 {
		m.zeroBytes += int64(len(enum.Values().Get(0).Name()))
	}
	m.hasMap = m.hasMap || desc.IsMap()
	if number := int(desc.Number()); number < 64 {
		m.low = append(m.low, make([]*field, max(number+1-len(m.low), 0))...)
		m.low[number] = f
	}
	if isRequired(desc) && len(m.required) < 64 {
		f.bit = 1 << len(m.required)
		m.required = append(m.required, f)
	}
}

func (m *message) field(number protowire.Number) *field {
	if int(number) < len(m.low) {
		return m.low[number]
	}
	return m.fields[number]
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

// RecordName returns the full name of the payload's message.
func (s *Schema) RecordName(payload []byte) (string, error) {
	m, _, err := s.locate(payload)
	if err != nil {
		return "", err
	}
	return string(m.desc.FullName()), nil
}

// locate returns the message that the payload's indexes name, and the bytes after them.
func (s *Schema) locate(payload []byte) (m *message, body []byte, err error) {
	path, body, err := frame.Indexes(payload)
	if err != nil {
		return nil, nil, err
	}
	choices := s.top
	for _, i := range path {
		if i >= len(choices) || m != nil && !slices.ContainsFunc(choices, isDeclared) {
			return nil, nil, errors.New("the message indexes name no message of the schema")
		}
		if m != nil && m.hasMap {
			return nil, nil, ErrAmbiguous
		}
		m, choices = choices[i], choices[i].nested
	}
	return m, body, nil
}

func isDeclared(m *message) bool { return !m.desc.IsMapEntry() }

// position returns the indexes of the message with a full name, or with a unique end of one.
func (s *Schema) position(name string) (path []int, err error) {
	if name == "" {
		return nil, nil
	}
	names := s.Messages()
	if name = strings.TrimPrefix(name, "."); !slices.Contains(names, name) {
		found := slices.DeleteFunc(slices.Clone(names), func(full string) bool {
			return !strings.HasSuffix(full, "."+name)
		})
		if len(found) != 1 {
			return nil, fmt.Errorf("the schema has %d messages named %.200q; choose one of: %.500s",
				len(found), name, strings.Join(names, ", "))
		}
		name = found[0]
	}
	var desc protoreflect.Descriptor = s.messages[protoreflect.FullName(name)].desc
	for ; desc.Parent() != nil; desc = desc.Parent() {
		path = slices.Insert(path, 0, desc.Index())
	}
	return path, nil
}
