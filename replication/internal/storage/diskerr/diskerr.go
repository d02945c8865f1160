// Package diskerr classifies storage errors by what a node must do about them:
//
//	switch {
//	case diskerr.Fatal(err): // the disk is untrustworthy: acknowledge nothing more, and stop
//	case diskerr.Transient(err): // retry later
//	case diskerr.Blocked(err): // change nothing, name the obstacle, and retry later
//	case diskerr.Corruption(err) != nil: // have the replica repaired
//	}
//
// Check Fatal first. A sync that failed for lack of space is both NoSpace and Fatal.
package diskerr

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules/fileerr"
	"github.com/millrace/millrace/internal/rules/oserr"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// NoSpace reports whether err is a lack of space, also from libraries that do not use vfs.
func NoSpace(err error) bool {
	return errors.Is(err, vfs.ErrNoSpace) || oserr.Is(err, syscall.ENOSPC, syscall.EDQUOT)
}

// Unwritten reports whether err is a write, not a sync, that failed for lack of space. A
// transaction of the metadata store that fails this way was rolled back before anything referred to
// its pages, and may be retried.
func Unwritten(err error) bool {
	var call *fs.PathError
	return errors.As(err, &call) && call.Op == "write" && NoSpace(call)
}

// Fatal reports whether any cause of err is a failed sync, a write that failed for a reason other
// than space, or a data directory that has become another. A caller that retries other errors must
// end the process after these.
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
	return errors.Is(err, segment.ErrSync) || errors.Is(err, votes.ErrFailed) || errors.Is(err, datadir.ErrChanged)
}

// writingCalls are the values of fs.PathError.Op for calls that write.
var writingCalls = []string{"write", "pwritev", "truncate", "fallocate", "preallocate"}

// Transient reports whether err says nothing about the replica and may be gone on the next attempt:
// the disk is full, or the process or machine is out of file descriptors. Such an error does not
// take a replica out of its group.
func Transient(err error) bool {
	return errors.Is(err, log.ErrNoSpace) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// Blocked reports whether a call was refused for a reason that says nothing about the file, such as
// a permission (see package fileerr), and no write is in doubt.
func Blocked(err error) bool { return fileerr.Blocked(err) && !Fatal(err) }

// Inconclusive reports whether a file that could not be used because of err may well be intact.
// Nothing may be replaced, set aside or given up because of such an error.
func Inconclusive(err error) bool { return Transient(err) || Blocked(err) }

// Unblock returns the remedy for an error in dataDir for which Blocked is true.
func Unblock(err error, dataDir string) tags.Remedy {
	if absolute, err := filepath.Abs(dataDir); err == nil {
		dataDir = absolute
	}

	obstacle := fileerr.ObstacleOf(err)
	remedy := tags.Fix(causes[obstacle], obstacle.Advice(dataDir))
	remedy.Path = dataDir
	return remedy
}

// causes has the name of each obstacle in a remedy.
var causes = map[fileerr.Obstacle]tags.Cause{
	fileerr.Permission:  tags.CausePermission,
	fileerr.ReadOnly:    tags.CauseVolume,
	fileerr.Descriptors: tags.CauseFileLimit,
	fileerr.Memory:      tags.CauseOverload,
	fileerr.InUse:       tags.CausePermission,
	fileerr.Unknown:     tags.CauseFailingDisk,
}

// Corruption returns the corruption that caused err, or nil.
func Corruption(err error) *log.CorruptionError {
	cause, _ := errors.AsType[*log.CorruptionError](err)
	return cause
}
