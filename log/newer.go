package log

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// CheckFormats is segment.ErrNewerFormat if a later version wrote the manifest, the checkpoint or
// a header in a replica's folder, and else nil: what is damaged or cannot be read is left to Open.
// An index holds nothing of its own, and one of an unknown format is made anew.
func CheckFormats(fsys vfs.FS, dir string) error {
	names, _ := fsys.List(dir)
	for _, name := range names {
		base, _ := segment.ParseName(name)
		if name != manifestName && name != checkpointName && name != segment.HeaderName(base) {
			continue
		}
		path := filepath.Join(dir, name)
		data, _ := vfs.ReadFile(fsys, path, segment.MaxMetadataSize)
		if _, err := segment.Unwrap(segment.NewestFormat, data); errors.Is(err, segment.ErrNewerFormat) {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}
