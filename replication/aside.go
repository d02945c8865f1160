package replication

import (
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/segment/vfs"
)

// reportAside says what was set aside, in one line for each reason: a broker that comes back
// with another disk has thousands of folders.
func (h *Host) reportAside() {
	h.mu.Lock()
	aside := h.aside
	h.aside = map[string][]string{}
	h.mu.Unlock()
	for why, folders := range aside {
		slices.Sort(folders)
		h.logger.Warn("set aside folders of replicas; they are kept", "folders", len(folders), "first", folders[:min(len(folders), maxTold)],
			"in", filepath.Join(h.config.DataDir, "quarantine"), "reason", why)
	}
}

// moveAside moves something into the quarantine, which it makes. That folder's own name is durable
// first: a crash that kept the move and lost the folder would lose what was to be kept.
func moveAside(fsys vfs.FS, from, to string) error {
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
