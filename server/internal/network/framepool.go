package network

import (
	"math/bits"
	"sync"
)

// Producers send five times as many bytes as the broker keeps of them. Left to the garbage
// collector, each byte would be cleared, be copied as its frame grows, and often land on a page
// that was just returned to the system. So frames of the usual sizes are reused.

const (
	minPooledFrame = 32 << 10
	// The sizes double pooledDoublings times up to maxPooledFrame, each time in pooledSteps steps.
	// So a buffer is at most an eighth larger than the memory that was reserved for its frame.
	pooledDoublings = 8
	pooledSteps     = 8
	maxPooledFrame  = minPooledFrame << pooledDoublings
)

// FramePool keeps buffers by size. Its methods may be called concurrently.
type FramePool [pooledDoublings * pooledSteps]sync.Pool

// PooledFrame is the reusable buffer of a request or response. It is not cleared between uses.
type PooledFrame struct {
	bytes []byte
	home  *sync.Pool
}

// Get returns a buffer of that length, or nil if that size is not pooled.
func (f *FramePool) Get(size int) *PooledFrame {
	if size <= minPooledFrame || size > maxPooledFrame {
		return nil
	}
	doubling := bits.Len(uint(size-1)/minPooledFrame) - 1
	unit := minPooledFrame << doubling / pooledSteps
	units := (size + unit - 1) / unit // above pooledSteps, and twice that at most
	home := &f[doubling*pooledSteps+units-pooledSteps-1]
	if kept, ok := home.Get().(*PooledFrame); ok {
		kept.bytes = kept.bytes[:size]
		return kept
	}
	return &PooledFrame{make([]byte, size, units*unit), home}
}

// Bytes returns the buffer.
func (p *PooledFrame) Bytes() []byte { return p.bytes }

// Release returns the buffer to its pool. Nothing may point into it any more. On nil it does
// nothing.
func (p *PooledFrame) Release() {
	if p != nil {
		poison(p.bytes[:cap(p.bytes)])
		p.home.Put(p)
	}
}
