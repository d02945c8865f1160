// Package witness notices that a file has forgotten its last writes: it was replaced by an older
// copy or by that of another node, or its end was cut off or zeroed. Such a file is sound by
// itself, and a node that believed it could vote twice in a term.
//
// A witness is a few bytes beside the file. They are written in place after each sync of that
// file, before anything is promised, and never synced. So a witness costs no time, and is never
// ahead of an honest file: a crash leaves it as it was, behind, or unreadable, and one that is
// unreadable or missing says nothing. It misses what is lost in both files: a whole disk that was
// rolled back, which the start counter tells, and the last seconds before a power cut in which
// the file was damaged as well.
//
// Body of format segment.FormatWitness1:
//
//	owner     8
//	writes    8
//	snapshot  8
package witness

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Mark is how far a file was written, durably. The zero value says nothing.
type Mark struct {
	// Owner tells the file from those of other nodes.
	Owner uint64
	// Writes counts the writes to it.
	Writes uint64
	// Snapshot is the index of the newest snapshot that goes with it, 0 for none.
	Snapshot uint64
}

// maxSize bounds what is read, in bytes.
const maxSize = 512

func (m Mark) encode() []byte {
	var e segment.Encoder
	e.Uint64(m.Owner)
	e.Uint64(m.Writes)
	e.Uint64(m.Snapshot)
	return segment.Wrap(segment.FormatWitness1, e.Body())
}

func decode(data []byte) (Mark, error) {
	body, err := segment.Unwrap(segment.FormatWitness1, data)
	if err != nil {
		return Mark{}, err
	}
	d := segment.NewDecoder(body)
	m := Mark{Owner: d.Uint64(), Writes: d.Uint64(), Snapshot: d.Uint64()}
	return m, d.Finish()
}

// Read is what a witness says. Beside a running process it must be read before its file. The
// error is one of the file system, or segment.ErrNewerFormat.
func Read(fsys vfs.FS, path string) (m Mark, err error) {
	data, err := vfs.ReadFile(fsys, path, maxSize)
	if err == nil {
		m, err = decode(data)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, vfs.ErrTooLarge), errors.Is(err, segment.ErrFormat):
		return Mark{}, nil
	case err != nil:
		return Mark{}, fmt.Errorf("read %s: %w", path, err)
	}
	return m, nil
}

// Write notes a mark that is durable in its file. One goroutine at a time a path. For lack of
// space or descriptors the witness stays behind, which is no error.
func Write(fsys vfs.FS, path string, m Mark) error {
	file, err := fsys.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = fsys.Create(path)
	}
	if err != nil {
		return nil // nothing was written, so nothing is in doubt
	}
	data := m.encode()
	size, err := file.Size()
	if err == nil && size > int64(len(data)) {
		err = file.Truncate(0)
	}
	if err == nil {
		_, err = file.WriteAt(data, 0)
	}
	if err = errors.Join(err, file.Close()); err != nil && !errors.Is(err, vfs.ErrNoSpace) {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
