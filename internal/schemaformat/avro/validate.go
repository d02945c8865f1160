package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/schemaformat/core"
)

var (
	errShort = errors.New("the payload ends inside the value")
	errRange = errors.New("the value is out of range for its type")
	errUTF8  = errors.New("the string is not valid UTF-8")
	errBlock = errors.New("a block of elements has a wrong size")
)

// Validate checks that payload is exactly one value of the schema. It allocates only for an error.
func (s *Schema) Validate(payload []byte, b *core.Budget) error {
	r := reader{data: payload, budget: *b}
	err := r.skip(s.root, 0)
	*b = r.budget
	if err == nil && r.at < len(payload) {
		return fmt.Errorf("%d bytes are left over after the last field", len(payload)-r.at)
	}
	return err
}

// Check validates payload within the limits of a decoded record. Callers run it before they decode,
// because a few bytes can stand for millions of elements.
func (s *Schema) Check(payload []byte) error {
	if len(payload) > core.MaxRecordBytes {
		return core.ErrSize
	}
	err := s.Validate(payload, &core.Budget{Visits: core.MaxElements + 1})
	if errors.Is(err, core.ErrVisits) {
		return core.ErrElements
	}
	return err
}

// reader reads Avro's binary encoding.
type reader struct {
	data   []byte
	at     int
	budget core.Budget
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
	case kindLong:
		_, err = r.long()
	case kindInt, kindEnum:
		var v int64
		v, err = r.long()
		if v != int64(int32(v)) || n.kind == kindEnum && uint64(v) >= uint64(len(n.symbols)) {
			return errRange
		}
	case kindFloat:
		_, err = r.take(4)
	case kindDouble:
		_, err = r.take(8)
	case kindFixed:
		_, err = r.take(int64(n.size))
	case kindBytes:
		_, err = r.bytes()
	case kindString:
		return r.skipString()
	case kindRecord:
		return r.skipRecord(n, depth+1)
	case kindArray, kindMap:
		return r.skipBlocks(n, depth+1)
	}
	return err
}

func (r *reader) skipString() error {
	text, err := r.bytes()
	if !utf8.Valid(text) {
		return errUTF8
	}
	return err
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
				if err := r.skipString(); err != nil {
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
