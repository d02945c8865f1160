package diskerr

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// NoSpace recognises a lack of space, also in the errors of libraries that know no vfs.
func NoSpace(err error) bool {
	return errors.Is(err, vfs.ErrNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// Unwritten reports a write, and no sync, that had no space. A transaction of the metadata's
// store that ends so was rolled back before anything named its pages, and may be made again.
func Unwritten(err error) bool {
	var call *fs.PathError
	return errors.As(err, &call) && call.Op == "write" && NoSpace(call)
}

// Fatal reports whether among the causes of an error is a sync that failed, or a write that
// did for another reason than space. Who would try again after other errors ends the process.
func Fatal(err error) bool {
	switch e := err.(type) {
	case *log.FatalError:
		return true
	case *fs.PathError:
		if errors.Is(e, fs.ErrNotExist) || errors.Is(e, fs.ErrClosed) {
			return false
		}
		return strings.Contains(e.Op, "sync") || !NoSpace(e) && slices.Contains(writingCalls, e.Op)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), Fatal)
	case interface{ Unwrap() error }:
		return Fatal(e.Unwrap())
	}
	return errors.Is(err, segment.ErrSync) || errors.Is(err, votes.ErrFailed)
}

// writingCalls are as fs.PathError names them.
var writingCalls = []string{"write", "pwritev", "truncate", "fallocate", "preallocate"}

// Transient reports a failure that says nothing about the replica and may be over by
// the next try: the disk is full, or the process or the machine has as many files
// open as it may. A replica is not out of its group for it.
func Transient(err error) bool {
	return errors.Is(err, log.ErrNoSpace) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// Corruption is the damage that an error is about, or nil.
func Corruption(err error) *log.CorruptionError {
	cause, _ := errors.AsType[*log.CorruptionError](err)
	return cause
}
