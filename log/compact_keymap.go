package log

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"

	"github.com/millrace/millrace/segment"
)

// keyMap maps each key to its last offset, in a fixed amount of memory. A slot takes 24 bytes and
// the load factor is 4/5, so a MiB holds 34,952 keys of any length.
//
// A key is identified by 128 bits of its SHA-256, and a collision would lose a record. Each map
// salts the hash anew, so an attacker cannot construct a collision. By chance, a billion keys
// collide in fewer than one of 10^20 maps.
type keyMap struct {
	slots  []keySlot // open addressing; never full
	room   int       // how many more keys fit
	salted []byte    // the salt, followed by the last hashed key
}

type keySlot struct {
	hash [16]byte
	next segment.Offset // offset after the key's last record; 0 in a free slot
}

const (
	keySlotSize = 24
	saltSize    = 16
)

// newKeyMap returns a map for the given number of keys, or for as many as fit into bytes; at least
// one.
func newKeyMap(keys, bytes int64) *keyMap {
	slots := max(2, min(bytes/keySlotSize, keys+keys/4+2))
	m := &keyMap{slots: make([]keySlot, slots), room: int(slots * 4 / 5), salted: make([]byte, saltSize)}
	rand.Read(m.salted) // it never fails
	return m
}

// find returns the slot of a key, or the free slot that it would take.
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

// put records a key's offset, which must exceed all earlier ones. It reports false if the key is
// new and the map is full.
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
