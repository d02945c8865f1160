package protobuf

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/frame"
)

var errMalformed = errors.New("the payload is malformed or ends inside a value")

// Validate checks that payload is a message without unknown fields. It allocates only for an error,
// and for a message that is nested beside a map.
func (s *Schema) Validate(payload []byte, b *core.Budget) error {
	path, body, err := frame.Indexes(payload)
	if err != nil {
		return err
	}
	if m := s.certainMessage(path); m != nil {
		return s.match(m, body, b)
	}

	found, err := s.resolve(path, body, b)
	if err != nil {
		return err
	}
	return found.mismatch
}

// match checks that body is a message of type m.
func (s *Schema) match(m *message, body []byte, b *core.Budget) error {
	w := walker{schema: s, budget: b}
	_, err := w.message(m, body, 0, 1)
	return err
}

// Unchecked returns a sentence for each part of the schema that validation does not check.
func (s *Schema) Unchecked() (notes []string) {
	for _, clash := range s.clashes {
		notes = core.AppendNote(notes, "%v", clash)
	}
	for _, o := range s.omitted {
		notes = core.AppendNote(notes, "%s", o.note())
	}

	for _, name := range s.Messages() {
		required := 0
		for desc := range each(s.messages[protoreflect.FullName(name)].desc.Fields()) {
			if isRequired(desc) {
				required++
			}
			if holdsAny(desc) {
				notes = core.AppendNote(notes, "the content of %s, an Any, is checked only if the schema "+
					"defines or imports its type", desc.FullName())
			}
		}
		if required > maxRequired {
			notes = core.AppendNote(notes, "only the first %d required fields of %s must be present", maxRequired, name)
		}
	}
	return notes
}

func holdsAny(desc protoreflect.FieldDescriptor) bool {
	if desc.IsMap() {
		desc = desc.MapValue()
	}
	return desc.Message() != nil && formOf(desc.Message()) == formAny
}

// walker checks the wire format. Its methods return the number of bytes that they have read.
type walker struct {
	schema *Schema
	budget *core.Budget
}

// message reads fields up to the end of data, or up to the end of the group if that is not 0.
func (w *walker) message(m *message, data []byte, group protowire.Number, depth int) (int, error) {
	if depth > core.MaxDepth {
		return 0, core.ErrDepth
	}
	at, seen := 0, uint64(0)
	for at < len(data) || group != 0 {
		number, wire, n := protowire.ConsumeTag(data[at:])
		if n < 0 {
			return 0, errMalformed
		}
		if at += n; wire == protowire.EndGroupType && number == group {
			break
		}
		f := m.field(number)
		if f == nil {
			return 0, fmt.Errorf("bytes are left over: %s has no field number %d",
				m.desc.FullName(), number)
		}
		n, err := w.value(f, number, wire, data[at:], depth)
		if err != nil {
			return 0, core.InField(f.name, err)
		}
		at, seen = at+n, seen|f.bit
	}
	if err := m.checkRequired(seen); err != nil {
		return 0, err
	}
	if m.form == formAny {
		return at, w.anyContent(data[:at], depth)
	}
	return at, nil
}

// checkRequired names a required field whose bit is not set.
func (m *message) checkRequired(set uint64) error {
	for _, f := range m.required {
		if set&f.bit == 0 {
			return core.InField(f.name, errors.New("it is required but missing"))
		}
	}
	return nil
}

func (w *walker) value(
	f *field, number protowire.Number, wire protowire.Type, data []byte, depth int,
) (n int, err error) {
	packed := wire != f.wire
	switch {
	case !w.budget.Spend(1):
		return 0, core.ErrVisits
	case !f.takes(wire):
		return 0, errors.New("the value has the wire type of another kind of field")
	case wire == protowire.StartGroupType:
		return w.message(f.message, data, number, depth+1)
	case wire != protowire.BytesType:
		return skipNumber(wire, data)
	}
	content, n := protowire.ConsumeBytes(data)
	switch {
	case n < 0:
		err = errMalformed
	case packed:
		err = w.packed(f.wire, content)
	case f.message != nil:
		_, err = w.message(f.message, content, 0, depth+1)
	case f.utf8 && !utf8.Valid(content):
		err = errors.New("the string is not valid UTF-8")
	}
	return n, err
}

func skipNumber(wire protowire.Type, data []byte) (int, error) {
	n := 8
	switch wire {
	case protowire.VarintType:
		_, n = protowire.ConsumeVarint(data)
	case protowire.Fixed32Type:
		n = 4
	}
	if n < 0 || n > len(data) {
		return 0, errMalformed
	}
	return n, nil
}

func (w *walker) packed(wire protowire.Type, data []byte) error {
	for len(data) > 0 {
		n, err := skipNumber(wire, data)
		if err != nil {
			return err
		}
		if data = data[n:]; !w.budget.Spend(1) {
			return core.ErrVisits
		}
	}
	return nil
}

// anyContent checks the message inside a well-formed Any if the schema knows its type, because
// Decode expands that message.
func (w *walker) anyContent(data []byte, depth int) (err error) {
	var url, content []byte
	for len(data) > 0 {
		number, wire, n := protowire.ConsumeTag(data)
		if wire != protowire.BytesType {
			break
		}
		value, size := protowire.ConsumeBytes(data[n:])
		switch data = data[n+size:]; number {
		case 1:
			url = value
		case 2:
			content = value
		}
	}
	name := url[bytes.LastIndexByte(url, '/')+1:]
	if m := w.schema.messages[protoreflect.FullName(name)]; m != nil {
		_, err = w.message(m, content, 0, depth+1)
	}
	return err
}
