package datadir

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment/vfs"
)

func TestPageCacheSurvivesOnlyTheSameBootAndMounts(t *testing.T) {
	const boot = "0a1b2c3d-0000-4000-8000-000000000000"
	id := func(boot string, mounts ...string) string { return joinBootID(boot, mounts) }
	for _, row := range []struct {
		name, before, now string
		same              bool
	}{
		{"a restart of the process", id(boot, "ext4 7"), id(boot, "ext4 7"), true},
		{"another boot", id("other", "ext4 7"), id(boot, "ext4 7"), false},
		{"mounted anew", id(boot, "ext4 7"), id(boot, "ext4 9"), false},
		{"one of two mounted anew", id(boot, "ext4 7", "xfs 8"), id(boot, "ext4 7", "xfs 9"), false},
		{"an unknown mount", id(boot), id(boot), false},
		{"an unknown boot", id("", "ext4 7"), id("", "ext4 7"), false},
		{"a folder of version 0.1.0", boot, id(boot, "ext4 7"), false},
	} {
		disk := crashfs.New(1)
		n, err := OpenInBoot(disk, "/data", 1, row.before)
		testutil.Must(t, err)
		testutil.Must(t, n.RecordBoot(), n.Close())
		n, err = OpenInBoot(disk, "/data", 1, row.now)
		testutil.Must(t, err)
		if n.SameBoot() != row.same {
			t.Errorf("%s: SameBoot is %v", row.name, n.SameBoot())
		}
		testutil.Must(t, n.Close())
	}
}

// TestStorageDirs checks that every directory that may be on its own volume is listed.
func TestStorageDirs(t *testing.T) {
	root := t.TempDir()
	data := filepath.Join(root, "a", "data")
	if got := storageDirs(vfs.OS(), data); !slices.Equal(got, []string{root}) {
		t.Errorf("before the first start: %v", got)
	}
	replica := filepath.Join(data, "topics", "orders", "0")
	testutil.Must(t, os.MkdirAll(replica, 0o755))
	if got := storageDirs(vfs.OS(), data); !slices.Equal(got, []string{replica, data, filepath.Join(data, "topics")}) {
		t.Errorf("with a replica: %v", got)
	}
}
