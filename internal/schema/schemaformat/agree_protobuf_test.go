package schemaformat

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

const (
	protoKeys      = "int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string"
	protoWellKnown = "Timestamp Duration FieldMask Struct Value ListValue UInt64Value StringValue FloatValue"
)

// randomProto returns a file whose first message uses the others, and may contain itself.
func randomProto(r *rand.Rand) string {
	const edition = `edition = "2023";`
	text := pick(r, `syntax = "proto2";`, `syntax = "proto3";`, edition)
	labels := []string{"repeated", "optional"}
	switch text {
	case edition:
		labels = []string{"repeated", ""}
		text += "option features." + pickWord(r, "field_presence=IMPLICIT message_encoding=DELIMITED utf8_validation=NONE repeated_field_encoding=EXPANDED") + ";"
	case `syntax = "proto3";`:
		labels = append(labels, "")
	}
	for file := range strings.FieldsSeq("timestamp duration field_mask struct wrappers") {
		text += `import "google/protobuf/` + file + `.proto";`
	}

	number := 0
	named := func(typ string) string {
		number += pick(r, 1, 1, 1, 40)
		return fmt.Sprintf("%s f_%d = %d;", typ, number, number)
	}
	for i, others := range []string{"M0 M1 M1 M2", "M2", "E"} {
		typ := func() string {
			return pickWord(r, pick(r, protoKeys, "float double bytes string E", others, "google.protobuf."+pickWord(r, protoWellKnown)))
		}
		field := func() string {
			switch r.IntN(5) {
			case 0:
				return named("map<" + pickWord(r, protoKeys) + "," + typ() + ">")
			case 1:
				members := named(typ()) + named(typ())
				return fmt.Sprintf("oneof o%d { %s }", number, members)
			}
			return named(pick(r, labels...) + " " + typ())
		}
		text += fmt.Sprintf("\nmessage M%d { %s }", i, joined(6-2*i, " ", field))
	}
	return text + "\nenum E { A = 0; B = 1; C = -1; }"
}

// randomMessage writes fields in any order and any number of times, as the wire format allows.
func randomMessage(r *rand.Rand, desc protoreflect.MessageDescriptor, depth int) (data []byte) {
	for range r.IntN(2*depth + 1) {
		f := desc.Fields().Get(r.IntN(desc.Fields().Len()))
		wire, value := randomWireValue(r, f, depth-1)

		if f.IsList() && f.Message() == nil && wire != protowire.BytesType && r.IntN(2) == 0 {
			wire = protowire.BytesType
			value = protowire.AppendBytes(nil, bytes.Repeat(value, r.IntN(3)))
		}
		data = protowire.AppendTag(data, f.Number(), wire)
		data = append(data, value...)
	}
	return data
}

func randomWireValue(r *rand.Rand, f protoreflect.FieldDescriptor, depth int) (protowire.Type, []byte) {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return protowire.BytesType, protowire.AppendBytes(nil, randomMessage(r, f.Message(), depth))
	case protoreflect.GroupKind:
		return protowire.StartGroupType, protowire.AppendGroup(nil, f.Number(), randomMessage(r, f.Message(), depth))
	case protoreflect.StringKind, protoreflect.BytesKind:
		return protowire.BytesType, protowire.AppendString(nil, pick(r, randomText(r), randomText(r), "a_b", randomBytes(r, 1)))
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type, []byte(randomBytes(r, 4))
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type, []byte(randomBytes(r, 8))
	}
	return protowire.VarintType, protowire.AppendVarint(nil, uint64(randomInteger(r, pick(r, 2, 32, 64))))
}

// protoPair is a schema, and its first message as protobuf-go has it.
type protoPair struct {
	ours    *Schema
	library protoreflect.MessageDescriptor
}

func newProtoPair(t testing.TB, seed uint64) protoPair {
	text := randomProto(seeded(seed))
	sources := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(map[string]string{"m.proto": text})}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(sources)}
	compiled, err := compiler.Compile(t.Context(), "m.proto")
	wantError(t, err, "")

	file, err := protodesc.NewFile(protodesc.ToFileDescriptorProto(compiled[0]), protoregistry.GlobalFiles)
	wantError(t, err, "")
	return protoPair{mustParse(t, proto2(text)), file.Messages().Get(0)}
}

func TestProtobufAgreesWithLibrary(t *testing.T) {
	for seed := range seeds(40) {
		pair := newProtoPair(t, seed)
		r := seeded(seed)
		for range 30 {
			body := randomMessage(r, pair.library, 3)
			pair.check(t, body)
			pair.check(t, mutated(r, body))
		}
	}
}

