package sharepartition

import (
	"math"
	"sync/atomic"

	"github.com/millrace/millrace/segment"
)

// readMemory bounds the batches that the readers of a broker hold.
type readMemory struct {
	limit     int64 // of the bytes that they keep between fetches, but for one batch
	kept      atomic.Int64
	inflating chan struct{}
}

func newReadMemory(limit int64, codecs int) *readMemory {
	return &readMemory{limit: limit, inflating: make(chan struct{}, codecs)}
}

// inflate decompresses at most one batch for each core at a time. More would only take more memory.
func (m *readMemory) inflate(frame []byte) ([]byte, error) {
	m.inflating <- struct{}{}
	defer func() { <-m.inflating }()
	return segment.Inflate(frame, math.MaxInt32) // Produce has bounded it
}

// keep counts the reader's batches after a fetch, or drops them if the other readers have reached
// the limit. The next fetch then reads them again.
func (r *reader) keep() {
	var size int64
	if len(r.batches) > 0 {
		b := &r.batches[0] // at drops those before it, and has indexed none after it
		if size = int64(r.size + 4*cap(b.positions) + 8*cap(b.Offsets)); b.header.Attributes.Codec() != segment.CodecNone {
			size += int64(cap(b.plain))
		}
	}
	others := r.memory.kept.Add(size-r.kept) - size
	if r.kept = size; others >= r.memory.limit {
		r.drop()
	}
}

func (r *reader) drop() {
	r.memory.kept.Add(-r.kept)
	r.batches, r.kept = nil, 0
}
