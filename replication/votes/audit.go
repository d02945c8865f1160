package votes

import (
	"cmp"
	"errors"
	"io/fs"

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Audit reads a file of votes and judges it as Open would, and changes nothing. A process may
// write to it meanwhile: a round that is met half written is whole at the next look. registered are
// the incarnations of the replicas that may vote; nil if it is missing or damaged.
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
