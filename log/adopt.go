package log

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Adopt makes the log in a folder that of another replica: it belongs to o.Identity, and
// from then on to the same with another incarnation. What it holds stays as it is. The
// replica's Log must be closed, without an error.
//
// Manifest and checkpoint both name the replica, and one rename must change both. So it
// is done as a switch to a seed that has no segments of its own, see Staging.Switch: a
// crash leaves a log of the old name, or one that Open, called for the new name,
// finishes. After ErrNoSpace it is one of these too, and Adopt may be called again,
// unless ReadIdentity says that it is done; after any other error the process must end
// where it is a *FatalError.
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

// stageCheckpoint makes a staging folder that holds a checkpoint alone, durably.
func stageCheckpoint(o Options, c *checkpoint) error {
	folder := filepath.Join(o.Dir, stagingName)
	if err := o.FS.RemoveAll(folder); err != nil { // of a seed that is not needed any more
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
