package votes

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/witness"
	"github.com/millrace/millrace/segment/vfs"
)

// WitnessName is the witness of a file of votes, in the same folder (package witness).
const WitnessName = "last-vote"

func witnessOf(path string) string { return filepath.Join(filepath.Dir(path), WitnessName) }

// Check is the error with which Open would refuse a file. It changes nothing.
func Check(fsys vfs.FS, path string) error {
	_, _, err := read(fsys, path)
	return err
}

// read reads a file of votes and holds it against its witness. Of a missing one data is nil: it
// knows no replica, so that none can speak, and goes on counting where the lost one was.
func read(fsys vfs.FS, path string) (data []byte, c content, err error) {
	seen, err := witness.Read(fsys, witnessOf(path))
	if err != nil {
		return nil, c, err
	}
	data, err = vfs.ReadFile(fsys, path, maxFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, content{groups: map[transport.GroupID]groupState{}, mark: seen}, nil
	}
	if err != nil {
		return nil, c, fmt.Errorf("open the file of votes: %w", err)
	}
	switch c, err = scan(data); {
	case err != nil, seen.Owner == 0:
	case c.mark.Owner != seen.Owner:
		err = corruption(0, "it is not the one that this node wrote last, says "+WitnessName)
	case c.tail == endsUncertain: // no replica of it will speak
		c.mark.Writes = max(c.mark.Writes, seen.Writes)
	case c.mark.Writes < seen.Writes:
		err = corruption(c.end, fmt.Sprintf("it is an older copy, or has lost its end: it has had %d writes, and %s knows of %d", c.mark.Writes, WitnessName, seen.Writes))
	}
	if corrupt := new(CorruptionError); errors.As(err, &corrupt) {
		corrupt.Path = path
	} else if err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return data, c, err
}
