package apitest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/segment"
)

// ProseBatch returns a batch that compresses better at higher compression levels.
func ProseBatch() []byte {
	var value []byte
	words := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.2, 2, 500)
	for len(value) < 60_000 {
		value = fmt.Appendf(value, "%x ", words.Uint64()*2654435761)
	}
	return segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: value}}, segment.BuildOptions{})
}

// Batch returns a batch of one record whose value contains i.
func Batch(i int) []byte {
	return segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: fmt.Appendf(nil, "value %d", i)}}, segment.BuildOptions{})
}

// BigBatch returns a batch that every codec makes smaller.
func BigBatch() []byte {
	return segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: bytes.Repeat([]byte("abc"), 1000)}}, segment.BuildOptions{})
}

// Noise returns n incompressible bytes.
func Noise(n int) []byte {
	b := make([]byte, n)
	seed := uint32(1)
	for i := range b {
		seed = seed*1664525 + 1013904223
		b[i] = byte(seed >> 24)
	}
	return b
}

// ZeroBatch returns a batch of one record whose value is size zeros.
func ZeroBatch(size int) []byte {
	return segment.Build([]segment.Record{{Value: make([]byte, size)}}, segment.BuildOptions{})
}
