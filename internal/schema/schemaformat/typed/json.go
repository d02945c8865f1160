package typed

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

const byteOrderMark = "\uFEFF"

// NewJSONReader returns a reader of JSON for a tree that has no Int, Float, Binary, Map or empty Struct.
func NewJSONReader(tree *Type) Reader {
	r := &jsonReader{root: tree, positions: map[*Type]map[string]int{}}
	r.addPositions(tree)
	return r
}

type jsonReader struct {
	root      *Type
	positions map[*Type]map[string]int // of each struct's fields, by name

	scanner
	record *Record
}

func (r *jsonReader) addPositions(t *Type) {
	if !t.IsNested() {
		return
	}

	r.positions[t] = map[string]int{}
	for i, field := range t.Fields {
		r.positions[t][field.Name] = i
		r.addPositions(field.Type)
	}
}

// Type implements Reader.
func (r *jsonReader) Type() (*Type, error) { return r.root, nil }

// Read implements Reader.
func (r *jsonReader) Read(payload []byte, into *Record) (*Type, error) {
	into.Reset()
	r.record = into
	r.scanner = scanner{data: payload, unescaped: into.unescaped[:0]}

	err := r.document()

	// An idle reader keeps nothing of a payload in memory.
	into.unescaped = r.unescaped
	r.scanner = scanner{}
	return r.root, err
}

func (r *jsonReader) document() error {
	if len(r.data) == 0 {
		return errors.New("invalid JSON: it is empty")
	}
	if !utf8.Valid(r.data) {
		return errors.New("invalid JSON: it is not valid UTF-8")
	}
	if bytes.HasPrefix(r.data, []byte(byteOrderMark)) {
		r.at = len(byteOrderMark)
	}

	if err := r.value(r.root, Root); err != nil {
		return err
	}

	r.peek()
	if r.at < len(r.data) {
		return r.syntaxError()
	}
	return nil
}

func (r *jsonReader) value(t *Type, at Index) error {
	first := r.peek()
	switch {
	case first == 'n':
		r.record.Values[at].isExplicitNull = true
		return r.word("null")
	case t.Kind == JSON:
		return r.verbatim(at)
	case first == '"':
		return r.fromString(t, at)
	case first == '-' || '0' <= first && first <= '9':
		return r.fromNumber(t, at)
	case first == '{' && t.Kind == Struct:
		return r.object(t, at)
	case first == '[' && t.Kind == List:
		return r.array(t, at)
	case first == 't' && t.Kind == Boolean:
		r.record.SetNumber(at, 1)
		return r.word("true")
	case first == 'f' && t.Kind == Boolean:
		r.record.SetNumber(at, 0)
		return r.word("false")
	}

	if err := r.skip(0); err != nil {
		return err
	}
	r.record.SetUnfit(at, mismatch(t))
	return nil
}

// verbatim takes any value as its text.
func (r *jsonReader) verbatim(at Index) error {
	start := r.at
	surrogatesBefore := r.loneSurrogates
	if err := r.skip(0); err != nil {
		return err
	}

	if r.loneSurrogates > surrogatesBefore {
		r.record.SetUnfit(at, errSurrogate)
		return nil
	}
	r.record.SetBytes(at, r.data[start:r.at])
	return nil
}

func (r *jsonReader) object(t *Type, at Index) error {
	entry, err := r.record.AddEntry(at, len(t.Fields))
	if err != nil {
		return err
	}

	likely := 0
	for count := 0; ; count++ {
		found, err := r.nextItem(count, '}')
		if !found {
			return err
		}
		name, err := r.name()
		if err != nil {
			return err
		}

		if position, isKnown := r.position(t, name, likely); isKnown {
			likely = position + 1
			member := entry + Index(position)
			r.record.Discard(member) // the name may occur twice
			err = r.value(t.Fields[position].Type, member)
		} else {
			r.record.Incomplete = true
			err = r.skip(0)
		}
		if err != nil {
			return core.InField(string(name), err)
		}
	}
}

// position finds a field of a struct. Members often come in the fields' order, which saves the lookup.
func (r *jsonReader) position(t *Type, name []byte, likely int) (position int, isKnown bool) {
	if likely < len(t.Fields) && t.Fields[likely].Name == string(name) {
		return likely, true
	}
	position, isKnown = r.positions[t][string(name)]
	return position, isKnown
}

