package protobuf

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/protoutil"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/frame"
)

// rootPath is the file name of every schema.
const rootPath = "default"

// metaOption finds the options that Kafka Connect writes without their import.
var metaOption = regexp.MustCompile(`\(\.?confluent\.\w+_meta\)`)

// load checks the limits of one file, and prepares it for the compiler.
func load(path, text string) (file protocompile.SearchResult, err error) {
	if data, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil {
		file.Proto = &descriptorpb.FileDescriptorProto{}
		if (proto.UnmarshalOptions{RecursionLimit: core.MaxDepth}).Unmarshal(data, file.Proto) != nil {
			return file, errors.New("line 1, column 1: expected Protobuf source, or a base64 " +
				"FileDescriptorProto with at most 100 levels of nesting")
		}
		file.Proto.Name, file.Proto.SourceCodeInfo = &path, nil
		nameFields(file.Proto.MessageType)
		return file, checkDescriptor(file.Proto)
	}

	file.AST, err = parseSource(path, text)
	if err != nil {
		return file, err
	}
	parsed, err := parser.ResultFromAST(file.AST, false, reporter.NewHandler(nil))
	if err != nil {
		return file, err
	}

	descriptor := parsed.FileDescriptorProto()
	if markMapEntries(descriptor.MessageType) {
		file = protocompile.SearchResult{Proto: descriptor}
	}
	return file, checkDescriptor(descriptor)
}

// parseSource checks the limits of a source, and returns its syntax tree.
func parseSource(path, text string) (*ast.FileNode, error) {
	if err := checkSource([]byte(text)); err != nil {
		return nil, err
	}

	if metaOption.MatchString(text) && !strings.Contains(text, "meta.proto") {
		text += "\nimport \"confluent/meta.proto\";"
	}
	return parser.Parse(path, strings.NewReader(text), reporter.NewHandler(nil))
}

// isDescriptor reports whether a text is a descriptor in base64, and not source.
func isDescriptor(text string) bool {
	_, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	return err == nil
}

// nameFields adds the default JSON names. Python's generated code has none, and the compiler takes
// a missing name for an empty one.
func nameFields(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		for _, f := range m.Field {
			if f.JsonName == nil {
				f.JsonName = proto.String(defaultJSONName(f.GetName()))
			}
		}
		nameFields(m.NestedType)
	}
}

// markMapEntries interprets "option map_entry = true", and reports whether it found one. Tools that
// print descriptors write maps that way, but the compiler takes the option only in a descriptor.
func markMapEntries(messages []*descriptorpb.DescriptorProto) (found bool) {
	for _, m := range messages {
		if slices.ContainsFunc(m.GetOptions().GetUninterpretedOption(), isMapEntryOption) {
			m.Options, found = &descriptorpb.MessageOptions{MapEntry: proto.Bool(true)}, true
			for _, f := range m.Field {
				f.Proto3Optional, f.OneofIndex = nil, nil
			}
			m.OneofDecl = nil
		}
		found = markMapEntries(m.NestedType) || found
	}
	return found
}

func isMapEntryOption(o *descriptorpb.UninterpretedOption) bool {
	return len(o.Name) == 1 && o.Name[0].GetNamePart() == "map_entry" &&
		!o.Name[0].GetIsExtension() && o.GetIdentifierValue() == "true"
}

// linked is a compiled schema.
type linked struct {
	file    protoreflect.FileDescriptor
	files   *protoregistry.Files // the file and all that it imports
	omitted []omission           // what the file has beyond its descriptor
}

// textsOf returns the texts of a schema and its references by their paths.
func textsOf(src core.Source) map[string]string {
	texts := map[string]string{}
	for _, ref := range src.References {
		// No reference replaces a well-known type, since the JSON mapping relies on its fields.
		if !isWellKnownFile(ref.Name) {
			texts[ref.Name] = ref.Text
		}
	}
	texts[rootPath] = src.Text
	return texts
}

func isWellKnownFile(path string) bool {
	return strings.HasPrefix(path, "google/protobuf/") && frame.IsBuiltinProto(path)
}

// importedClashes returns the imports that references give in two versions. The first counts, as in
// Confluent's Java and Python clients.
func importedClashes(src core.Source, files *protoregistry.Files) []core.NameClash {
	return slices.DeleteFunc(src.NameClashes(), func(c core.NameClash) bool {
		_, err := files.FindFileByPath(c.Name)
		return err != nil || isWellKnownFile(c.Name)
	})
}

// link compiles a schema by protoc's rules, and if that fails by those of Confluent's registry.
func link(src core.Source) (linked, error) {
	texts := textsOf(src)
	find := func(path string) (protocompile.SearchResult, error) {
		if text, ok := texts[path]; ok {
			return load(path, text)
		}
		return builtin(path)
	}

	result, err := runCompiler(find, nil)
	if err != nil {
		return linkTolerantly(texts, src.Lax, err)
	}
	return result, nil
}

// runCompiler compiles the file rootPath. Without a reporter it stops at the first error.
func runCompiler(find protocompile.ResolverFunc, report reporter.Reporter) (linked, error) {
	c := protocompile.Compiler{Resolver: protocompile.WithStandardImports(find), MaxParallelism: 1, Reporter: report}
	compiled, err := c.Compile(context.Background(), rootPath)
	if err != nil {
		return linked{}, err
	}

	files := &protoregistry.Files{}
	file, err := register(files, compiled[0])
	return linked{file: file, files: files}, err
}

// register rebuilds a file and its imports with protodesc, which validates descriptors that the
// compiler trusts, and finds fields in constant time.
func register(files *protoregistry.Files, compiled protoreflect.FileDescriptor) (
	protoreflect.FileDescriptor, error,
) {
	if file, err := files.FindFileByPath(compiled.Path()); err == nil {
		return file, nil
	}
	for imported := range each(compiled.Imports()) {
		if _, err := register(files, imported.FileDescriptor); err != nil {
			return nil, err
		}
	}
	file, err := protodesc.NewFile(protoutil.ProtoFromFileDescriptor(compiled), files)
	if err != nil {
		return nil, err
	}
	return file, files.RegisterFile(file)
}

// explain spells out the position in a library's error, and drops the prefix "proto:".
func explain(err error) error {
	located, ok := errors.AsType[reporter.ErrorWithPos](err)
	if !ok {
		if text, ok := strings.CutPrefix(err.Error(), "proto:"); ok {
			return fmt.Errorf("%.500s", strings.TrimSpace(text))
		}
		return err
	}
	position, err := located.GetPosition(), located.Unwrap()
	if position.Line > 0 {
		err = fmt.Errorf("line %d, column %d: %w", position.Line, position.Col, err)
	}
	if position.Filename != rootPath {
		err = fmt.Errorf("reference %q: %w", position.Filename, err)
	}
	return err
}
