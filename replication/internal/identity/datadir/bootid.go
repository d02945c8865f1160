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

// bootIDFile holds a random id that Linux draws at each boot.
const bootIDFile = "/proc/sys/kernel/random/boot_id"

// bootID identifies the page cache that holds a data directory's unsynced writes: the current boot
// of the machine, and the current mount of each volume that holds a part of the directory. A
// detached volume loses those writes as it would in a power cut. The id is empty if any of this is
// unknown, which counts as a different boot. So does a stored id that is the bare boot id.
//
// A file system other than the machine's own, such as the crashing one of tests, may supply its own
// id.
func bootID(fsys vfs.FS, dir string) string {
	if layer, ok := fsys.(interface{ Unwrap() vfs.FS }); ok {
		fsys = layer.Unwrap()
	}
	if own, ok := fsys.(interface{ BootID() string }); ok {
		return own.BootID()
	}
	if fsys != vfs.OS() {
		return ""
	}
	boot, err := os.ReadFile(bootIDFile) // exists only on Linux
	if err != nil {
		return ""
	}
	return joinBootID(strings.TrimSpace(string(boot)), mountIDs(storageDirs(fsys, dir)))
}

// joinBootID combines a boot id and mount ids. It returns "" if either is unknown.
func joinBootID(boot string, mounts []string) string {
	sum := sha256.Sum256([]byte(strings.Join(mounts, "\n")))
	id := fmt.Sprintf("%s/%x", boot, sum[:16])
	if boot == "" || len(mounts) == 0 || len(id) > maxBootID {
		return ""
	}
	return id
}

// storageDirs returns a data directory and those of its replicas, each of which may be a link or a
// mount point. A data directory that does not exist yet will be on the volume of its parent.
func storageDirs(fsys vfs.FS, dir string) []string {
	dirs := ReplicaDirs(fsys, dir, &segment.Audit{}) // opening a replica reports its errors
	for dir = filepath.Clean(dir); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := fsys.Stat(dir); err == nil {
			break
		}
	}
	dirs = append(dirs, dir)
	if _, err := fsys.Stat(filepath.Join(dir, "topics")); err == nil {
		dirs = append(dirs, filepath.Join(dir, "topics"))
	}
	return dirs
}
