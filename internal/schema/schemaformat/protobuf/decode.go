package protobuf

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// Decode returns payload in Protobuf's JSON mapping. What the mapping cannot hold goes into members
// such as memberUnknown, which Encode takes back.
//
// It prints from the bytes, because the library gives up the whole record for one such field, and
// needs hundreds of bytes for each message in it.
func (s *Schema) Decode(payload []byte, _ core.Options) ([]byte, error) {
	m, body, err := s.locate(payload)
	if err != nil {
		return nil, err
	}

	// A filter would fail on a field that is left out because it is zero.
	text, err := s.printJSON(m, body, true)
	if errors.Is(err, core.ErrSize) {
		return s.printJSON(m, body, false)
	}
	return text, err
}

func (s *Schema) printJSON(m *message, body []byte, withZeros bool) ([]byte, error) {
	p := printer{schema: s, budget: core.Budget{Visits: core.MaxElements}, withZeros: withZeros}
	content, err := split(m, body, &p.budget)
	if err != nil {
		return nil, err
	}
	if content.malformed {
		return nil, errMalformed
	}

	if err := p.inForm(m, content, body); err != nil {
		return nil, err
	}
	return p.out, p.checkSize()
}

// printer appends JSON to out. Its methods fail only at a limit.
type printer struct {
	schema    *Schema
	out       []byte
	budget    core.Budget
	depth     int // of the message that is being printed, below the outermost
	withZeros bool
}

func (p *printer) checkSize() error {
	if len(p.out) > core.MaxRecordBytes {
		return core.ErrSize
	}
	return nil
}

func (p *printer) text(s string) { p.out = append(p.out, s...) }

func (p *printer) key(name string) { p.out = core.AppendKey(p.out, name) }

// nested takes a message within another apart, and calls print with its parts.
func (p *printer) nested(m *message, data []byte, print func(parts) error) error {
	p.depth++
	defer func() { p.depth-- }()
	if p.depth >= core.MaxDepth {
		return core.ErrDepth
	}

	content, err := split(m, data, &p.budget)
	if err != nil {
		return err
	}
	return print(content)
}

func (p *printer) message(m *message, data []byte) error {
	return p.nested(m, data, func(content parts) error { return p.inForm(m, content, data) })
}

// inForm prints a message in the form that the mapping gives its type, if that can hold it.
func (p *printer) inForm(m *message, content parts, data []byte) error {
	switch {
	case m.form == formObject:
		return p.object(m, content)
	case len(content.unknown) > 0:
		return p.asFields(m, content)
	case m.form == formText:
		return p.textForm(m, content, data)
	case m.form == formValue:
		return p.valueForm(m, content)
	case m.form == formAny:
		return p.anyForm(m, content)
	}
	return p.wrapperForm(m, content)
}

// asFields prints a well-known type as an ordinary message.
func (p *printer) asFields(m *message, content parts) error {
	p.text(fieldsStart)
	err := p.object(m, content)
	p.text("}")
	return err
}

const fieldsStart = `{"` + memberFields + `":`

func (p *printer) textForm(m *message, content parts, data []byte) error {
	value := dynamicpb.NewMessage(m.desc)
	if proto.Unmarshal(data, value) != nil {
		return p.asFields(m, content)
	}
	text, err := protojson.Marshal(value)
	if err != nil {
		// The time is out of range, or a path has no spelling in camel case.
		return p.asFields(m, content)
	}

	p.out = append(p.out, text...)
	return nil
}

func (p *printer) wrapperForm(m *message, content parts) error {
	return p.onlyField(m.field(1), content.values)
}

func (p *printer) valueForm(m *message, content parts) error {
	if len(content.values) == 0 {
		return p.asFields(m, content)
	}

	kind := content.values[0].field
	if kind.message == nil && !isJSONValue(readScalar(kind, lastData(content.values))) {
		return p.asFields(m, content)
	}
	return p.onlyField(kind, content.values)
}

// isJSONValue reports whether the scalar in a Value is one of JSON's.
func isJSONValue(scalar any) bool {
	switch scalar := scalar.(type) {
	case float64:
		return !math.IsNaN(scalar) && !math.IsInf(scalar, 0)
	case int64:
		return scalar == 0 // null
	}
	return true
}

// onlyField prints a field that stands for its whole message.
func (p *printer) onlyField(f *field, values []occurrence) error {
	start := len(p.out)
	if err := p.field(f, values); err != nil {
		return err
	}

	if bytes.HasPrefix(p.out[start:], []byte(fieldsStart)) {
		// This would read as the fields of the message itself, so the message must spell them out too.
		opening := core.AppendKey([]byte(fieldsStart+"{"), f.desc.JSONName())
		p.out = slices.Insert(p.out, start, opening...)
		p.text("}}")
	}
	return nil
}

