package metadata

import (
	"iter"

	iradix "github.com/hashicorp/go-immutable-radix"
)

// table is a persistent map in key order: tablePut and tableRemove return a new table that
// shares all but the changed path with the old one. A view of ten thousand topics
// therefore costs nothing to keep and a change costs the same in a large cluster
// as in a small one. The zero value is empty.
//
// It has functions in place of methods, since the compiler would build the methods for each V
// again in every package that can reach a View.
type table[V any] struct{ tree *iradix.Tree }

// tableGet returns the value of a key, and whether there is one.
//
// It must stay small enough to be inlined. A package that inlines a method of View cannot see what
// a call of a generic function does with the key, and would copy each key to the heap.
func tableGet[V any](t table[V], key []byte) (V, bool) {
	value, found := treeGet(t.tree, key).(V)
	return value, found
}

// treeGet returns the value of a key, or nil if there is none. The tree may be nil. Inlining it
// would make tableGet too large.
//
//go:noinline
func treeGet(tree *iradix.Tree, key []byte) any {
	if tree == nil {
		return nil
	}

	value, _ := tree.Get(key)
	return value
}

func tablePut[V any](t table[V], key []byte, value V) table[V] {
	tree := t.tree
	if tree == nil {
		tree = iradix.New()
	}
	tree, _, _ = tree.Insert(key, value)
	return table[V]{tree}
}

func tableRemove[V any](t table[V], key []byte) table[V] {
	if t.tree == nil {
		return t
	}
	tree, _, _ := t.tree.Delete(key)
	return table[V]{tree}
}

func tableSize[V any](t table[V]) int {
	if t.tree == nil {
		return 0
	}
	return t.tree.Len()
}

// tableAll yields keys and values in ascending order of the keys' bytes.
func tableAll[V any](t table[V]) iter.Seq2[[]byte, V] { return tableUnder(t, nil) }

// tableUnder is tableAll for the keys that have a prefix.
func tableUnder[V any](t table[V], prefix []byte) iter.Seq2[[]byte, V] {
	return func(yield func([]byte, V) bool) {
		if t.tree == nil {
			return
		}

		it := t.tree.Root().Iterator()
		it.SeekPrefix(prefix)
		for key, v, ok := it.Next(); ok; key, v, ok = it.Next() {
			if !yield(key, v.(V)) {
				return
			}
		}
	}
}

// tableValues yields the values in ascending order of their keys.
func tableValues[V any](t table[V]) iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, v := range tableAll(t) {
			if !yield(v) {
				return
			}
		}
	}
}
