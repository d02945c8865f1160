//go:build unix

// On Windows the file that raft has left open cannot be removed.

package metadb

import (
	"errors"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// fullSink ends as raft's does on a full volume: before it has removed anything.
type fullSink struct{ raft.SnapshotSink }

func (fullSink) Cancel() error { return syscall.ENOSPC }
func (fullSink) Close() error  { return syscall.ENOSPC }

func TestFailedSnapshotGivesItsSpaceBack(t *testing.T) {
	db := filled(t, "a")
	for _, end := range []func(raft.SnapshotSink) error{raft.SnapshotSink.Cancel, raft.SnapshotSink.Close} {
		begun, err := db.Snapshots().Create(1, 20, 3, raft.Configuration{}, 1, nil)
		must(t, err)
		file := begun.(*sink).SnapshotSink
		err = end(&sink{SnapshotSink: fullSink{file}, db: db})
		if names, _ := db.fs.List(snapshots{db}.dir()); !errors.Is(err, syscall.ENOSPC) || len(names) != retainSnapshots {
			t.Errorf("%v, and there are %v", err, names)
		}
		must(t, file.Cancel())
	}
}
