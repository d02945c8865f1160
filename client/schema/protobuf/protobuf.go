// Package protobuf has the Protobuf codec for a [client.TypedTopic].
package protobuf

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/schema"
	"github.com/millrace/millrace/internal/schema/schemaformat/frame"
)

// Codec registers the file of a generated message, such as *pb.Order, in a subject, and returns its
// codec. Each imported file goes into the subject of its path, as with Confluent's serializers, unless
// [schema.References] names it. A record of another message is an error.
func Codec[T proto.Message](ctx context.Context, c *client.Client, subject string, options ...schema.Option) (client.ValueCodec[T], error) {
	var zero T
	registry, err := schema.NewRegistry(c, options...)
	if err != nil {
		return nil, err
	} else if any(zero) == nil {
		return nil, errors.New("protobuf.Codec needs the type of a generated message, such as *pb.Order")
	}
	kind := zero.ProtoReflect().Type()
	known := map[string]schema.Reference{}
	for _, r := range registry.References() {
		known[r.Name] = r
	}
	own, err := schemaOf(ctx, registry, kind.Descriptor().ParentFile(), known)
	if err != nil {
		return nil, err
	}
	var path []int
	for d := protoreflect.Descriptor(kind.Descriptor()); d.Parent() != nil; d = d.Parent() {
		path = slices.Insert(path, 0, d.Index())
	}
	return schema.NewCodec(ctx, registry, subject, schema.Format[T]{
		Schema: own,
		Append: func(dst []byte, v T) ([]byte, error) {
			// With sorted maps a message has one encoding, which a key needs.
			return proto.MarshalOptions{Deterministic: true}.MarshalAppend(frame.AppendIndexes(dst, path), v)
		},
		Reader: func(writer schema.Schema, _ []schema.Import) (func([]byte) (T, error), error) {
			return newReader[T](registry, writer, kind)
		},
	})
}

// schemaOf registers a file's imports, and adds them to known.
func schemaOf(ctx context.Context, registry *schema.Registry, file protoreflect.FileDescriptor, known map[string]schema.Reference) (schema.Schema, error) {
	encoded, err := proto.Marshal(protodesc.ToFileDescriptorProto(file))
	s := schema.Schema{Type: schema.TypeProtobuf, Text: base64.StdEncoding.EncodeToString(encoded)}
	for i := range file.Imports().Len() {
		imported := file.Imports().Get(i)
		path := imported.Path()
		if frame.IsBuiltinProto(path) {
			continue
		}
		if _, ok := known[path]; !ok {
			content, err := schemaOf(ctx, registry, imported.FileDescriptor, known)
			if err != nil {
				return s, err
			}
			v, err := registry.Register(ctx, path, content)
			if err != nil {
				return s, fmt.Errorf("import %q: %w", path, err)
			}
			known[path] = schema.Reference{Name: path, Subject: path, Version: v.Number}
		}
		s.References = append(s.References, known[path])
	}
	return s, err
}

// fetchTime bounds the requests of newReader, which has no caller's context.
const fetchTime = 10 * time.Second

// messageFile returns the file whose messages a schema's records name. A file without messages and with
// one public import stands for that import.
func messageFile(ctx context.Context, registry *schema.Registry, s schema.Schema) (*descriptorpb.FileDescriptorProto, error) {
	file := &descriptorpb.FileDescriptorProto{}
	encoded, err := base64.StdEncoding.DecodeString(s.Text)
	if err != nil || proto.Unmarshal(encoded, file) != nil {
		return nil, errors.New("the registry ignores format=serialized")
	}
	if len(file.MessageType) > 0 || len(file.PublicDependency) != 1 {
		return file, nil
	}

	public := int(file.PublicDependency[0])
	at := slices.IndexFunc(s.References, func(r schema.Reference) bool { return slices.Index(file.Dependency, r.Name) == public })
	if at < 0 {
		// The import is built in, so only the program can have it.
		return builtinImport(file, public), nil
	}

	v, err := registry.Version(ctx, s.References[at].Subject, s.References[at].Version)
	if err != nil {
		return nil, err
	}
	imported, err := registry.Descriptor(ctx, v.ID)
	if err != nil {
		return nil, err
	}
	return messageFile(ctx, registry, imported)
}

// builtinImport returns a file's import as the program links it, or else the file itself.
func builtinImport(file *descriptorpb.FileDescriptorProto, index int) *descriptorpb.FileDescriptorProto {
	if index < 0 || index >= len(file.Dependency) {
		return file
	}

	linked, err := protoregistry.GlobalFiles.FindFileByPath(file.Dependency[index])
	if err != nil {
		return file
	}
	return protodesc.ToFileDescriptorProto(linked)
}

// newReader returns the function that reads a writer's payloads as messages of one kind.
func newReader[T proto.Message](registry *schema.Registry, writer schema.Schema, kind protoreflect.MessageType) (func([]byte) (T, error), error) {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTime)
	defer cancel()
	file, err := messageFile(ctx, registry, writer)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", client.ErrCodecUnavailable, err)
	}

	want := kind.Descriptor().FullName()
	return func(payload []byte) (v T, _ error) {
		path, message, err := frame.Indexes(payload)
		if err != nil {
			return v, err
		} else if !leadsTo(path, file.MessageType, protoreflect.FullName(file.GetPackage()), want) {
			return v, fmt.Errorf("it is another message than %s", want)
		}
		v = kind.New().Interface().(T)
		return v, proto.Unmarshal(message, v)
	}, nil
}

// leadsTo reports whether a path can mean a message. Tools disagree on whether the entries of maps have
// positions, so a message beside them may have any that they could shift it to.
func leadsTo(path []int, messages []*descriptorpb.DescriptorProto, scope, want protoreflect.FullName) bool {
	if len(path) == 0 {
		return scope == want
	}
	declared := slices.DeleteFunc(slices.Clone(messages), func(m *descriptorpb.DescriptorProto) bool { return m.GetOptions().GetMapEntry() })
	for i := max(path[0]-(len(messages)-len(declared)), 0); i <= path[0] && i < len(declared); i++ {
		if leadsTo(path[1:], declared[i].NestedType, scope.Append(protoreflect.Name(declared[i].GetName())), want) {
			return true
		}
	}
	return false
}
