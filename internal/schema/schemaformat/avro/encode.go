package avro

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// style is a way to write Avro values in JSON.
type style int

const (
	styleReadable style = iota // optional values are bare, and logical types are converted
	styleTagged                // Avro's JSON encoding
	styleDefault               // a default in a schema, where no union is tagged
)

// Encode returns the payload for a JSON value. Map entries are sorted, so a value has one payload.
func (s *Schema) Encode(text []byte, o core.Options) ([]byte, error) {
	value, err := core.NewRawJSON(text)
	if err != nil {
		return nil, err
	}

	st := styleReadable
	if o.TagUnions {
		st = styleTagged
	}
	e := encoder{out: []byte{}, budget: &core.Budget{Visits: core.MaxSteps + len(text)}}
	if err := e.value(s.root, value, st, 0); err != nil {
		return nil, s.withClash(err)
	}

	payload := s.Payload(e.out)
	if _, err := s.ReadingOf(payload); err != nil {
		return nil, err
	}
	return payload, s.walkRecord(payload, checks{logical: true})
}

// encoder has a budget because defaults can contain defaults, and so double with each level.
type encoder struct {
	out    []byte
	budget *core.Budget
}

// typeError formats its text late, because the encoder discards one for each branch that it tries.
type typeError struct{ want *node }

func (e typeError) Error() string { return fmt.Sprintf("expected a value of type %v", e.want) }

func (e *encoder) long(v int) { e.out = binary.AppendVarint(e.out, int64(v)) }

func (e *encoder) text(s string) {
	s = core.UnescapeText(s)
	e.budget.Spend(len(s) / 64)
	e.long(len(s))
	e.out = append(e.out, s...)
}

// expand parses the outermost level of a value that is still text, and returns others as they are.
func (e *encoder) expand(value any) any {
	raw, ok := value.(core.RawJSON)
	if !ok {
		return value
	}

	e.budget.Spend(len(raw) / 64)
	return raw.Expand()
}

func (e *encoder) value(n *node, value any, st style, depth int) error {
	value = e.expand(value)
	text, _ := value.(string)
	switch {
	case !e.budget.Spend(1 + len(text)/64):
		return core.ErrElements
	case len(e.out) > core.MaxRecordBytes:
		return core.ErrSize
	case depth > core.MaxDepth:
		return core.ErrDepth
	}
	object, isObject := value.(map[string]any)
	array, isArray := value.([]any)
	switch {
	case n.kind == kindUnion && st == styleDefault:
		return e.firstBranch(n, value, depth)
	case n.kind == kindUnion:
		return e.union(n, value, st, depth)
	case n.kind == kindRecord && isObject:
		return e.record(n, object, st, depth+1)
	case n.kind == kindMap && isObject:
		return e.entries(n, object, st, depth+1)
	case n.kind == kindArray && isArray:
		return e.items(n, array, st, depth+1)
	case n.kind == kindBytes || n.kind == kindFixed:
		return e.binary(n, value, st)
	case n.kind == kindInt || n.kind == kindLong:
		return e.integer(n, value, st)
	case n.kind == kindFloat || n.kind == kindDouble:
		return e.float(n, value)
	}
	return e.literal(n, value)
}

func (e *encoder) literal(n *node, value any) error {
	text, isText := value.(string)
	switch {
	case n.kind == kindNull && value == nil:
	case n.kind == kindBoolean && value == false:
		e.out = append(e.out, 0)
	case n.kind == kindBoolean && value == true:
		e.out = append(e.out, 1)
	case n.kind == kindString && isText:
		e.text(text)
	case n.kind == kindEnum && isText:
		i, ok := n.index[text]
		if !ok {
			return fmt.Errorf("expected a symbol of %v, such as %.40q",
				n, n.symbols[:min(len(n.symbols), 5)])
		}
		e.long(i)
	default:
		return typeError{n}
	}
	return nil
}

func (e *encoder) integer(n *node, value any, st style) error {
	number, _ := value.(json.Number)
	v, err := number.Int64()
	if text, ok := value.(string); ok && n.time != nil && st == styleReadable {
		v, err = n.time.parse(text)
		if err != nil {
			return err
		}
	} else if errors.Is(err, strconv.ErrRange) || n.kind == kindInt && v != int64(int32(v)) {
		return errRange
	} else if err != nil {
		return typeError{n}
	}
	e.out = binary.AppendVarint(e.out, v)
	return nil
}

