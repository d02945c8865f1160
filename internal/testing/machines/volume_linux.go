package machines

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/internal/timeutil"
)

// ballast is the file that fills a disk.
const ballast = "ballast"

// Volume is a small disk in a file, mounted at a broker's data directory.
type Volume struct {
	image, dir string

	// folder is kept open, so that thawing needs no path lookup on a frozen disk.
	folder *os.File

	mu      sync.Mutex
	frozen  bool
	mounted bool
}

// FIFREEZE and FITHAW of linux/fs.h, which package unix does not have.
const (
	fifreeze = 0xC0045877
	fithaw   = 0xC0045878
)

// NewVolume creates dir, and creates and mounts a disk of that size there. dir must be below a
// [TempDir], so that [Prepare] finds the disk if this process is killed.
func NewVolume(dir string, bytes int64) (*Volume, error) {
	v := &Volume{image: dir + ".image", dir: dir}
	f, err := os.Create(v.image)
	if err != nil {
		return nil, fmt.Errorf("disk: %w", err)
	}
	if err := errors.Join(f.Truncate(bytes), f.Close(), os.MkdirAll(dir, 0o755)); err != nil {
		return nil, fmt.Errorf("disk: %w", err)
	}
	if err := Execute("", "mkfs.ext4", "-q", "-m", "0", "-E", "lazy_itable_init=0", v.image); err != nil {
		return nil, err
	}
	if err := Execute("", "mount", "-o", "loop", v.image, dir); err != nil {
		return nil, err
	}
	v.mounted = true
	if v.folder, err = os.Open(dir); err != nil {
		return nil, errors.Join(fmt.Errorf("disk: %w", err), Execute("", "umount", dir))
	}
	// A broker's data directory must hold no foreign files.
	return v, os.Remove(filepath.Join(dir, "lost+found"))
}

// Fill leaves no byte free.
func (v *Volume) Fill() error {
	f, err := os.Create(filepath.Join(v.dir, ballast))
	if err != nil {
		return fmt.Errorf("fill disk: %w", err)
	}
	defer f.Close()

	err = reserveMost(f)
	if err != nil {
		return fmt.Errorf("fill disk: %w", err)
	}

	block := make([]byte, 1<<20)
	for len(block) > 0 {
		_, err := f.Write(block)
		switch {
		case errors.Is(err, unix.ENOSPC):
			block = block[:len(block)/2]
		case err != nil:
			return fmt.Errorf("fill disk: %w", err)
		}
	}
	return nil
}

// reserveMost gives an empty file most of the free space without writing it, and seeks to its end.
func reserveMost(f *os.File) error {
	var disk unix.Statfs_t
	err := unix.Fstatfs(int(f.Fd()), &disk)
	if err != nil {
		return err
	}

	// A broker may take some of the space meanwhile. Then the caller's writes do the rest.
	most := int64(disk.Bavail) * int64(disk.Bsize) * 99 / 100
	_ = unix.Fallocate(int(f.Fd()), 0, 0, most)

	_, err = f.Seek(0, io.SeekEnd)
	return err
}

// Empty removes the ballast.
func (v *Volume) Empty() error {
	if err := os.Remove(filepath.Join(v.dir, ballast)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("empty disk: %w", err)
	}
	return nil
}

// Freeze makes every write and sync hang until thaw.
func (v *Volume) Freeze() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.frozen {
		return nil
	}
	if err := unix.IoctlSetInt(int(v.folder.Fd()), fifreeze, 0); err != nil {
		return fmt.Errorf("freeze disk %s: %w", v.dir, err)
	}
	v.frozen = true
	return nil
}

// Thaw ends a freeze, if there is one.
func (v *Volume) Thaw() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.frozen {
		return nil
	}
	v.frozen = false
	if err := unix.IoctlSetInt(int(v.folder.Fd()), fithaw, 0); err != nil {
		return fmt.Errorf("thaw disk %s: %w", v.dir, err)
	}
	return nil
}

// Slow freezes and thaws the disk in turns until ctx ends, so that a sync waits for the rest of the
// current freeze.
func (v *Volume) Slow(ctx context.Context, frozen, thawed time.Duration) error {
	for timeutil.Sleep(ctx, thawed) {
		if err := v.Freeze(); err != nil {
			return err
		}
		timeutil.Sleep(ctx, frozen)
		if err := v.Thaw(); err != nil {
			return err
		}
	}
	return nil
}

// Close unmounts the disk; keep moves what is on it to where it was mounted first.
func (v *Volume) Close(keep bool) error {
	if !v.mounted {
		return nil
	}
	if err := v.Thaw(); err != nil {
		return err
	}
	kept := v.dir + ".kept"
	if keep {
		if err := errors.Join(v.Empty(), os.CopyFS(kept, os.DirFS(v.dir))); err != nil {
			return fmt.Errorf("keep disk: %w", err)
		}
	}
	if err := errors.Join(v.folder.Close(), Execute("", "umount", v.dir)); err != nil {
		return err
	}
	v.mounted = false
	if keep {
		return errors.Join(os.Remove(v.image), os.Remove(v.dir), os.Rename(kept, v.dir))
	}
	return os.Remove(v.image)
}

// removeLeftoverVolumes thaws and unmounts the disks of dead processes: a frozen disk would hang
// any process that lists it.
func removeLeftoverVolumes() error {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return fmt.Errorf("mounts: %w", err)
	}
	var faults []error
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}

		owner := tempDirName.FindStringSubmatch(fields[1])
		if owner == nil || alive(owner[1]) {
			continue
		}
		if folder, err := os.Open(fields[1]); err == nil {
			unix.IoctlSetInt(int(folder.Fd()), fithaw, 0) // EINVAL if it was not frozen
			folder.Close()
		}
		faults = append(faults, Execute("", "umount", fields[1]))
	}
	return errors.Join(faults...)
}
