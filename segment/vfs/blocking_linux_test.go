package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

func TestBlockingCallsTellTheirErrors(t *testing.T) {
	for name, call := range map[string]func(int) error{"fdatasync": blocking.Fdatasync, "syncfs": blocking.Syncfs} {
		if err := call(-1); !errors.Is(err, unix.EBADF) {
			t.Errorf("%s without a descriptor: %v", name, err)
		}
	}
}

// The collector scans and shrinks the stacks of goroutines that are in a system call, and ends the
// process if the runtime's note of where they stand is wrong.
func TestBlockingCallsBesideTheCollector(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var calls sync.WaitGroup
	for range 4 * runtime.GOMAXPROCS(0) {
		calls.Go(func() {
			for depth := range 100 {
				if err := atDepth(depth, func() error { return syncData(file) }); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for range 20 {
		runtime.GC()
	}
	calls.Wait()
}

// atDepth calls f below so many frames, so that some calls begin where the stack is about to end.
func atDepth(frames int, f func() error) error {
	if frames == 0 {
		return f()
	}
	return errors.Join(atDepth(frames-1, f))
}
