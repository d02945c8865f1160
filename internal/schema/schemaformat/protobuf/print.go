package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jhump/protoreflect/v2/protoprint"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// print returns the source of a schema that was compiled from a descriptor.
func (s *Schema) print() (string, error) {
	var text strings.Builder
	printer := protoprint.Printer{ForceFullyQualifiedNames: true, Compact: true}
	if s.needsMessagesFirst() {
		printer.CustomSortFunction = messagesFirst
	}
	if err := printer.PrintProtoFile(s.file, &text); err != nil {
		return "", err
	}

	// A descriptor omits nothing but imports.
	for _, o := range s.omitted {
		fmt.Fprintf(&text, "import %q;\n", o.name)
	}
	return text.String(), nil
}

// needsMessagesFirst reports whether the text must show that the file declares its maps after the
// messages beside them, which makes the positions of those certain. The printer puts fields first.
func (s *Schema) needsMessagesFirst() (needed bool) {
	for _, name := range s.Messages() {
		m := s.messages[protoreflect.FullName(name)]
		if !slices.Equal(m.declared, m.nested[:len(m.declared)]) || hasGroup(m) {
			// That order would be untrue here, or would move the message of a group.
			return false
		}
		needed = needed || len(m.declared) > 1 && len(m.nested) > len(m.declared)
	}
	return needed
}

func hasGroup(m *message) bool {
	for _, f := range m.fields {
		if f.desc.Kind() == protoreflect.GroupKind {
			return true
		}
	}
	return false
}

// messagesFirst moves messages before fields. The printer's sort is stable, so all else keeps its order.
func messagesFirst(a, b protoprint.Element) bool {
	rank := func(e protoprint.Element) int {
		switch e.Kind() {
		case protoprint.KindPackage, protoprint.KindImport, protoprint.KindOption:
			return 0
		case protoprint.KindMessage:
			return 1
		}
		return 2
	}
	return rank(a) < rank(b)
}
