package replication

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

// isFull recognises a lack of space, also in the errors of libraries that know no vfs.
func isFull(err error) bool {
	return errors.Is(err, vfs.ErrNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// unwritten reports a write, and no sync, that had no space. A transaction of the metadata's
// store that ends so was rolled back before anything named its pages, and may be made again.
func unwritten(err error) bool {
	var call *fs.PathError
	return errors.As(err, &call) && call.Op == "write" && isFull(call)
}

// diskFailed reports whether among the causes of an error is a sync that failed, or a write that
// did for another reason than space. Who would try again after other errors ends the process.
func diskFailed(err error) bool {
	switch e := err.(type) {
	case *log.FatalError:
		return true
	case *fs.PathError:
		if errors.Is(e, fs.ErrNotExist) || errors.Is(e, fs.ErrClosed) {
			return false
		}
		return strings.Contains(e.Op, "sync") || !isFull(e) && slices.Contains(writingCalls, e.Op)
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), diskFailed)
	case interface{ Unwrap() error }:
		return diskFailed(e.Unwrap())
	}
	return errors.Is(err, segment.ErrSync) || errors.Is(err, votes.ErrFailed)
}

// writingCalls are as fs.PathError names them.
var writingCalls = []string{"write", "pwritev", "truncate", "fallocate", "preallocate"}
