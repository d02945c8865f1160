package votes

import (
	"cmp"
	"errors"
	"io/fs"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Audit reads a votes file and checks it as Open would, without changing anything. A process may
// write to it meanwhile: a half-written round is complete at the next pass. registered holds the
// incarnations of the replicas that may vote, and is nil if the file is missing or corrupt.
func Audit(fsys vfs.FS, path string) (found segment.Audit, registered map[transport.GroupID]uint64) {
	found = segment.Confirm(func() (once segment.Audit) {
		once, registered = auditOnce(fsys, path)
		return once
	})
	return found, registered
}

// auditOnce reads the file once.
func auditOnce(fsys vfs.FS, path string) (found segment.Audit, registered map[transport.GroupID]uint64) {
	found.Files = 1
	data, c, err := read(fsys, path)
	var corrupt *CorruptionError
	switch {
	case errors.As(err, &corrupt):
		found.Note(path, corrupt.Position, segment.FindingCorrupt, corrupt.Err.Error())
	case err != nil || data == nil:
		found.Failed(path, cmp.Or(err, fs.ErrNotExist))
	case c.tail == endsUncertain:
		found.Note(path, c.end, segment.FindingUncertain, "the last write is bad, and its votes may have been given")
	default:
		if c.tail == endsTorn {
			found.Note(path, c.end, segment.FindingUnfinished, "the last write was not finished, and so its votes were never given")
		}
		registered = map[transport.GroupID]uint64{}
		for group, state := range c.groups {
			if !state.doubt {
				registered[group] = state.incarnation
			}
		}
	}
	return found, registered
}
