package log

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// quarantine durably copies a corrupt file into the quarantine directory. It names the copy
// TOPIC-DIRECTORY-CHECKSUM-NAME, so that a retry leaves only one. It does not move the file,
// because a crash between two renames would cost the replica its intact frames too. Only a file
// that cannot be opened is moved.
func (l *Log) quarantine(ctx context.Context, name, quarantine string) error {
	fsys, path := l.options.FS, filepath.Join(l.options.Dir, name)
	old, err := segment.OpenRemains(fsys, path)
	if err != nil || errors.Is(old.Lost, fs.ErrNotExist) {
		return err
	}
	defer old.Close()
	content := func() io.Reader { return io.NewSectionReader(cancelableReader{ctx, l, old}, 0, old.Size) }
	sum := crc32.New(castagnoli)
	if _, err := io.Copy(sum, content()); err != nil {
		return err
	}
	if old.Lost != nil { // nothing else distinguishes two unreadable files
		fmt.Fprint(sum, l.options.Clock())
	}
	kept := filepath.Join(quarantine, fmt.Sprintf("%.128s-%s-%08x-%s", l.identity.Topic, filepath.Base(l.options.Dir), sum.Sum32(), name))
	if err := fsys.MkdirAll(quarantine); err != nil {
		return err
	}
	if err := fsys.SyncDir(filepath.Dir(quarantine)); err != nil {
		return hideNoSpace(err)
	}
	if old.Lost != nil {
		if err := fsys.Rename(path, kept); err != nil {
			return err
		}
		return hideNoSpace(fsys.SyncDir(quarantine))
	}
	if err := vfs.CopyFile(fsys, kept, content()); err != nil {
		// No start cleans up there.
		return errors.Join(err, removeIfThere(fsys, kept+vfs.TempSuffix))
	}
	return nil
}
