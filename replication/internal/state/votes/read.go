package votes

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/state/witness"
	"github.com/millrace/millrace/segment/vfs"
)

// WitnessName is the name of the votes file's rollback marker (package witness), in the same
// directory.
const WitnessName = "last-vote"

func witnessOf(path string) string { return filepath.Join(filepath.Dir(path), WitnessName) }

// Check returns the error with which Open would reject a file. It changes nothing.
func Check(fsys vfs.FS, path string) error {
	_, _, err := read(fsys, path)
	return err
}

// read reads a votes file and checks it against its witness. For a missing file, data is nil and
// the content has no replicas, so that none can vote; the write count continues from the witness.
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
	case c.tail == endsUncertain: // none of its replicas will vote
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
