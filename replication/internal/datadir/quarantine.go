package datadir

import (
	"path/filepath"

	"github.com/millrace/millrace/segment/vfs"
)

// Quarantine moves something into the quarantine, which it makes. That folder's own name is durable
// first: a crash that kept the move and lost the folder would lose what was to be kept.
func Quarantine(fsys vfs.FS, from, to string) error {
	quarantine := filepath.Dir(to)
	if err := fsys.MkdirAll(quarantine); err != nil {
		return err
	}
	if err := fsys.SyncDir(filepath.Dir(quarantine)); err != nil {
		return err
	}
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	if err := fsys.SyncDir(quarantine); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(from))
}
