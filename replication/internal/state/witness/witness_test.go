package witness

import (
	"errors"
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

func TestGolden(t *testing.T) {
	const want = "4d4c52430000000d00000018000000000000000100000000000000020000000000000003"
	if got := fmt.Sprintf("%x", Mark{1, 2, 3}.encode()); got[:len(got)-8] != want {
		t.Errorf("the format changed: %s", got)
	}
}

// FuzzWitness: whatever is in its place keeps no node from starting, and is written over.
func FuzzWitness(f *testing.F) {
	f.Add(Mark{1, 2, 3}.encode())
	f.Add(Mark{1, 2, 3}.encode()[:20])
	f.Add(make([]byte, 2*maxSize))
	f.Fuzz(func(t *testing.T, data []byte) {
		disk, want := crashfs.New(1), Mark{4, 5, 6}
		if err := vfs.WriteFile(disk, "/w", data); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(disk, "/w"); err != nil && !errors.Is(err, segment.ErrNewerFormat) {
			t.Fatal(err)
		}
		if err := Write(disk, "/w", want); err != nil {
			t.Fatal(err)
		}
		if got, err := Read(disk, "/w"); err != nil || got != want {
			t.Errorf("read %v, %v", got, err)
		}
	})
}