func (p *printer) anyForm(m *message, content parts) error {
	url := string(lastData(content.of(m.field(1))))
	data := lastData(content.of(m.field(2)))
	if url == "" && len(data) == 0 {
		p.text("{}")
		return nil
	}
	if url == "" {
		return p.asFields(m, content)
	}

	p.text("{")
	p.key(memberType)
	p.out = core.AppendString(p.out, core.EscapeText(url))

	var err error
	switch inner := p.schema.contentOf(url); {
	case inner == nil:
		p.key(memberBytes)
		p.out = appendBase64(p.out, data)
	case inner.form == formObject:
		err = p.nested(inner, data, func(content parts) error { return p.members(inner, content) })
	default:
		p.key("value")
		err = p.message(inner, data)
	}
	p.text("}")
	return err
}

func (p *printer) object(m *message, content parts) error {
	p.text("{")
	err := p.members(m, content)
	p.text("}")
	return err
}

// members prints the fields of a message into the object that is open.
func (p *printer) members(m *message, content parts) error {
	values := content.values
	slices.SortStableFunc(values, func(a, b occurrence) int { return jsonOrder(a.field, b.field) })

	var implicit []*field
	if p.withZeros && !content.malformed {
		implicit = m.implicit
	}
	for len(values) > 0 || len(implicit) > 0 {
		f := nextField(values, implicit)
		if len(implicit) > 0 && implicit[0] == f {
			implicit = implicit[1:]
		}
		count := 0
		for count < len(values) && values[count].field == f {
			count++
		}

		p.key(f.desc.JSONName())
		if err := p.field(f, values[:count]); err != nil {
			return err
		}
		values = values[count:]
	}

	if len(content.unknown) > 0 {
		p.key(memberUnknown)
		p.out = appendBase64(p.out, content.unknown)
	}
	return nil
}

// nextField returns the first field of two lists that are in jsonOrder.
func nextField(values []occurrence, implicit []*field) *field {
	if len(values) == 0 || len(implicit) > 0 && jsonOrder(implicit[0], values[0].field) < 0 {
		return implicit[0]
	}
	return values[0].field
}

// field prints all occurrences of a field as one JSON value. Without any, that is zero or empty.
func (p *printer) field(f *field, values []occurrence) error {
	switch {
	case f.desc.IsMap():
		return p.entries(f, values)
	case f.repeated:
		return p.list(f, values)
	case f.message == nil || len(values) < 2:
		return p.single(f, lastData(values))
	}

	// The occurrences of a message are merged, as if they were one.
	var merged []byte
	for _, value := range values {
		merged = append(merged, value.data...)
	}
	if !p.budget.Spend(len(merged) / 16) {
		return core.ErrElements
	}
	return p.single(f, merged)
}

func (p *printer) single(f *field, data []byte) error {
	if err := p.checkSize(); err != nil {
		return err
	}
	if f.message != nil {
		return p.message(f.message, data)
	}

	p.out = appendScalar(p.out, f, readScalar(f, data))
	return nil
}

func (p *printer) list(f *field, values []occurrence) error {
	p.text("[")
	for _, value := range values {
		if err := p.items(f, value); err != nil {
			return err
		}
	}
	p.text("]")
	return nil
}

// items prints the items of a list that one occurrence holds.
func (p *printer) items(f *field, value occurrence) error {
	if !value.packed {
		p.out = core.AppendComma(p.out)
		return p.single(f, value.data)
	}

	for data := value.data; len(data) > 0; {
		size, _ := skipNumber(f.wire, data) // split has checked the run.
		p.out = core.AppendComma(p.out)
		if err := p.single(f, data[:size]); err != nil {
			return err
		}
		data = data[size:]
	}
	return nil
}

// entry is one entry of a map.
type entry struct {
	key  any
	data []byte // the message that holds key and value
}

// entries prints a map in the order of its keys. Of two entries with one key, the later counts.
func (p *printer) entries(f *field, values []occurrence) error {
	keyField := f.message.field(1)
	valueField := f.message.field(2)

	sorted := make([]entry, 0, len(values))
	for _, value := range slices.Backward(values) {
		content, err := split(f.message, value.data, &p.budget)
		if err != nil {
			return err
		}
		sorted = append(sorted, entry{readScalar(keyField, lastData(content.of(keyField))), value.data})
	}
	slices.SortStableFunc(sorted, func(a, b entry) int { return compareKeys(a.key, b.key) })
	sorted = slices.CompactFunc(sorted, func(a, b entry) bool { return a.key == b.key })

	p.text("{")
	for _, e := range sorted {
		p.key(core.EscapeText(fmt.Sprint(e.key)))
		err := p.nested(f.message, e.data, func(content parts) error { return p.field(valueField, content.of(valueField)) })
		if err != nil {
			return err
		}
	}
	p.text("}")
	return nil
}
