package apitest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/segment"
)

// ProseBatch is one that the codecs make the smaller the longer they search.
func ProseBatch() []byte {
	var value []byte
	words := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.2, 2, 500)
	for len(value) < 60_000 {
		value = fmt.Appendf(value, "%x ", words.Uint64()*2654435761)
	}
	return segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: value}}, segment.BuildOptions{})
}

// Batch is a batch of one record that says which it is.
func Batch(i int) []byte {
	return segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: fmt.Appendf(nil, "value %d", i)}}, segment.BuildOptions{})
}

// BigBatch is one that every codec makes smaller.
func BigBatch() []byte {
	return segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: bytes.Repeat([]byte("abc"), 1000)}}, segment.BuildOptions{})
}

// Noise is incompressible.
func Noise(n int) []byte {
	b := make([]byte, n)
	seed := uint32(1)
	for i := range b {
		seed = seed*1664525 + 1013904223
		b[i] = byte(seed >> 24)
	}
	return b
}

// ZeroBatch is one record with a value of that many zeros.
func ZeroBatch(size int) []byte {
	return segment.Build([]segment.Record{{Value: make([]byte, size)}}, segment.BuildOptions{})
}
