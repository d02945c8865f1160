package metadb

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/replication/internal/state/witness"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Names of files.
const (
	// FileName is raft-boltdb's file in the directory.
	FileName = "raft.db"
	// WitnessName is the directory's rollback marker, which is stored next to it.
	WitnessName = "last-metadata"
)

// maxFileSize bounds a file in bytes: it is read as a whole.
const maxFileSize = 4 << 30

// DamageError reports a file that is missing, corrupt, or not the last one written.
type DamageError struct {
	// Path is the file.
	Path string
	// Err is what is wrong with it.
	Err error
}

// Error names the file and what is wrong.
func (e *DamageError) Error() string { return fmt.Sprintf("%s: %v", e.Path, e.Err) }

// Unwrap returns what is wrong.
func (e *DamageError) Unwrap() error { return e.Err }

// asDamage converts an error to a DamageError, unless the file may be intact.
func asDamage(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &DamageError{path, fs.ErrNotExist}
	case errors.As(err, new(*fs.PathError)):
		return err
	case errors.Is(err, segment.ErrNewerFormat):
		return fmt.Errorf("%s: %w", path, err)
	}
	return &DamageError{path, err}
}

// Read reads and verifies everything in a directory that a start needs. It changes nothing and
// takes no lock, and the returned DB is read-only. The error is a *DamageError,
// segment.ErrNewerFormat or an I/O error. While a broker is running, Read may report corruption
// that is gone at the next call.
func Read(fsys vfs.FS, dir string) (*DB, error) {
	db, path := &DB{fs: fsys, dir: dir}, filepath.Join(dir, FileName)
	seen, err := witness.Read(fsys, db.witnessPath())
	if err != nil {
		return nil, err
	}
	data, err := vfs.ReadFile(fsys, path, maxFileSize)
	if err == nil {
		err = db.decode(data)
	}
	if err != nil {
		return nil, asDamage(path, err)
	}
	if seen.Owner != db.owner() { // from a quarantined directory; or the identity check will tell
		seen = witness.Mark{}
	}
	if db.mark.Writes < seen.Writes {
		return nil, &DamageError{path, fmt.Errorf("it is an older copy: it has had %d writes, and %s knows of %d", db.mark.Writes, WitnessName, seen.Writes)}
	}
	if db.mark.Snapshot, err = (snapshots{db}).newest(seen.Snapshot); err != nil {
		return nil, err
	}
	at, _ := db.find(db.mark.Snapshot + 1)
	for n, entry := range db.entries[at:] {
		if want := db.mark.Snapshot + 1 + uint64(n); entry.Index != want {
			return nil, &DamageError{path, fmt.Errorf("entry %d is neither in it nor in a snapshot", want)}
		}
	}
	return db, nil
}

// decode takes the content of raft.db.
func (db *DB) decode(data []byte) error {
	buckets, transaction, err := readBuckets(data)
	if err != nil {
		return err
	}
	db.mark.Writes = transaction
	if db.values, db.summed, err = decodeValues(buckets["conf"]); err != nil {
		return err
	}
	if names := slices.Sorted(maps.Keys(buckets)); !slices.Equal(names, []string{"conf", "logs"}) {
		return fmt.Errorf("it has the buckets %.20q", names)
	}
	db.entries, err = decodeEntries(buckets["logs"], db.summed)
	return err
}

// Audit is like Read, but also checks the snapshots that a start does not need, and returns
// problems as findings. The DB is nil if a start would reject the directory.
func Audit(fsys vfs.FS, dir string) (*DB, segment.Audit) {
	found := segment.Audit{Files: 1}
	db, err := Read(fsys, dir)
	damage := &DamageError{filepath.Join(dir, FileName), err}
	if err != nil {
		errors.As(err, &damage)
		found.Failed(damage.Path, damage.Err)
		return nil, found
	}
	ids, _ := snapshots{db}.ids() // Read has listed them
	for _, id := range ids {
		found.Files += 2
		// A crash may leave half of one that was being removed.
		if _, _, err := (snapshots{db}).Open(id); errors.As(err, &damage) && !errors.Is(err, fs.ErrNotExist) {
			found.Failed(damage.Path, fmt.Errorf("%w; there is a later snapshot, so the folder of this one can be removed", damage.Err))
		}
	}
	return db, found
}
