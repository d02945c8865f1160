package log

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Adopt transfers the log in a directory to another replica. The log belongs to o.Identity before
// the call, and afterward to the same identity with the given incarnation. Its content does not
// change. The replica's Log must have been closed without an error.
//
// Both the manifest and the checkpoint name the replica, and one rename must change both. So Adopt
// runs as a switch to a seed without segments of its own (see Staging.Switch): a crash leaves
// either a log with the old identity, or one that Open finishes when it is called with the new
// identity. ErrNoSpace also leaves one of these two states, and Adopt may be called again unless
// ReadIdentity shows that it is done. After a *FatalError the process must exit.
func Adopt(o Options, incarnation uint64) error {
	m, err := readManifest(o.FS, o.Dir)
	if err != nil {
		return fmt.Errorf("adopt log: %w", err)
	}
	if err := matches(o.Identity, m.identity); err != nil {
		return fmt.Errorf("adopt log: %s: %w", o.Dir, err)
	}
	if m.switching {
		return fmt.Errorf("adopt log: %s: %w", o.Dir, errSwitching)
	}
	c, err := readCheckpoint(o.FS, o.Dir, m.identity.Incarnation)
	if err != nil {
		return fmt.Errorf("adopt log: %w", err)
	}
	c.incarnation, m.identity.Incarnation, m.switching = incarnation, incarnation, true
	err = stageCheckpoint(o, c)
	if err == nil {
		err = finishSwitch(o.FS, o.Dir, m)
	}
	if err == nil || errors.Is(err, ErrNoSpace) && !errors.Is(err, segment.ErrSync) {
		return err
	}
	return &FatalError{Dir: o.Dir, Op: "adopt log", Err: hideNoSpace(err)}
}

// stageCheckpoint durably creates a staging directory that holds only a checkpoint.
func stageCheckpoint(o Options, c *checkpoint) error {
	folder := filepath.Join(o.Dir, stagingName)
	if err := o.FS.RemoveAll(folder); err != nil { // left by a seed that is no longer needed
		return err
	}
	if err := o.FS.MkdirAll(folder); err != nil {
		return err
	}
	if err := vfs.WriteFile(o.FS, filepath.Join(folder, checkpointName), c.encode()); err != nil {
		return err
	}
	return hideNoSpace(o.FS.SyncDir(o.Dir))
}
