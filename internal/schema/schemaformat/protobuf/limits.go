package protobuf

import (
	"bytes"
	"errors"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// The compiler and the printer take quadratic time in some of a descriptor's lists.
const (
	maxMembers = 10_000
	maxNested  = 1000
	maxParts   = 30_000 // statements, blocks and values of options in one source
)

var (
	errMembers = errors.New("a file, message or enum has more than 10,000 members; split it")
	errNested  = errors.New("a message has more than 1,000 maps and nested messages; split it")
)

// checkSource limits the nesting of brackets and of dotted names before the parser sees them.
func checkSource(text []byte) error {
	depth, dots, parts := 0, 0, 0
	for i := 0; i < len(text); i++ {
		if c := text[i]; c == ';' || c == ',' || c == '{' || c == '<' || c == ':' {
			if parts++; parts > maxParts {
				return errors.New("the file has more than 30,000 declarations and values of options; split it")
			}
		}
		switch text[i] {
		case '"', '\'':
			i = core.StringEnd(text, i)
		case '/':
			i = commentEnd(text, i)
		case '{', '[', '<', '(':
			depth++
		case '}', ']', '>', ')':
			depth = max(depth-1, 0)
		case '.':
			dots++
		case ';', ',', ':', '=':
			dots = 0
		}
		if depth > core.MaxDepth || dots > core.MaxDepth {
			return core.At(string(text[:i]), core.ErrDepth)
		}
	}
	return nil
}

// commentEnd returns the index of the last byte of the comment at start, or start if there is none.
func commentEnd(text []byte, start int) int {
	for _, marks := range [][2]string{{"//", "\n"}, {"/*", "*/"}} {
		if body, ok := bytes.CutPrefix(text[start:], []byte(marks[0])); ok {
			_, rest, _ := bytes.Cut(body, []byte(marks[1]))
			return len(text) - len(rest) - 1
		}
	}
	return start
}

// checkDescriptor limits full names and members before the linker sees them.
func checkDescriptor(file *descriptorpb.FileDescriptorProto) error {
	return checkMembers(file.ProtoReflect(), len(file.GetPackage()))
}

func checkMembers(parent protoreflect.Message, nameBytes int) error {
	if nameBytes > core.MaxNameBytes {
		return core.ErrName
	}
	asMessage, _ := parent.Interface().(*descriptorpb.DescriptorProto)
	if len(asMessage.GetNestedType()) > maxNested {
		return errNested
	}
	for f, value := range parent.Range {
		if !f.IsList() {
			continue
		}
		if value.List().Len() > maxMembers {
			return errMembers
		}
		if f.Message() == nil {
			continue
		}
		for item := range each(value.List()) {
			if m, ok := item.Message().Interface().(interface{ GetName() string }); ok {
				if err := checkMembers(item.Message(), nameBytes+1+len(m.GetName())); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