func (e *encoder) float(n *node, value any) error {
	number, _ := value.(json.Number)
	if value == "NaN" || value == "Infinity" || value == "-Infinity" {
		number = json.Number(value.(string))
	}
	bits := 64
	if n.kind == kindFloat {
		bits = 32
	}
	switch v, err := strconv.ParseFloat(string(number), bits); {
	case err != nil:
		return typeError{n}
	case bits == 32:
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(v)))
	default:
		e.out = binary.LittleEndian.AppendUint64(e.out, core.FloatBits(v))
	}
	return nil
}

func (e *encoder) binary(n *node, value any, st style) error {
	parse := n.parseBytes
	if n.logical != "" && st == styleReadable {
		parse = n.parseLogical
	}
	if _, isNumber := value.(json.Number); isNumber && n.logical == "decimal" && st == styleTagged {
		return errors.New("in Avro's own JSON a decimal is not a number, but a string with one " +
			"character for each byte of the unscaled value")
	}

	data, err := parse(value)
	switch {
	case err != nil:
		return err
	case n.kind == kindBytes:
		e.long(len(data))
	case len(data) != n.size:
		return typeError{n}
	}
	e.out = append(e.out, data...)
	return nil
}

func (n *node) parseBytes(value any) (data []byte, err error) {
	text, ok := value.(string)
	if !ok {
		return nil, typeError{n}
	}
	for _, r := range text {
		if r > math.MaxUint8 {
			return nil, errors.New(`expected one character from \u0000 to \u00ff for each byte`)
		}
		data = append(data, byte(r))
	}
	return data, nil
}

func (e *encoder) firstBranch(n *node, value any, depth int) error {
	start := len(e.out)
	for i, branch := range n.branches {
		e.long(i)
		if err := e.value(branch, value, styleDefault, depth); err == nil || e.budget.Visits < 0 {
			return err
		}
		e.out = e.out[:start]
	}
	return typeError{n}
}

func (e *encoder) union(n *node, value any, st style, depth int) error {
	tag, inner := splitTag(value)
	if bare := n.optional(); bare != nil && st == styleReadable && value != nil {
		// The encoder takes a tag here too, unless it could be a key of the bare value.
		_, isMember := bare.index[tag]
		if tag != bare.name || isMember || bare.kind == kindMap {
			tag, inner = bare.name, value
		}
	}
	i, ok := n.index[tag]
	if !ok {
		return fmt.Errorf(`expected a branch of the %v, written as {"TYPE": value}`, n)
	}
	e.long(i)
	return e.value(n.branches[i], inner, st, depth)
}

func splitTag(value any) (tag string, inner any) {
	if value == nil {
		return "null", nil
	}
	if object, _ := value.(map[string]any); len(object) == 1 {
		for tag, inner := range object {
			return tag, inner
		}
	}
	return "", nil
}

func (e *encoder) record(n *node, object map[string]any, st style, depth int) (err error) {
	if st != styleDefault {
		for _, name := range core.SortedKeys(object) {
			if _, ok := n.index[name]; !ok {
				return core.InField(name, fmt.Errorf("%v has no such field; correct or remove it", n))
			}
		}
	}
	for _, f := range n.fields {
		if value, ok := object[f.name]; ok {
			err = e.value(f.typ, value, st, depth)
		} else if f.hasDefault {
			err = e.value(f.typ, f.fallback, styleDefault, depth)
		} else {
			err = errors.New("it is missing and has no default; give a value")
		}
		if err != nil {
			return core.InField(f.name, err)
		}
	}
	return nil
}

func (e *encoder) entries(n *node, object map[string]any, st style, depth int) error {
	e.budget.Spend(len(object))
	if len(object) > 0 {
		e.long(len(object))
	}
	for _, key := range core.SortedKeys(object) {
		e.text(key)
		if err := e.value(n.element, object[key], st, depth); err != nil {
			return core.InField(key, err)
		}
	}
	e.long(0)
	return nil
}

func (e *encoder) items(n *node, array []any, st style, depth int) error {
	if len(array) > 0 {
		e.long(len(array))
	}
	for i, item := range array {
		if err := e.value(n.element, item, st, depth); err != nil {
			return core.InField(strconv.Itoa(i), err)
		}
	}
	e.long(0)
	return nil
}
