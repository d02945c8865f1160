package network

import (
	"math"
	"testing"
)

func TestMaxOpenSegments(t *testing.T) {
	for limit, want := range map[int64]int{0: 4096, -1: 4096, 1 << 62: 4096, 4: 1, 256: 32, 1024: 128, 20_000: 2500} {
		if got := MaxOpenSegments(limit); got != want {
			t.Errorf("limit %d: %d segments, want %d", limit, got, want)
		}
	}
	if limit := FileLimit(); limit < 0 {
		t.Errorf("the limit of this process is %d", limit)
	}
}

// Clients leave descriptors for segments, whatever max.connections says.
func TestMaxConnections(t *testing.T) {
	for limit, want := range map[int64]int{0: math.MaxInt, 1: 1, 256: 112, 1024: 448, 20_000: 8750, 1 << 62: math.MaxInt32} {
		if got := MaxConnections(limit); got != want {
			t.Errorf("limit %d: %d connections, want %d", limit, got, want)
		}
	}
}
