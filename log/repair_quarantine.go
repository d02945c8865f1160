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

// quarantine puts a damaged file into the quarantine, durably, as TOPIC-FOLDER-CHECKSUM-NAME: an
// attempt that is repeated leaves one. It is copied, not moved: after a crash between two renames
// the replica would lack its sound frames too. Only one that cannot be opened is moved.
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
	if old.Lost != nil { // nothing else tells two of them apart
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
		return errors.Join(err, removeIfThere(fsys, kept+vfs.TempSuffix)) // no start tidies up there
	}
	return nil
}
