package server

import (
	"math/bits"
	"sync"
)

// Producers send five times as many bytes as are kept of them. Left to the garbage collector, each
// would be cleared, copied as its frame grows, and often land on a page that was just given back to
// the system. So frames of the usual sizes are used again.

const (
	minPooledFrame = 32 << 10
	// pooledDoublings lead to maxPooledFrame, each in pooledSteps sizes: a buffer is at most an
	// eighth larger than the memory that was taken for its frame.
	pooledDoublings = 8
	pooledSteps     = 8
	maxPooledFrame  = minPooledFrame << pooledDoublings
)

// framePool keeps buffers by size. Its methods may be called concurrently.
type framePool [pooledDoublings * pooledSteps]sync.Pool

// pooledFrame is a buffer of a framePool; it holds what its last user left in it.
type pooledFrame struct {
	bytes []byte
	home  *sync.Pool
}

// get returns a buffer of that length, nil if such are not kept.
func (f *framePool) get(size int) *pooledFrame {
	if size <= minPooledFrame || size > maxPooledFrame {
		return nil
	}
	doubling := bits.Len(uint(size-1)/minPooledFrame) - 1
	unit := minPooledFrame << doubling / pooledSteps
	units := (size + unit - 1) / unit // above pooledSteps, and twice that at most
	home := &f[doubling*pooledSteps+units-pooledSteps-1]
	if kept, ok := home.Get().(*pooledFrame); ok {
		kept.bytes = kept.bytes[:size]
		return kept
	}
	return &pooledFrame{make([]byte, size, units*unit), home}
}

// release gives the buffer back; nothing may point into it any more. On nil it does nothing.
func (p *pooledFrame) release() {
	if p != nil {
		p.home.Put(p)
	}
}
