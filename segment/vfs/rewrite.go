package vfs

import (
	"errors"
	"fmt"
	"io"
)

// rewritePiece is how many bytes Rewrite holds in memory at a time.
const rewritePiece = 1 << 20

// Rewrite writes a file's bytes back in place and syncs them, so that whatever can be read is
// durable when it returns. It is for files that a process finds after its predecessor exited on a
// failed Sync: the kernel then considers the pages clean, serves reads from them, and lets a Sync
// succeed without writing anything (fsyncgate). Rewrite needs no space.
//
// A crash in the middle leaves each sector either as it reads now or as it was on disk. So it suits
// files whose writer successfully synced each write before it began the next: only the last write
// is in doubt, as after any crash. No other writer may have the file open.
func Rewrite(fsys FS, name string) (err error) {
	file, err := fsys.Open(name)
	if err != nil {
		return fmt.Errorf("rewrite %s: %w", name, err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, err := file.Size()
	if err != nil {
		return fmt.Errorf("rewrite %s: %w", name, err)
	}
	buf := make([]byte, min(size, rewritePiece))
	for at := int64(0); at < size; at += int64(len(buf)) {
		buf = buf[:min(size-at, rewritePiece)]
		if _, err := file.ReadAt(buf, at); err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("rewrite %s: %w", name, err)
		}
		if _, err := file.WriteAt(buf, at); err != nil {
			return fmt.Errorf("rewrite %s: %w", name, err)
		}
	}
	if err := file.Sync(); err != nil {
		return fmt.Errorf("rewrite %s: %w", name, err)
	}
	return nil
}
