package log

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Repair is what can be done for a damaged replica without its peers, while nobody has it open.
// Its files say much twice, so any one of manifest, checkpoint, headers and indexes can be derived
// from the others (repairplan.go). Frames cannot: they can only be given up (segment.LossyRepair).
type Repair struct {
	// Files are the names of those that are written anew, ascending; none if nothing is wrong.
	Files []string
	// Lost are the frames that are given up, ascending. It is no longer a copy of any other
	// replica's log then, and must never speak to one.
	Lost []Loss
	// Unsure says that the end or the start of the log was taken from the files that happen to be
	// there: the manifest is new, or the last header.
	Unsure bool

	options    Options
	manifest   *manifest
	checkpoint *checkpoint
	segments   []*repairedSegment
}

// Loss is a run of frames that is given up.
type Loss struct {
	// First is the offset of its first record, and Next that behind its last: First if it had none,
	// -1 if it is the end of the log, and nobody knows.
	First, Next segment.Offset
}

// repairedSegment is a segment as it will be.
type repairedSegment struct {
	segmentRef
	header  *segment.FileHeader  // nil until it is derived
	partial bool                 // the header lacks the state from before the segment
	lossy   *segment.LossyRepair // nil if frames and index stay, or are left to the next start
}

func (r *Repair) renews(name string) bool { return slices.Contains(r.Files, name) }

// Do repairs the folder, durably; the package comment has the order. keep must make a durable copy
// of a file, named from the folder, if it is there. After an error a new plan goes on.
func (r *Repair) Do(keep func(name string) error) error {
	o, kept := r.options, slices.Clone(r.Files)
	if r.renews(manifestName) { // it may have been that of a switch
		staged, _ := o.FS.List(filepath.Join(o.Dir, stagingName))
		for _, name := range staged {
			kept = append(kept, filepath.Join(stagingName, name))
		}
	}
	for _, name := range kept {
		if err := keep(name); err != nil {
			return fmt.Errorf("keep %s: %w", name, err)
		}
	}
	if r.Unsure {
		if err := newLog(o, r.manifest).LoseEnd(); err != nil {
			return err
		}
	}
	if err := stageCheckpoint(o, r.checkpoint); err != nil {
		return err
	}
	for _, s := range r.segments {
		if err := r.stage(s); err != nil {
			return err
		}
	}
	r.manifest.switching = true
	return finishSwitch(o.FS, o.Dir, r.manifest)
}

// stage writes the new files of a segment into the staging folder.
func (r *Repair) stage(s *repairedSegment) error {
	write := func(frames io.Reader, index []byte) error {
		contents := []io.Reader{frames, bytes.NewReader(index), bytes.NewReader(s.header.Encode())}
		for i, name := range segment.FileNames(s.base) {
			if !r.renews(name) {
				continue
			}
			if err := vfs.CopyFile(r.options.FS, filepath.Join(r.options.Dir, stagingName, name), contents[i]); err != nil {
				return err
			}
		}
		return nil
	}
	if s.lossy == nil { // the next start makes an empty index anew
		return write(nil, nil)
	}
	return s.lossy.Frames(func(frames io.Reader) error { return write(frames, s.lossy.Index()) })
}
