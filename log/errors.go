package log

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Errors of a log. Test with errors.Is.
var (
	// ErrNotFound means that an entry is below the base or past the end. It is returned unwrapped.
	ErrNotFound = errors.New("log: no such entry")
	// ErrCommitted rejects a truncation that would remove an entry known to be committed.
	ErrCommitted = errors.New("log: refused to cut a committed entry")
	// ErrUnknownKind means that this version cannot apply an entry. The replica stops.
	ErrUnknownKind = errors.New("log: entry of a kind that this version does not apply")
	// ErrOffsetOutOfRange means that a read is below the log's start or past its end.
	ErrOffsetOutOfRange = errors.New("log: offset out of range")
	// ErrChanged means that entries were truncated while they were read. The caller retries.
	ErrChanged = errors.New("log: entries were cut during the read")
	// ErrMismatch means that an entry does not fit the end of the log: a divergent history, or a
	// bug. Nothing was stored.
	ErrMismatch = errors.New("log: entry does not fit the end of the log")
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("log: closed")
	// ErrNoSpace is vfs.ErrNoSpace: a commit did not happen because the disk is full. The log stays
	// usable.
	ErrNoSpace = vfs.ErrNoSpace
)

// FatalError reports a failed sync, or a write that failed for a reason other than a full disk. The
// state on disk is unknown from then on, and a retry would prove nothing, because the kernel may
// have dropped the pages and forgotten the error. The log accepts nothing more, and the process
// must exit.
type FatalError struct {
	// Dir is the replica's directory.
	Dir string
	// Op is the operation that failed.
	Op string
	// Err is the cause.
	Err error
}

// Error names directory, operation and cause.
func (e *FatalError) Error() string { return fmt.Sprintf("log %s: %s: %v", e.Dir, e.Op, e.Err) }

// Unwrap returns the cause.
func (e *FatalError) Unwrap() error { return e.Err }

// CorruptionError reports inconsistent data that is not the torn end of the last write. Nothing was
// truncated or removed because of it.
type CorruptionError struct {
	// Dir is the replica's directory.
	Dir string
	// File is the name of the file in it.
	File string
	// Position is the byte position in the file, or -1 for the file as a whole.
	Position int64
	// Class is always ClassCorrupt, because torn ends are truncated; see
	// docs/internals/crash-safety.md#recovery.
	Class segment.Class
	// Detail is a human-readable description.
	Detail string
}

// Error names file, position and what is wrong.
func (e *CorruptionError) Error() string {
	if e.Position < 0 {
		return fmt.Sprintf("log %s: %s is corrupt: %s", e.Dir, e.File, e.Detail)
	}
	return fmt.Sprintf("log %s: %s is corrupt at byte %d: %s", e.Dir, e.File, e.Position, e.Detail)
}
