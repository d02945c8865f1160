package store

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// RemovePartial removes the files in dir that writers have begun and not finished, which no listing shows. A write that
// is under way then fails. Only a directory has such files.
func RemovePartial(ctx context.Context, s Store, dir string) error {
	d, isDirectory := s.(*directory)
	if !isDirectory {
		return nil
	}

	return d.change(ctx, "remove partial files from", dir, 0, func(context.Context) error {
		entries, err := os.ReadDir(d.path(dir))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}

		for _, entry := range entries {
			if !strings.HasPrefix(entry.Name(), d.purpose.partialPrefix) {
				continue
			}

			err := os.Remove(filepath.Join(d.path(dir), entry.Name()))
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return d.syncDir(d.path(dir))
	})
}
