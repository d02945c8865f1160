package log

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"

	"github.com/millrace/millrace/segment"
)

// keyMap is the last offset of each key, in memory that is fixed when it is made: 24 bytes a
// slot, four of five slots used, so 34,952 keys a MiB however long they are.
//
// A key is known by 128 bits of a SHA-256, and two with the same bits would cost a record. The
// hash is salted anew for each map, so that nobody can make such a pair; by chance, a billion
// keys have one in less than one of 10^20 maps.
type keyMap struct {
	slots  []keySlot // open addressing; never all used
	room   int       // for so many more keys
	salted []byte    // the salt, and behind it the key that was hashed last
}

type keySlot struct {
	hash [16]byte
	next segment.Offset // behind the key's last record; 0 in a free slot
}

const (
	keySlotSize = 24
	saltSize    = 16
)

// newKeyMap makes a map for so many keys, or as many as fit into bytes, at least one.
func newKeyMap(keys, bytes int64) *keyMap {
	slots := max(2, min(bytes/keySlotSize, keys+keys/4+2))
	m := &keyMap{slots: make([]keySlot, slots), room: int(slots * 4 / 5), salted: make([]byte, saltSize)}
	rand.Read(m.salted) // it never fails
	return m
}

// find is the slot of a key, or the free one that it would take.
func (m *keyMap) find(key []byte) (*keySlot, [16]byte) {
	m.salted = append(m.salted[:saltSize], key...)
	sum := sha256.Sum256(m.salted)
	hash, size := [16]byte(sum[:16]), uint64(len(m.slots))
	for n := binary.BigEndian.Uint64(sum[16:]) % size; ; n = (n + 1) % size {
		if s := &m.slots[n]; s.next == 0 || s.hash == hash {
			return s, hash
		}
	}
}

// put notes a record behind all that were noted; false if its key is one too many.
func (m *keyMap) put(key []byte, offset segment.Offset) bool {
	s, hash := m.find(key)
	if s.next == 0 {
		if m.room == 0 {
			return false
		}
		m.room--
	}
	*s = keySlot{hash: hash, next: offset + 1}
	return true
}

// superseded reports whether a later record of the key was noted.
func (m *keyMap) superseded(key []byte, offset segment.Offset) bool {
	s, _ := m.find(key)
	return s.next > offset+1
}
