package avro

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// Decode returns payload as JSON, with fields and map entries in the payload's order.
func (s *Schema) Decode(payload []byte, o core.Options) ([]byte, error) {
	reading, err := s.ReadingOf(payload)
	if err != nil {
		return nil, err
	}
	return reading.decode(payload, o)
}

// decode is Decode with one definition of each type.
func (s *Schema) decode(payload []byte, o core.Options) ([]byte, error) {
	if err := s.Check(payload); err != nil {
		return nil, err
	}

	d := decoder{reader: reader{data: s.Datum(payload)}, readable: !o.TagUnions}
	if err := d.value(s.root); err != nil {
		return nil, err
	}
	return d.out, nil
}

// decoder prints a payload that passed Check, so it ignores the reader's errors.
type decoder struct {
	reader
	out      []byte
	readable bool
}

func (d *decoder) value(n *node) error {
	if len(d.out) > core.MaxRecordBytes {
		return core.ErrSize
	}
	switch n.kind {
	case kindUnion:
		return d.union(n)
	case kindRecord:
		return d.record(n)
	case kindArray:
		return d.items(n)
	case kindMap:
		return d.entries(n)
	case kindBytes, kindFixed:
		data, _ := d.bytesOf(n)
		d.out = d.appendBinary(d.out, n, data)
		return nil
	}
	d.out = d.appendScalar(d.out, n)
	return nil
}

func (d *decoder) appendScalar(dst []byte, n *node) []byte {
	switch n.kind {
	case kindNull:
		return append(dst, "null"...)
	case kindFloat:
		data, _ := d.take(4)
		return appendFloat(dst, float64(math.Float32frombits(binary.LittleEndian.Uint32(data))), 32)
	case kindDouble:
		data, _ := d.take(8)
		return appendFloat(dst, math.Float64frombits(binary.LittleEndian.Uint64(data)), 64)
	case kindString:
		data, _ := d.bytes()
		return core.AppendString(dst, core.EscapeText(string(data)))
	}
	v, _ := d.long()
	switch {
	case n.kind == kindBoolean:
		return strconv.AppendBool(dst, v != 0)
	case n.kind == kindEnum:
		return core.AppendJSON(dst, n.symbols[v])
	case n.time != nil && d.readable:
		if text, ok := n.time.format(v); ok {
			return core.AppendString(dst, text)
		}
	}
	return strconv.AppendInt(dst, v, 10)
}

func appendFloat(dst []byte, v float64, bits int) []byte {
	switch {
	case math.IsNaN(v):
		return append(dst, `"NaN"`...)
	case math.IsInf(v, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(v, -1):
		return append(dst, `"-Infinity"`...)
	case math.Abs(v) < 1e-6 || math.Abs(v) >= 1e21:
		return strconv.AppendFloat(dst, v, 'g', -1, bits)
	}
	return strconv.AppendFloat(dst, v, 'f', -1, bits)
}

func (d *decoder) appendBinary(dst []byte, n *node, data []byte) []byte {
	if n.logical != "" && d.readable {
		return n.appendLogical(dst, data)
	}

	text := make([]byte, 0, 2*len(data))
	for _, b := range data {
		text = utf8.AppendRune(text, rune(b))
	}
	return core.AppendString(dst, string(text))
}

func (d *decoder) union(n *node) error {
	branch, _ := d.branch(n)
	if branch.kind == kindNull || d.readable && n.optional() != nil {
		return d.value(branch)
	}
	d.out = core.AppendKey(append(d.out, '{'), branch.name)
	err := d.value(branch)
	d.out = append(d.out, '}')
	return err
}

func (d *decoder) record(n *node) error {
	d.out = append(d.out, '{')
	for _, f := range n.fields {
		d.out = core.AppendKey(d.out, f.name)
		if err := d.value(f.typ); err != nil {
			return core.InField(f.name, err)
		}
	}
	d.out = append(d.out, '}')
	return nil
}

func (d *decoder) items(n *node) error {
	d.out = append(d.out, '[')
	for count, _, _ := d.block(); count > 0; count, _, _ = d.block() {
		for range count {
			d.out = core.AppendComma(d.out)
			if err := d.value(n.element); err != nil {
				return err
			}
		}
	}

	d.out = append(d.out, ']')
	return nil
}

// printedEntry is a map's key, and where its member is in the decoder's output, with the comma before it.
type printedEntry struct {
	key        []byte
	start, end int
}

func (d *decoder) entries(n *node) error {
	printed := make([]printedEntry, 0, 8) // This many stay on the stack.

	d.out = append(d.out, '{')
	for count, _, _ := d.block(); count > 0; count, _, _ = d.block() {
		for range count {
			start := len(d.out)
			key, _ := d.bytes()
			d.out = core.AppendKey(d.out, core.EscapeText(string(key)))
			if err := d.value(n.element); err != nil {
				return err
			}
			printed = append(printed, printedEntry{key, start, len(d.out)})
		}
	}

	d.dropReplaced(printed)
	d.out = append(d.out, '}')
	return nil
}

// dropReplaced removes from the open map each entry whose key occurs again later. Avro's readers keep the last
// value of a key, whereas some readers of JSON would take the first.
func (d *decoder) dropReplaced(printed []printedEntry) {
	if len(printed) < 2 {
		return
	}
	mapStart := printed[0].start

	// Of equal keys the latest comes first, since CompactFunc keeps the first.
	slices.SortFunc(printed, func(a, b printedEntry) int { return cmp.Or(bytes.Compare(a.key, b.key), b.start-a.start) })
	kept := slices.CompactFunc(printed, func(a, b printedEntry) bool { return bytes.Equal(a.key, b.key) })
	if len(kept) == len(printed) {
		return
	}

	// Each member moves towards the start, so none is overwritten before it is copied.
	slices.SortFunc(kept, func(a, b printedEntry) int { return a.start - b.start })
	out := d.out[:mapStart]
	for _, entry := range kept {
		member := bytes.TrimPrefix(d.out[entry.start:entry.end], []byte(","))
		out = append(core.AppendComma(out), member...)
	}
	d.out = out
}
