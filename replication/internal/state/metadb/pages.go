package metadb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
)

// bbolt's file, version 2, in the machine's byte order. It is pages of one size; a node of a tree
// may take several in a row.
//
//	page       id (8) | kind (2) | count (2) | further pages (4) | content
//	meta       magic (4) | version (4) | page size (4) | flags (4) | root page (8) | sequence (8) |
//	           free list's page (8) | pages (8) | transaction (8) | FNV-1a of these (8)
//	branch     count x [position (4) | key size (4) | child page (8)] | keys
//	leaf       count x [flags (4) | position (4) | key size (4) | value size (4)] | keys and values
//	free list  count x page (8); with a count of 0xffff the first is the count
//	bucket     a value: root page (8) | sequence (8) | a leaf page, if the root is 0
//
// Pages 0 and 1 are metas, written in turn. A position counts from its own element.
const (
	boltMagic   = 0xed0cdaed
	boltVersion = 2

	pageHeader   = 16
	elementSize  = 16
	bucketHeader = 16
	metaSize     = 64

	kindBranch   = 0x01
	kindLeaf     = 0x02
	kindMeta     = 0x04
	kindFreeList = 0x10

	flagBucket = 1
)

func u16(b []byte) uint64 { return uint64(binary.NativeEndian.Uint16(b)) }
func u32(b []byte) uint64 { return uint64(binary.NativeEndian.Uint32(b)) }
func u64(b []byte) uint64 { return binary.NativeEndian.Uint64(b) }

// pair is a key and its value, which are parts of the file.
type pair struct{ key, value []byte }

// meta is where a transaction left the file.
type meta struct{ pageSize, root, freeList, pages, transaction uint64 }

// pageFile is a bbolt file being parsed. Every length is checked, and every page may be claimed
// only once, because a flipped bit in a page number leads to a page that is free or in use
// elsewhere.
type pageFile struct {
	meta
	data    []byte
	claimed []bool
}

// readBuckets returns the content of a file, each bucket in the order of its keys, and the number
// of its last transaction.
func readBuckets(data []byte) (map[string][]pair, uint64, error) {
	f, err := openPages(data)
	if err != nil {
		return nil, 0, err
	}
	roots, err := f.tree(f.root, flagBucket)
	if err != nil {
		return nil, 0, err
	}
	buckets := map[string][]pair{}
	for _, root := range roots {
		if buckets[string(root.key)], err = f.bucket(root.value); err != nil {
			return nil, 0, fmt.Errorf("bucket %.20q: %w", root.key, err)
		}
	}
	if err := f.claimFree(); err != nil {
		return nil, 0, fmt.Errorf("the free list: %w", err)
	}
	return buckets, f.transaction, nil
}

// openPages finds the last transaction. Both meta pages must be valid: each lies within one sector,
// which no crash tears, and a corrupt one might have been the newer.
func openPages(data []byte) (*pageFile, error) {
	m, err := readMeta(data, 0, 0)
	if err != nil {
		return nil, err
	}
	second, err := readMeta(data, 1, m.pageSize)
	if err != nil {
		return nil, err
	}
	if second.transaction > m.transaction {
		m = second
	}
	if m.pageSize < pageHeader+metaSize || m.pages < 2 || m.pages > uint64(len(data))/m.pageSize {
		return nil, fmt.Errorf("it has %d bytes, and needs %d pages of %d", len(data), m.pages, m.pageSize)
	}
	f := &pageFile{meta: m, data: data, claimed: make([]bool, m.pages)}
	return f, f.claim(0, 2)
}

func readMeta(data []byte, id, position uint64) (meta, error) {
	if position+pageHeader+metaSize > uint64(len(data)) {
		return meta{}, fmt.Errorf("it ends after %d bytes", len(data))
	}
	page, b := data[position:], data[position+pageHeader:]
	sum := fnv.New64a()
	sum.Write(b[:56])
	if u64(page) != id || u16(page[8:]) != kindMeta || u32(b) != boltMagic || u32(b[4:]) != boltVersion || u64(b[56:]) != sum.Sum64() {
		return meta{}, fmt.Errorf("page %d, which describes the file, is bad", id)
	}
	return meta{pageSize: u32(b[8:]), root: u64(b[16:]), freeList: u64(b[32:]), pages: u64(b[40:]), transaction: u64(b[48:])}, nil
}

