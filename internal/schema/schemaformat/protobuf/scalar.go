package protobuf

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// A scalar is any value but a message. On the wire's side it is what an occurrence holds, and on the
// JSON's side a Go value: bool, int64, uint64, float32, float64, string or []byte.

// readScalar returns the value of a scalar field. Empty data is zero.
func readScalar(f *field, data []byte) any {
	bits := readBits(f, data)
	switch f.desc.Kind() {
	case protoreflect.BoolKind:
		return bits != 0
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return bits
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return bits & math.MaxUint32
	case protoreflect.FloatKind:
		return math.Float32frombits(uint32(bits))
	case protoreflect.DoubleKind:
		return math.Float64frombits(bits)
	case protoreflect.StringKind:
		return string(data)
	case protoreflect.BytesKind:
		return data
	}
	return integerOf(f, bits)
}

// readBits returns the number that is on the wire, or 0 for a field that is no number.
func readBits(f *field, data []byte) (bits uint64) {
	switch f.wire {
	case protowire.VarintType:
		bits, _ = protowire.ConsumeVarint(data)
	case protowire.Fixed64Type:
		bits, _ = protowire.ConsumeFixed64(data)
	case protowire.Fixed32Type:
		low, _ := protowire.ConsumeFixed32(data)
		bits = uint64(low)
	}
	return bits
}

// integerOf returns the value of an enum, or of any integer field that an int64 can hold.
func integerOf(f *field, bits uint64) int64 {
	switch f.kind {
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind, protoreflect.EnumKind:
		return int64(int32(bits))
	case protoreflect.Sint32Kind:
		return protowire.DecodeZigZag(bits & math.MaxUint32)
	case protoreflect.Sint64Kind:
		return protowire.DecodeZigZag(bits)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return int64(uint32(bits))
	}
	return int64(bits)
}

// writeScalar is the inverse of readScalar.
func writeScalar(f *field, value any) []byte {
	var bits uint64
	switch value := value.(type) {
	case string:
		return []byte(value)
	case []byte:
		return value
	case bool:
		bits = protowire.EncodeBool(value)
	case int64:
		bits = uint64(value)
		if f.desc.Kind() == protoreflect.Sint32Kind || f.desc.Kind() == protoreflect.Sint64Kind {
			bits = protowire.EncodeZigZag(value)
		}
	case uint64:
		bits = value
	case float32:
		bits = uint64(math.Float32bits(value))
	case float64:
		bits = core.FloatBits(value)
	}

	switch f.wire {
	case protowire.Fixed32Type:
		return protowire.AppendFixed32(nil, uint32(bits))
	case protowire.Fixed64Type:
		return protowire.AppendFixed64(nil, bits)
	}
	return protowire.AppendVarint(nil, bits)
}

// appendScalar appends a value of a scalar field as JSON.
func appendScalar(dst []byte, f *field, value any) []byte {
	switch value := value.(type) {
	case string:
		return core.AppendString(dst, core.EscapeText(value))
	case []byte:
		return appendBase64(dst, value)
	case float32:
		return appendFloat(dst, float64(value), value)
	case float64:
		return appendFloat(dst, value, value)
	}

	switch f.desc.Kind() {
	case protoreflect.EnumKind:
		return appendEnum(dst, f.desc, value.(int64))
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind,
		protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return fmt.Appendf(dst, `"%d"`, value)
	}
	return fmt.Append(dst, value)
}

func appendBase64(dst, data []byte) []byte {
	dst = append(dst, '"')
	dst = base64.StdEncoding.AppendEncode(dst, data)
	return append(dst, '"')
}

// appendFloat appends v with the digits that its original type needs.
func appendFloat(dst []byte, v float64, original any) []byte {
	switch {
	case math.IsNaN(v):
		return append(dst, `"NaN"`...)
	case math.IsInf(v, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(v, -1):
		return append(dst, `"-Infinity"`...)
	}

	text, _ := json.Marshal(original) // A finite number cannot fail.
	return append(dst, text...)
}

func appendEnum(dst []byte, desc protoreflect.FieldDescriptor, number int64) []byte {
	if isNullValue(desc) && number == 0 {
		return append(dst, "null"...)
	}
	if known := desc.Enum().Values().ByNumber(protoreflect.EnumNumber(number)); known != nil {
		return core.AppendString(dst, string(known.Name()))
	}
	return strconv.AppendInt(dst, number, 10)
}

// parseScalar is the inverse of appendScalar, except that it does not unescape a string. The library
// reads the value, as that of a wrapper type, so that all its spellings are taken.
func parseScalar(f *field, raw core.RawJSON) (any, error) {
	var wrapper proto.Message
	switch f.desc.Kind() {
	case protoreflect.EnumKind:
		return parseEnum(f.desc, raw)
	case protoreflect.BoolKind:
		wrapper = &wrapperspb.BoolValue{}
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		wrapper = &wrapperspb.Int32Value{}
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		wrapper = &wrapperspb.Int64Value{}
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		wrapper = &wrapperspb.UInt32Value{}
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		wrapper = &wrapperspb.UInt64Value{}
	case protoreflect.FloatKind:
		wrapper = &wrapperspb.FloatValue{}
	case protoreflect.DoubleKind:
		wrapper = &wrapperspb.DoubleValue{}
	case protoreflect.StringKind:
		wrapper = &wrapperspb.StringValue{}
	default:
		wrapper = &wrapperspb.BytesValue{}
	}
	if protojson.Unmarshal([]byte(raw), wrapper) != nil {
		return nil, fmt.Errorf("expected a value of type %v", f.desc.Kind())
	}

	m := wrapper.ProtoReflect()
	switch value := m.Get(m.Descriptor().Fields().Get(0)).Interface().(type) {
	case int32:
		return int64(value), nil
	case uint32:
		return uint64(value), nil
	default:
		return value, nil
	}
}

func parseEnum(desc protoreflect.FieldDescriptor, raw core.RawJSON) (any, error) {
	if raw == "null" && isNullValue(desc) {
		return int64(0), nil
	}

	invalid := func() error { return fmt.Errorf("expected a name or number of enum %s", desc.Enum().FullName()) }
	if name, isText := raw.Text(); isText {
		known := desc.Enum().Values().ByName(protoreflect.Name(name))
		if known == nil {
			return nil, invalid()
		}
		return int64(known.Number()), nil
	}

	var number wrapperspb.Int32Value
	if protojson.Unmarshal([]byte(raw), &number) != nil {
		return nil, invalid()
	}
	return int64(number.Value), nil
}

// parseBase64 reads the members memberBytes and memberUnknown.
func parseBase64(raw core.RawJSON) ([]byte, error) {
	var data wrapperspb.BytesValue
	if protojson.Unmarshal([]byte(raw), &data) != nil {
		return nil, errors.New("expected bytes in base64")
	}
	return data.Value, nil
}

// compareKeys orders two keys of one map.
func compareKeys(a, b any) int {
	switch a := a.(type) {
	case int64:
		return cmp.Compare(a, b.(int64))
	case uint64:
		return cmp.Compare(a, b.(uint64))
	case bool:
		return cmp.Compare(protowire.EncodeBool(a), protowire.EncodeBool(b.(bool)))
	}
	return cmp.Compare(a.(string), b.(string))
}
