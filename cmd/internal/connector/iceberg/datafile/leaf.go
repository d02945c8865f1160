package datafile

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go/format"
)

// node is a group or a column in Parquet's schema.
type node struct {
	id         int32 // 0 for the root, and for the repeated group within a list or a map
	definition byte  // the level from which the node is not null
	repetition byte  // the number of repeated groups down to here
}

// leaf is a column of a file.
type leaf struct {
	node
	path     []node   // from the root to the leaf, both included
	names    []string // those of path, without the root
	element  *format.SchemaElement
	physical format.Type
	width    int // the bytes of a value in page.values, or 0 if they vary
}

func (l *leaf) String() string { return strings.Join(l.names, ".") }

func (l *leaf) isFloat() bool   { return l.physical == format.Float || l.physical == format.Double }
func (l *leaf) isDecimal() bool { return l.element.Precision.Valid }

func (l *leaf) isString() bool {
	_, is := l.element.LogicalType.Value.(*format.StringType)
	return is
}

// findLeaves returns the columns of a Parquet schema.
func findLeaves(elements []format.SchemaElement) ([]leaf, error) {
	if len(elements) == 0 {
		return nil, errors.New("the schema is empty")
	}

	walk := schemaWalk{rest: elements[1:], leaves: make([]leaf, 0, len(elements))}
	err := walk.group(&elements[0], []node{{}}, nil)
	return walk.leaves, err
}

// schemaWalk is a depth-first walk of a Parquet schema.
type schemaWalk struct {
	rest   []format.SchemaElement
	leaves []leaf
}

// group visits everything below the group that has the given path and names.
func (w *schemaWalk) group(group *format.SchemaElement, path []node, names []string) error {
	if group.NumChildren.V == 0 {
		return fmt.Errorf("%s has no fields, which Parquet cannot store", group.Name)
	}
	if len(path) > math.MaxUint8 {
		return fmt.Errorf("%s is nested more than %d levels deep", names[0], math.MaxUint8)
	}

	for range group.NumChildren.V {
		if len(w.rest) == 0 {
			return fmt.Errorf("the schema ends within %s", group.Name)
		}
		element := &w.rest[0]
		w.rest = w.rest[1:]

		child := path[len(path)-1].child(element)
		childPath := append(slices.Clip(path), child)
		childNames := append(slices.Clip(names), element.Name)

		if element.Type.Valid {
			w.leaves = append(w.leaves, leaf{
				node: child, path: childPath, names: childNames,
				element: element, physical: element.Type.V, width: valueWidth(element),
			})
			continue
		}
		if err := w.group(element, childPath, childNames); err != nil {
			return err
		}
	}
	return nil
}

// child returns the node of an element directly below n.
func (n node) child(element *format.SchemaElement) node {
	n.id = element.FieldID
	switch element.RepetitionType.V {
	case format.Optional:
		n.definition++
	case format.Repeated:
		n.definition++
		n.repetition++
	}
	return n
}

func valueWidth(element *format.SchemaElement) int {
	switch element.Type.V {
	case format.Boolean:
		return 1
	case format.Int32, format.Float:
		return 4
	case format.Int64, format.Double:
		return 8
	}
	return int(element.TypeLength.V)
}