func (f *pageFile) claim(first, count uint64) error {
	for n := range count {
		if first+n >= f.pages || f.claimed[first+n] {
			return fmt.Errorf("page %d is used twice, or behind the end", first+n)
		}
		f.claimed[first+n] = true
	}
	return nil
}

// page claims a page, with those that continue it.
func (f *pageFile) page(id uint64) ([]byte, error) {
	if err := f.claim(id, 1); err != nil {
		return nil, err
	}
	page := f.data[id*f.pageSize:]
	if u64(page) != id {
		return nil, fmt.Errorf("page %d says that it is page %d", id, u64(page))
	}
	further := u32(page[12:])
	if err := f.claim(id+1, further); err != nil {
		return nil, err
	}
	return page[:(1+further)*f.pageSize], nil
}

func (f *pageFile) claimFree() error {
	page, err := f.page(f.freeList)
	if err != nil {
		return err
	}
	count, ids := u16(page[10:]), page[pageHeader:]
	if count == 0xffff {
		count, ids = u64(ids), ids[8:]
	}
	if u16(page[8:]) != kindFreeList || count > uint64(len(ids)/8) {
		return fmt.Errorf("page %d is none", f.freeList)
	}
	for n := range count {
		if err := f.claim(u64(ids[8*n:]), 1); err != nil {
			return err
		}
	}
	return nil
}

func (f *pageFile) bucket(value []byte) ([]pair, error) {
	if len(value) == bucketHeader {
		return f.tree(u64(value), 0)
	}
	if len(value) < bucketHeader+pageHeader {
		return nil, fmt.Errorf("it has %d bytes", len(value))
	}
	page := value[bucketHeader:]
	pairs, end := elements(page, 0)
	if u64(value) != 0 || u64(page) != 0 || u16(page[8:]) != kindLeaf || end != len(page) {
		return nil, errors.New("its elements are bad")
	}
	return pairs, nil
}

// tree returns the pairs below a page, at least one: an empty bucket has no page of its own.
func (f *pageFile) tree(id, flags uint64) ([]pair, error) {
	page, err := f.page(id)
	if err != nil {
		return nil, err
	}
	pairs, _ := elements(page, flags)
	if len(pairs) == 0 {
		return nil, fmt.Errorf("the elements of page %d are bad", id)
	}
	if u16(page[8:]) == kindLeaf {
		return pairs, nil
	}
	var all []pair
	for _, child := range pairs {
		below, err := f.tree(u64(child.value), flags)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(child.key, below[0].key) || !follows(all, child.key) {
			return nil, fmt.Errorf("the keys of page %d are not those of its children", id)
		}
		all = append(all, below...)
	}
	return all, nil
}

// elements returns the pairs of a leaf, or of a branch with its children as values, and where they
// end. It returns nothing for a corrupt page. bbolt leaves no gaps between elements, which exposes
// a wrong count.
func elements(page []byte, flags uint64) ([]pair, int) {
	kind, count, size := u16(page[8:]), u16(page[10:]), uint64(len(page))
	next := pageHeader + count*elementSize
	if next > size || kind != kindLeaf && kind != kindBranch {
		return nil, 0
	}
	var pairs []pair
	for n := range count {
		at := pageHeader + n*elementSize
		e := page[at : at+elementSize]
		position, keySize, valueSize := u32(e), u32(e[4:]), uint64(0)
		if kind == kindLeaf {
			position, keySize, valueSize = u32(e[4:]), u32(e[8:]), u32(e[12:])
		}
		end := next + keySize + valueSize
		if at+position != next || end > size || kind == kindLeaf && u32(e) != flags || !follows(pairs, page[next:next+keySize]) {
			return nil, 0
		}
		p := pair{key: page[next : next+keySize], value: e[8:]}
		if kind == kindLeaf {
			p.value = page[next+keySize : end]
		}
		pairs, next = append(pairs, p), end
	}
	return pairs, int(next)
}

// follows reports whether a key may come after these pairs.
func follows(pairs []pair, key []byte) bool {
	return len(key) > 0 && (len(pairs) == 0 || bytes.Compare(pairs[len(pairs)-1].key, key) < 0)
}
