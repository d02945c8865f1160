package vfs

import "errors"

// Errors of the file system. Test with errors.Is.
var (
	// ErrNoSpace means that a write, create or preallocation failed for lack of space or quota
	// (ENOSPC, EDQUOT). Stored data is not affected.
	ErrNoSpace = errors.New("no space left on the device")
	// ErrLocked means that another process, or another user of the FS, holds the lock.
	ErrLocked = errors.New("locked by another process")
	// ErrUnopened means that Sync could not reopen a file that was closed while idle, for example
	// for lack of descriptors. No sync has failed, and no data is in doubt.
	ErrUnopened = errors.New("file could not be opened again")
	// ErrTooLarge means that a file exceeds the limit of ReadFile.
	ErrTooLarge = errors.New("file too large")
)
