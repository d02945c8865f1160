package network

import (
	"bytes"
	"testing"
)

func TestFramePoolSizes(t *testing.T) {
	var pool FramePool
	for edge := minPooledFrame; edge <= maxPooledFrame; edge *= 2 {
		for _, size := range []int{edge - 1, edge, edge + 1, edge + edge/8, edge + edge/8 + 1} {
			got := pool.Get(size)
			if want := size > minPooledFrame && size <= maxPooledFrame; (got != nil) != want {
				t.Fatalf("%d bytes: pooled is not %t", size, want)
			}
			if got != nil && (len(got.bytes) != size || cap(got.bytes) > size+size/8) {
				t.Errorf("%d bytes: length %d, capacity %d", size, len(got.bytes), cap(got.bytes))
			}
			got.Release()
		}
	}
}

func TestReleasedBuffersArePoisoned(t *testing.T) {
	frames, pieces := new(FramePool), &piecePool{piece: smallPiece}
	frame, piece := frames.Get(minPooledFrame+1), pieces.get()
	frame.Release()
	pieces.put(piece)
	for name, b := range map[string][]byte{"frame": frame.bytes, "piece": *piece} {
		if n := bytes.Count(b[:cap(b)], []byte{poisonByte}); (n == cap(b)) != PoisonReleased {
			t.Errorf("%d of the %d bytes of a %s are overwritten", n, cap(b), name)
		}
	}
}
