package datadir

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// bootIDFile has a random id that Linux draws at each boot.
const bootIDFile = "/proc/sys/kernel/random/boot_id"

// bootID names the page cache that holds a data folder's unsynced writes: the present boot of
// the machine, and the present mount of each volume with a part of the folder. A volume that is
// detached loses those writes as it would in a power cut. The id is empty if any of this
// cannot be known, which counts as another boot. So does the bare boot id that version 0.1.0
// records, and so does this id to that version.
//
// A file system that is not the machine's own (one that can crash, in tests) may name its
// boots itself.
func bootID(fsys vfs.FS, dir string) string {
	if own, ok := fsys.(interface{ BootID() string }); ok {
		return own.BootID()
	}
	if fsys != vfs.OS() {
		return ""
	}
	boot, err := os.ReadFile(bootIDFile) // absent on other systems than Linux
	if err != nil {
		return ""
	}
	return joinBootID(strings.TrimSpace(string(boot)), mountIDs(storageDirs(fsys, dir)))
}

// joinBootID makes one id of a boot's and those of mounts; empty if one of them is unknown.
func joinBootID(boot string, mounts []string) string {
	sum := sha256.Sum256([]byte(strings.Join(mounts, "\n")))
	id := fmt.Sprintf("%s/%x", boot, sum[:16])
	if boot == "" || len(mounts) == 0 || len(id) > maxBootID {
		return ""
	}
	return id
}

// storageDirs are a data folder and those of its replicas, each of which may be a link or a
// mount point. A data folder that does not exist yet will be on the volume of its parent.
func storageDirs(fsys vfs.FS, dir string) []string {
	folders := ReplicaDirs(fsys, dir, &segment.Audit{}) // whoever opens a folder reports its errors
	for dir = filepath.Clean(dir); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := fsys.Stat(dir); err == nil {
			break
		}
	}
	folders = append(folders, dir)
	if _, err := fsys.Stat(filepath.Join(dir, "topics")); err == nil {
		folders = append(folders, filepath.Join(dir, "topics"))
	}
	return folders
}
