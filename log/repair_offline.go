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

// Repair is a plan to repair a corrupt replica offline, without its peers and while no process has
// it open. A log's files are redundant, so any one of the manifest, the checkpoint, the headers and
// the indexes can be derived from the others. Frames cannot be derived, only given up (see
// segment.LossyRepair).
type Repair struct {
	// Files names the files to be rewritten, sorted. It is empty if nothing is wrong.
	Files []string
	// Lost lists the frames to be given up, in order. The log then differs from every other
	// replica's, and must never replicate with one.
	Lost []Loss
	// Unsure is set if the log's start or end was inferred from the files that happen to exist,
	// because the manifest or the last header is rebuilt.
	Unsure bool
	// Transactions lists, by first offset, the transactions that were open where frames are given
	// up or a header's producers are lost.
	Transactions []AffectedTransaction

	options    Options
	manifest   *manifest
	checkpoint *checkpoint
	segments   []*repairedSegment
}

// Loss is a run of frames that is given up.
type Loss struct {
	// First and Next bound the lost records as [First, Next). They are equal if the frames had no
	// records. Next is -1 if the loss is at the end of the log and its extent is unknown.
	First, Next segment.Offset
}

// repairedSegment is a segment as it will be after the repair.
type repairedSegment struct {
	segmentRef
	header  *segment.FileHeader // nil until it is derived
	partial bool                // the header lacks the state from before the segment
	// hadHeader and hadSeal say what was read from the header file, and not derived.
	hadHeader, hadSeal bool
	aborted            []segment.AbortedTransaction // those that end in it
	lossy              *segment.LossyRepair         // nil if frames and index stay, or are left to the next start
}

func (r *Repair) renews(name string) bool { return slices.Contains(r.Files, name) }

// Do durably repairs the directory, in the order that the package comment gives. keep must make a
// durable copy of a file, if it exists; the name is relative to the directory. After an error, make
// a new plan to continue.
func (r *Repair) Do(keep func(name string) error) error {
	o, kept := r.options, slices.Clone(r.Files)
	if r.renews(manifestName) { // the lost manifest may have marked a switch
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

// stage writes the new files of a segment into the staging directory.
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
	if s.lossy == nil { // the next start rebuilds an empty index
		return write(nil, nil)
	}
	return s.lossy.Frames(func(frames io.Reader) error { return write(frames, s.lossy.Index()) })
}