func (r *jsonReader) array(t *Type, at Index) error {
	r.record.SetPresent(at)
	for count := 0; ; count++ {
		found, err := r.nextItem(count, ']')
		if !found {
			return err
		}

		element, err := r.record.AddEntry(at, 1)
		if err != nil {
			return err
		}
		if err := r.value(t.Fields[0].Type, element); err != nil {
			return err
		}
	}
}

func (r *jsonReader) fromString(t *Type, at Index) error {
	surrogatesBefore := r.loneSurrogates
	text, err := r.text()
	if err != nil {
		return err
	}
	if r.loneSurrogates > surrogatesBefore {
		r.record.SetUnfit(at, errSurrogate)
		return nil
	}

	switch t.Kind {
	case String:
		r.record.SetBytes(at, text)
		return nil

	case Decimal:
		var n number
		if len(text) > 0 && n.parse(text) == len(text) {
			r.setDecimal(t, at, &n)
			return nil
		}

	case Double:
		switch string(text) {
		case "NaN", "Infinity", "-Infinity":
			value, _ := strconv.ParseFloat(string(text), 64) // it knows these words
			r.record.SetFloat(at, value)
			return nil
		}

	case Date, Timestamp, LocalTimestamp:
		r.record.setTimeFromText(t, at, text)
		return nil
	}

	r.record.SetUnfit(at, mismatch(t))
	return nil
}

func (r *jsonReader) fromNumber(t *Type, at Index) error {
	start := r.at
	var n number
	if err := r.number(&n); err != nil {
		return err
	}

	switch {
	case t.TakesNumbers:
		r.record.SetBytes(at, r.data[start:r.at])
	case t.Kind == Decimal:
		r.setDecimal(t, at, &n)
	case t.Kind == Double:
		r.setDouble(at, &n, r.data[start:r.at])
	default:
		r.setInteger(t, at, &n)
	}
	return nil
}

// setInteger sets a Long, or a time that has a Unit. For any other type the number is unfit.
func (r *jsonReader) setInteger(t *Type, at Index, n *number) {
	integer, isInteger := n.long()
	switch {
	case !isInteger:
		r.record.SetUnfit(at, mismatch(t))
	case t.Kind == Long:
		r.record.SetNumber(at, integer)
	default:
		r.record.setTimeFromCount(t, at, integer)
	}
}

func (r *jsonReader) setDecimal(t *Type, at Index, n *number) {
	high, low, fits := n.unscaled(t.Precision, t.Scale)
	if !fits {
		r.record.SetUnfit(at, mismatch(t))
		return
	}
	r.record.SetDecimal(at, high, low)
}

func (r *jsonReader) setDouble(at Index, n *number, text []byte) {
	value, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		r.record.SetUnfit(at, errors.New("the number is too large for a double"))
		return
	}
	r.record.SetFloat(at, value)

	if n.isPlainInteger() && math.Abs(value) >= 1<<53 {
		// Doubles of this size skip integers, and it may be an id.
		r.record.Incomplete = true
	}
}

// mismatch returns the error for a value that a type does not take.
func mismatch(t *Type) error {
	switch t.Kind {
	case Boolean:
		return errors.New("want true or false")
	case Long:
		return errors.New("want a long: a whole number of 64 bits, without quotes")
	case Double:
		return errors.New("want a double: a number without quotes")
	case Decimal:
		return fmt.Errorf("want a decimal with at most %d digits before the point and %d after it", t.Precision-t.Scale, t.Scale)
	case Date:
		if t.Unit != Day {
			return errors.New(`want a date such as "2026-01-31"`)
		}
		return errors.New(`want a date such as "2026-01-31", or days since 1970`)
	case Timestamp:
		return errors.New(`want a valid time with seconds and a zone, in the form "2026-01-31T12:00:00Z"`)
	case LocalTimestamp:
		return errors.New(`want a time without a zone, such as "2026-01-31T12:00:00"; ` +
			"timestamp(3) also takes whole milliseconds since 1970, and timestamp(6) microseconds")
	case Struct:
		return errors.New("want a JSON object")
	case List:
		return errors.New("want an array")
	}

	if t.TakesNumbers {
		return errors.New("want a number or a string")
	}
	return errors.New("want a string")
}
