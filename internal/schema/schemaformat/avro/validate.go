package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

var (
	errShort = errors.New("the payload ends inside the value")
	errRange = errors.New("the value is out of range for its type")
	errUTF8  = errors.New("the string is not valid UTF-8")
	errBlock = errors.New("a block of elements has a wrong size")
	errDense = errors.New("the record has more than 100,000 elements, and more than ten for each " +
		"byte; handle it as raw bytes")
)

// checks says what a reader demands of values, beyond a sound encoding.
type checks struct {
	utf8    bool // strings are UTF-8
	logical bool // values suit their logical types
	years   bool // dates and instants lie in the years 1 to 9999; Avro allows others, as for "never"
}

// Validate checks that payload is exactly one value of the schema. It allocates only for an error.
func (s *Schema) Validate(payload []byte, b *core.Budget) error {
	all := checks{utf8: true, logical: true, years: true}
	err := s.walk(payload, b, all)
	if err != nil && s.rival != nil && s.rival.walk(payload, b, all) == nil {
		// A type has two definitions, and the producer has taken the other.
		return nil
	}
	return err
}

// Check checks that payload can be decoded. Callers run it before they decode, because a few bytes
// can stand for millions of elements. It passes a value that does not suit its logical type.
func (s *Schema) Check(payload []byte) error {
	return s.walkRecord(payload, checks{})
}

// CheckLogical checks the logical types in a payload that a library has written.
func (s *Schema) CheckLogical(payload []byte) error {
	if !s.hasLogical {
		return nil
	}
	return s.walkRecord(payload, checks{logical: true})
}

// walkRecord walks one record with a budget of its own.
func (s *Schema) walkRecord(payload []byte, c checks) error {
	if len(payload) > core.MaxRecordBytes {
		return core.ErrSize
	}

	elements := max(100_000, 10*len(payload))
	errTooMany := errDense
	if elements > core.MaxElements {
		elements = core.MaxElements
		errTooMany = core.ErrElements
	}

	err := s.walk(payload, &core.Budget{Visits: 1 + elements}, c)
	if errors.Is(err, core.ErrVisits) {
		return errTooMany
	}
	return err
}

func (s *Schema) walk(payload []byte, b *core.Budget, c checks) error {
	r := reader{data: payload, budget: *b, checks: c}
	if s.isRawBytes() {
		return r.checkBytes(s.root, payload)
	}

	err := r.skip(s.root, 0)
	*b = r.budget
	if err != nil {
		return err
	}
	return r.checkEnd()
}

// reader reads Avro's binary encoding.
type reader struct {
	data   []byte
	at     int
	budget core.Budget
	checks checks
}

// checkEnd fails unless all data has been read.
func (r *reader) checkEnd() error {
	if r.at < len(r.data) {
		return fmt.Errorf("%d bytes are left over after the last field", len(r.data)-r.at)
	}
	return nil
}

func (r *reader) long() (int64, error) {
	v, n := binary.Uvarint(r.data[r.at:])
	if n == 0 {
		return 0, errShort
	}
	if n < 0 {
		return 0, errRange
	}
	r.at += n
	return int64(v>>1) ^ -int64(v&1), nil
}

func (r *reader) take(size int64) ([]byte, error) {
	if uint64(size) > uint64(len(r.data)-r.at) {
		return nil, errShort
	}
	r.at += int(size)
	return r.data[r.at-int(size) : r.at], nil
}

func (r *reader) bytes() ([]byte, error) {
	size, err := r.long()
	if err != nil {
		return nil, err
	}
	return r.take(size)
}

func (r *reader) branch(union *node) (*node, error) {
	i, err := r.long()
	if err != nil {
		return nil, err
	}
	if uint64(i) >= uint64(len(union.branches)) {
		return nil, errors.New("the union has no such branch")
	}
	return union.branches[i], nil
}

// block reads the header of a block of elements. The size is -1 if the writer did not give it.
func (r *reader) block() (count, size int64, err error) {
	if count, err = r.long(); count >= 0 {
		return count, -1, err
	}
	if size, err = r.long(); size < 0 || -count < 0 {
		err = errBlock
	}
	return -count, size, err
}

func (r *reader) skip(n *node, depth int) (err error) {
	if !r.budget.Spend(1) {
		return core.ErrVisits
	}
	if n.kind == kindUnion {
		if n, err = r.branch(n); err != nil {
			return err
		}
	}
	switch n.kind {
	case kindBoolean:
		if _, err = r.take(1); err == nil && r.data[r.at-1] > 1 {
			return errRange
		}
	case kindInt, kindLong, kindEnum:
		return r.skipInteger(n)
	case kindFloat:
		_, err = r.take(4)
	case kindDouble:
		_, err = r.take(8)
	case kindFixed, kindBytes:
		return r.skipBytes(n)
	case kindString:
		return r.skipString(n.logical == "uuid")
	case kindRecord:
		return r.skipRecord(n, depth+1)
	case kindArray, kindMap:
		return r.skipBlocks(n, depth+1)
	}
	return err
}

func (r *reader) skipInteger(n *node) error {
	v, err := r.long()
	switch {
	case err != nil:
		return err
	case !n.takesInteger(v):
		return errRange
	case n.time == nil:
		return nil
	case n.time.layout == clockLayout && r.checks.logical:
		return n.time.checkTimeOfDay(v)
	case n.time.layout != clockLayout && r.checks.years:
		return n.time.checkYear(v)
	}
	return nil
}

// takesInteger reports whether v is in the range of an int, a long or an enum.
func (n *node) takesInteger(v int64) bool {
	switch n.kind {
	case kindInt:
		return v == int64(int32(v))
	case kindEnum:
		return uint64(v) < uint64(len(n.symbols))
	}
	return true
}

func (r *reader) skipBytes(n *node) error {
	data, err := r.bytesOf(n)
	if err != nil {
		return err
	}
	return r.checkBytes(n, data)
}

// bytesOf reads a value of bytes or of a fixed.
func (r *reader) bytesOf(n *node) ([]byte, error) {
	if n.kind == kindFixed {
		return r.take(int64(n.size))
	}
	return r.bytes()
}

func (r *reader) checkBytes(n *node, data []byte) error {
	switch {
	case !r.checks.logical:
		return nil
	case n.bigDecimal:
		return checkBigDecimal(data)
	case n.logical == "decimal":
		return n.checkDecimal(data)
	}
	return nil
}

func (r *reader) skipString(isUUID bool) error {
	text, err := r.bytes()
	switch {
	case err != nil:
		return err
	case isUUID && r.checks.logical:
		return checkUUID(text)
	case r.checks.utf8 && !utf8.Valid(text):
		return errUTF8
	}
	return nil
}

func (r *reader) skipRecord(n *node, depth int) error {
	if depth > core.MaxDepth {
		return core.ErrDepth
	}
	for _, f := range n.fields {
		if err := r.skip(f.typ, depth); err != nil {
			return core.InField(f.name, err)
		}
	}
	return nil
}

func (r *reader) skipBlocks(n *node, depth int) error {
	if depth > core.MaxDepth {
		return core.ErrDepth
	}
	for {
		count, size, err := r.block()
		if err != nil || count == 0 {
			return err
		}
		start := r.at
		for range count {
			if n.kind == kindMap {
				if err := r.skipString(false); err != nil {
					return err
				}
			}
			if err := r.skip(n.element, depth); err != nil {
				return err
			}
		}
		if size >= 0 && size != int64(r.at-start) {
			return errBlock
		}
	}
}