// FuzzProtobufRecords takes its data both as a message and as JSON to encode.
func FuzzProtobufRecords(f *testing.F) {
	pairOf := cached(newProtoPair)
	for seed := range uint8(20) {
		pair := pairOf(f, seed)
		body := randomMessage(seeded(uint64(seed)), pair.library, 4)
		shown, err := pair.ours.Decode(ofFirstMessage(body), Options{})
		wantError(f, err, "")
		f.Add(seed, body)
		f.Add(seed, shown)
	}

	f.Fuzz(func(t *testing.T, seed uint8, data []byte) {
		pair := pairOf(t, seed)
		pair.check(t, data)
		if payload, err := pair.ours.format.Encode(data, Options{}); err == nil {
			pair.check(t, payload[1:])
		}
	})
}

func ofFirstMessage(body []byte) []byte { return append([]byte{0}, body...) }

// unmarshal reads a message with the library, which panics on a map's entry with keys of two wire types.
func (p protoPair) unmarshal(body []byte) (_ *dynamicpb.Message, err error) {
	defer recoverAsError(&err)
	m := dynamicpb.NewMessage(p.library)
	return m, proto.Unmarshal(body, m)
}

func (p protoPair) check(test *testing.T, body []byte) {
	t := trial{test, p.ours, ofFirstMessage(body)}
	invalid := t.validate()
	read, readErr := t.readTyped()
	if shown, err := p.ours.format.Decode(t.payload, Options{}); err == nil {
		libraryJSON(t, shown)
	}

	// The library keeps unknown fields, and validation rejects them.
	reason := fmt.Sprint(invalid)
	if isLimit(invalid) || strings.Contains(reason, "has no field number") || strings.Contains(reason, "wire type of another") {
		return
	}
	want, err := p.unmarshal(body)
	if (invalid == nil) != (err == nil) {
		t.failf("validation gives %v, and the library %v", invalid, err)
	}
	if invalid != nil {
		return
	}

	if readErr != nil || !read.isMessage(want) {
		t.failf("the typed reader gives %+v, %v, want %v", read.record, readErr, want)
	}

	shown, encoded := t.wantTakenBack(Options{})
	if got, err := p.unmarshal(encoded[1:]); err != nil || !proto.Equal(got, want) {
		t.failf("after decoding to %s and encoding, the library reads %v, %v, want %v", shown, got, err, want)
	}

	wantShown, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(want)
	isSpelledOut := bytes.Contains(shown, []byte(`"@`))
	if err == nil && !isSpelledOut && !equalJSON(libraryJSON(t, shown), libraryJSON(t, wantShown)) {
		t.failf("it is decoded as %s, want %s", shown, wantShown)
	}
}

// isMessage reports whether the value is the message that the library has read.
func (v typedValue) isMessage(m protoreflect.Message) bool {
	fields := m.Descriptor().Fields()
	switch v.typ.Kind {
	case typed.JSON:
		// The decoder has printed it, and is compared on its own.
		return v.get().IsSet
	case typed.Timestamp:
		return v.get().Number == m.Get(fields.Get(0)).Int()*1e6+m.Get(fields.Get(1)).Int()/1e3
	case typed.Struct:
		return slices.EqualFunc(v.entries()[0], v.typ.Fields, func(member typedValue, f typed.Field) bool {
			return member.isField(m, fields.ByName(protoreflect.Name(f.Name)))
		})
	}

	// A wrapper stands for its only field.
	return v.isField(m, fields.Get(0))
}

func (v typedValue) isField(m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
	switch {
	case f.IsList():
		list := m.Get(f).List()
		for i, entry := range v.entries() {
			if i >= list.Len() || !entry[0].isProtoValue(f, list.Get(i)) {
				return false
			}
		}
		return len(v.entries()) == list.Len()
	case f.IsMap():
		entries := v.entries()
		for key, value := range m.Get(f).Map().Range {
			entries = slices.DeleteFunc(entries, func(entry []typedValue) bool {
				return entry[0].isProtoValue(f.MapKey(), key.Value()) && entry[1].isProtoValue(f.MapValue(), value)
			})
		}
		return v.isUnfit() || len(entries) == 0 && len(v.entries()) == m.Get(f).Map().Len()
	case f.HasPresence() && !m.Has(f):
		return v.get().IsAbsent()
	}
	return v.isProtoValue(f, m.Get(f))
}

func (v typedValue) isProtoValue(f protoreflect.FieldDescriptor, value protoreflect.Value) bool {
	got := v.get()
	if !got.IsSet {
		return v.isUnfit()
	}

	switch want := value.Interface().(type) {
	case protoreflect.Message:
		return v.isMessage(want)
	case protoreflect.EnumNumber:
		if known := f.Enum().Values().ByNumber(want); known != nil {
			return v.isScalar(known.Name())
		}
	case []byte:
		return bytes.Equal(got.Bytes, want)
	case int32, int64, uint32:
		return fmt.Sprint(got.Number) == fmt.Sprint(want)
	}
	return v.isScalar(value.Interface())
}
