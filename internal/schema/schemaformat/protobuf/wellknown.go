package protobuf

import (
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Members that hold what Protobuf's JSON mapping cannot. No field can have such a name.
const (
	memberType    = "@type"    // the type of an Any, as in the mapping
	memberBytes   = "@bytes"   // the content of an Any whose type is unknown, in base64
	memberFields  = "@fields"  // a well-known type as an ordinary message, since its own form cannot hold it
	memberUnknown = "@unknown" // the bytes of a message that belong to none of its fields, in base64
)

// jsonForm is the way in which JSON shows a message.
type jsonForm int

const (
	formObject  jsonForm = iota // an ordinary message
	formText                    // Timestamp, Duration and FieldMask
	formWrapper                 // its only field stands for it: StringValue and the like, Struct, ListValue
	formValue
	formAny
)

// formOf returns formObject also for a message that has only the name of a well-known type.
func formOf(desc protoreflect.MessageDescriptor) jsonForm {
	if desc.FullName().Parent() != "google.protobuf" || !hasStandardFields(desc) {
		return formObject
	}

	switch desc.Name() {
	case "Timestamp", "Duration", "FieldMask":
		return formText
	case "Struct", "ListValue", "BoolValue", "Int32Value", "Int64Value", "UInt32Value", "UInt64Value",
		"FloatValue", "DoubleValue", "StringValue", "BytesValue":
		return formWrapper
	case "Value":
		return formValue
	case "Any":
		return formAny
	}
	return formObject
}

// hasStandardFields reports whether a message has the fields of the library's message of that name.
func hasStandardFields(desc protoreflect.MessageDescriptor) bool {
	standard, err := protoregistry.GlobalTypes.FindMessageByName(desc.FullName())
	if err != nil || standard.Descriptor().Fields().Len() != desc.Fields().Len() {
		return false
	}

	for want := range each(standard.Descriptor().Fields()) {
		got := desc.Fields().ByNumber(want.Number())
		if got == nil || typeName(got) != typeName(want) || oneofName(got) != oneofName(want) {
			return false
		}
	}
	return true
}

// wellKnown returns the well-known types, which an Any may hold without an import.
var wellKnown = sync.OnceValue(func() *Schema {
	files := &protoregistry.Files{}
	for _, m := range []proto.Message{
		&anypb.Any{}, &durationpb.Duration{}, &emptypb.Empty{}, &fieldmaskpb.FieldMask{},
		&structpb.Struct{}, &timestamppb.Timestamp{}, &wrapperspb.BoolValue{},
	} {
		_ = files.RegisterFile(m.ProtoReflect().Descriptor().ParentFile()) // They share no name.
	}

	s := &Schema{}
	s.index(files)
	return s
})

// contentOf returns the message that an Any's type URL names, or nil.
func (s *Schema) contentOf(url string) *message {
	name := protoreflect.FullName(url[strings.LastIndexByte(url, '/')+1:])
	if m := s.messages[name]; m != nil {
		return m
	}
	return wellKnown().messages[name]
}

func isNullValue(desc protoreflect.FieldDescriptor) bool {
	return desc.Enum() != nil && desc.Enum().FullName() == "google.protobuf.NullValue"
}
