package vfs

import (
	"path/filepath"
	"testing"
)

// TestWrittenEndHidesNothing: neither what lies behind a hole, nor what is not synced.
func TestWrittenEndHidesNothing(t *testing.T) {
	const size = 8 << 20
	file, err := OS().Create(filepath.Join(t.TempDir(), "file"))
	if err == nil {
		defer file.Close()
		err = file.Preallocate(0, size)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []int64{100, 1 << 20, 5<<20 + 1, size - 1} {
		if _, err := file.WriteAt([]byte{1}, at); err != nil {
			t.Fatal(err)
		}
		for _, from := range []int64{0, at / 2, at} {
			if end := WrittenEnd(file, from, size); end <= at || end > size {
				t.Errorf("from byte %d on it ends at %d, and byte %d was written", from, end, at)
			}
		}
	}
}
