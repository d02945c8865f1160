package votes

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// maxLooks bounds how often a file is read that keeps changing.
const maxLooks = 5

// Audit reads a file of votes and judges it as Open would, and changes nothing. A process may
// write to it meanwhile: a round that is met half written is whole at the next look.
func Audit(fsys vfs.FS, path string) (found segment.Audit) {
	for range maxLooks {
		before := found
		if found = auditOnce(fsys, path); len(found.Findings) == 0 || slices.Equal(found.Findings, before.Findings) {
			break
		}
	}
	return found
}

// auditOnce reads the file once.
func auditOnce(fsys vfs.FS, path string) segment.Audit {
	found := segment.Audit{Files: 1}
	data, err := vfs.ReadFile(fsys, path, maxFileSize)
	var read content
	if err == nil {
		read, err = scan(data)
	}
	var corrupt *CorruptionError
	switch {
	case errors.As(err, &corrupt):
		found.Note(path, corrupt.Position, segment.FindingCorrupt, corrupt.Err.Error())
	case err != nil:
		found.Failed(path, err)
	case read.tail == endsTorn:
		found.Note(path, read.end, segment.FindingUnfinished, "the last write was not finished, and so its votes were never given")
	case read.tail == endsUncertain:
		found.Note(path, read.end, segment.FindingUncertain, "the last write is bad, and its votes may have been given")
	}
	return found
}

// Registered are the incarnations of the replicas in a file of votes, to which a process may write
// meanwhile; nil if it is missing or damaged.
func Registered(fsys vfs.FS, path string) map[transport.GroupID]uint64 {
	for range maxLooks {
		data, err := vfs.ReadFile(fsys, path, maxFileSize)
		if err != nil {
			continue
		}
		if read, err := scan(data); err == nil && read.tail != endsUncertain {
			replicas := map[transport.GroupID]uint64{}
			for group, state := range read.groups {
				replicas[group] = state.incarnation
			}
			return replicas
		}
	}
	return nil
}
