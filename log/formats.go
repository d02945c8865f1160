package log

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// CheckFormats returns segment.ErrNewerFormat if a later version wrote a file in a replica's
// directory, and otherwise nil. Corrupt and unreadable files are left to Open.
func CheckFormats(fsys vfs.FS, dir string) error {
	names, _ := fsys.List(dir)
	for _, name := range names {
		base, _ := segment.ParseName(name)
		path := filepath.Join(dir, name)
		if name == segment.IndexName(base) {
			if err := segment.CheckIndexFormat(fsys, path); err != nil {
				return err
			}
		}
		if name != manifestName && name != checkpointName && name != segment.HeaderName(base) {
			continue
		}
		data, _ := vfs.ReadFile(fsys, path, segment.MaxMetadataSize)
		if _, err := segment.Unwrap(segment.NewestFormat, data); errors.Is(err, segment.ErrNewerFormat) {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}
