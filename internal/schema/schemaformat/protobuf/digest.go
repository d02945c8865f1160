package protobuf

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// digest normalizes file in place and hashes it. It hashes JSON that is keyed by field numbers,
// because the library does not promise the same bytes from one version to the next.
func digest(file *descriptorpb.FileDescriptorProto) [32]byte {
	for _, i := range file.PublicDependency {
		file.Dependency[i] += "\x00public"
	}
	slices.Sort(file.Dependency)
	file.Name, file.SourceCodeInfo, file.PublicDependency, file.WeakDependency = nil, nil, nil, nil
	if file.GetSyntax() == "proto2" {
		file.Syntax = nil
	}
	slices.SortFunc(file.Extension, byName)
	return sha256.Sum256(core.AppendJSON(nil, normalMessage(file.ProtoReflect())))
}

func byName(a, b *descriptorpb.FieldDescriptorProto) int {
	return cmp.Compare(a.GetName(), b.GetName())
}

func normalMessage(m protoreflect.Message) map[string]any {
	switch d := m.Interface().(type) {
	case *descriptorpb.DescriptorProto:
		slices.SortFunc(d.Extension, byName)
		slices.SortStableFunc(d.NestedType, func(a, b *descriptorpb.DescriptorProto) int {
			return cmp.Compare(mapEntryName(a), mapEntryName(b))
		})
	case *descriptorpb.MethodDescriptorProto:
		// The compiler gives empty options to a method that ends in "{}".
		if proto.Size(d.Options) == 0 {
			d.Options = nil
		}
	case *descriptorpb.FieldDescriptorProto:
		if d.GetJsonName() == defaultJSONName(d.GetName()) {
			d.JsonName = nil
		}
	}
	out := map[string]any{}
	for f, value := range m.Range {
		out[strconv.Itoa(int(f.Number()))] = normalValue(value)
	}
	return out
}

func normalValue(value protoreflect.Value) any {
	switch value := value.Interface().(type) {
	case protoreflect.Message:
		return normalMessage(value)
	case protoreflect.List:
		var out []any
		for item := range each(value) {
			out = append(out, normalValue(item))
		}
		return out
	case protoreflect.Map:
		out := map[string]any{}
		for key, item := range value.Range {
			out[key.String()] = normalValue(item)
		}
		return out
	case []byte:
		return hex.EncodeToString(value)
	}
	return value.Interface()
}

// mapEntryName is empty for other messages, which therefore sort first and keep their order.
func mapEntryName(m *descriptorpb.DescriptorProto) string {
	if m.GetOptions().GetMapEntry() {
		return m.GetName()
	}
	return ""
}

func defaultJSONName(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}
