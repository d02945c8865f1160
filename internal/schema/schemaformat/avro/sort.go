package avro

import (
	"bytes"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// SortMaps puts the entries of each map in a payload in the order of their keys, as Encode writes them.
// Libraries write them in any order, which would give a record's key several encodings.
func (s *Schema) SortMaps(payload []byte) error {
	if !s.hasMap {
		return nil
	}

	r := reader{data: payload, budget: core.Budget{Visits: math.MaxInt}}
	return r.sortMaps(s.root, 0)
}

// sortMaps passes over one value, and sorts the maps in it.
func (r *reader) sortMaps(n *node, depth int) error {
	if depth > core.MaxDepth {
		return core.ErrDepth
	}

	switch n.kind {
	case kindUnion:
		branch, err := r.branch(n)
		if err != nil {
			return err
		}
		return r.sortMaps(branch, depth)
	case kindRecord:
		for _, f := range n.fields {
			if err := r.sortMaps(f.typ, depth+1); err != nil {
				return err
			}
		}
		return nil
	case kindArray, kindMap:
		return r.sortBlocks(n, depth+1)
	}
	return r.skip(n, depth)
}

func (r *reader) sortBlocks(n *node, depth int) error {
	for {
		count, _, err := r.block()
		if err != nil || count == 0 {
			return err
		}

		if n.kind == kindMap {
			err = r.sortEntries(n.element, count, depth)
		} else {
			err = r.sortItems(n.element, count, depth)
		}
		if err != nil {
			return err
		}
	}
}

func (r *reader) sortItems(item *node, count int64, depth int) error {
	for range count {
		if err := r.sortMaps(item, depth); err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) sortEntries(value *node, count int64, depth int) error {
	type entry struct{ key, whole []byte }

	var entries []entry
	blockStart := r.at
	for range count {
		start := r.at
		key, err := r.bytes()
		if err != nil {
			return err
		}
		if err := r.sortMaps(value, depth); err != nil {
			return err
		}
		entries = append(entries, entry{key, r.data[start:r.at]})
	}
	slices.SortFunc(entries, func(a, b entry) int { return bytes.Compare(a.key, b.key) })

	sorted := make([]byte, 0, r.at-blockStart)
	for _, e := range entries {
		sorted = append(sorted, e.whole...)
	}
	copy(r.data[blockStart:], sorted)
	return nil
}
