package core

import (
	"crypto/sha256"
	"hash"
)

// HashJSON returns the SHA-256 and the size of what AppendJSON would write, without holding that text. A value
// that repeats one long string, such as a full name, can be hundreds of times smaller than its text.
func HashJSON(value any) (digest [32]byte, size int) {
	h := jsonHasher{hash: sha256.New()}
	h.value(value)
	return [32]byte(h.hash.Sum(nil)), h.size
}

type jsonHasher struct {
	hash   hash.Hash
	size   int
	buffer []byte
}

func (h *jsonHasher) value(value any) {
	switch value := value.(type) {
	case []any:
		h.punctuation('[')
		for i, item := range value {
			if i > 0 {
				h.punctuation(',')
			}
			h.value(item)
		}
		h.punctuation(']')

	case map[string]any:
		h.punctuation('{')
		for i, key := range SortedKeys(value) {
			if i > 0 {
				h.punctuation(',')
			}
			h.value(key)
			h.punctuation(':')
			h.value(value[key])
		}
		h.punctuation('}')

	default:
		h.write(AppendJSON(h.buffer[:0], value))
	}
}

func (h *jsonHasher) punctuation(c byte) { h.write(append(h.buffer[:0], c)) }

// write hashes a token, and keeps its memory for the next.
func (h *jsonHasher) write(token []byte) {
	h.hash.Write(token)
	h.size += len(token)
	h.buffer = token
}
