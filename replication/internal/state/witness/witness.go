// Package witness keeps a rollback marker for a file. (It is unrelated to Raft's witness, a voter
// without data.) The marker reveals that the file has lost its last writes: it was replaced by an
// older copy or by another node's, or its end was truncated or zeroed. Such a file is valid by
// itself, and a node that trusted it could vote twice in a term.
//
// # Usage
//
// The caller must write the [Mark] after each sync of the file, before it acknowledges anything,
// and compare it when it opens the file:
//
//	err := witness.Write(fsys, path, witness.Mark{Owner: owner, Writes: writes})
//
//	seen, err := witness.Read(fsys, path)
//	rolledBack := seen.Owner == owner && seen.Writes > writes
//
// # Guarantees
//
// A witness is a few bytes next to the file, written in place and never synced. So it costs no
// time, and is never ahead of an intact file: a crash leaves it unchanged, stale or unreadable, and
// an unreadable or missing witness asserts nothing. It cannot detect what both files have lost: a
// rollback of the whole disk, which the start counter detects, or the last seconds before a power
// cut that also corrupted the file.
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

// Mark records how far a file was durably written. The zero value asserts nothing.
type Mark struct {
	// Owner distinguishes the file from those of other nodes.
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

// Read returns a witness's mark. If a process may be writing, read the witness before its file. The
// error is an I/O error or segment.ErrNewerFormat.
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

// Write records a mark that is already durable in its file. Only one goroutine at a time may write
// a given path. If space or descriptors run out, the witness stays stale, which is not an error.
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
