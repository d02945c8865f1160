package protobuf

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// occurrence is one value of a field on the wire, or one run of packed values.
type occurrence struct {
	field  *field
	data   []byte // without tag and length; empty for a zero that is not on the wire
	packed bool
}

// parts is one level of a message.
type parts struct {
	values    []occurrence // in the wire's order
	unknown   []byte       // what belongs to no field, with its tags
	malformed bool         // the bytes are no message, and unknown has them all
}

// split takes one level of a message apart. It fails only if the budget is spent.
func split(m *message, data []byte, b *core.Budget) (parts, error) {
	var p parts
	for rest := data; len(rest) > 0; {
		number, wire, size := protowire.ConsumeField(rest)
		if size < 0 {
			return parts{unknown: data, malformed: true}, nil
		}
		whole := rest[:size]
		rest = rest[size:]

		value, belongs := occurrenceOf(m.field(number), wire, whole, b)
		if !b.Spend(1) {
			return parts{}, core.ErrElements
		}
		if belongs {
			p.values = append(p.values, value)
		} else {
			p.unknown = append(p.unknown, whole...)
		}
	}

	p.values = withoutReplaced(p.values)
	return p, nil
}

// occurrenceOf reads a well-formed tag and value. It reports false if they cannot belong to f, which
// may be nil.
func occurrenceOf(f *field, wire protowire.Type, whole []byte, b *core.Budget) (occurrence, bool) {
	if f == nil || !f.takes(wire) {
		return occurrence{}, false
	}

	value := occurrence{field: f, data: contentOfField(whole), packed: wire != f.wire}
	switch {
	case value.packed:
		w := walker{budget: b}
		return value, w.packed(f.wire, value.data) == nil
	case f.desc.IsMap():
		// JSON has no place for an entry's unknown bytes, so the whole entry counts as unknown.
		entry, err := split(f.message, value.data, &core.Budget{Visits: 100})
		return value, err == nil && len(entry.unknown) == 0
	}
	return value, true
}

// contentOfField returns a well-formed field without its tags and length.
func contentOfField(whole []byte) []byte {
	number, wire, tagSize := protowire.ConsumeTag(whole)
	data := whole[tagSize:]
	switch wire {
	case protowire.BytesType:
		data, _ = protowire.ConsumeBytes(data)
	case protowire.StartGroupType:
		data, _ = protowire.ConsumeGroup(number, data)
	}
	return data
}

// withoutReplaced drops the members of a oneof that a later member replaces.
func withoutReplaced(values []occurrence) []occurrence {
	if len(values) < 2 {
		return values
	}

	// From the end, a oneof keeps its last member until another one occurs. Then it keeps none.
	kept := map[protoreflect.OneofDescriptor]*field{}
	for i, value := range slices.Backward(values) {
		oneof := value.field.oneof
		if oneof == nil {
			continue
		}

		member, seen := kept[oneof]
		if !seen {
			kept[oneof] = value.field
		} else if member != value.field {
			kept[oneof] = nil
			values[i].field = nil
		}
	}
	return slices.DeleteFunc(values, func(value occurrence) bool { return value.field == nil })
}

// of returns the occurrences of one field.
func (p parts) of(f *field) (values []occurrence) {
	for _, value := range p.values {
		if value.field == f {
			values = append(values, value)
		}
	}
	return values
}

// lastData returns the value that counts among those of a scalar field. It is empty if there is none.
func lastData(values []occurrence) []byte {
	if len(values) == 0 {
		return nil
	}
	return values[len(values)-1].data
}
