package host

import (
	"path/filepath"
	"slices"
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
