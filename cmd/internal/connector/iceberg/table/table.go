// Package table writes an Iceberg table of format version 2 into a store, without a catalog.
//
// A commit creates the next version file, which only one writer can (commit.go). Each version has the
// offsets up to which it holds the topic (position.go). Upkeep merges small files (compact.go) and deletes
// what no snapshot uses (expire.go, sweep.go). Only an erasure removes rows (erase.go, erased.go).
// docs/internals/tables.md has the rules.
package table

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/rules/ospath"
)

var (
	// ErrNoTable means that the location is empty.
	ErrNoTable = errors.New("the location has no table")
	// ErrSuperseded means that the newest version is not the one that the Table knows. The caller drops all
	// rows that it has read, and opens the table again.
	ErrSuperseded = errors.New("another writer has changed the table, so this instance reads it again; " +
		"if that repeats, look for a second connector with this location")

	errForeignData = errors.New("the location holds data that this connector did not write")
	errNoVersions  = fmt.Errorf("%w, or a table that has lost its metadata/v*.metadata.json; choose an empty one, or put those back", errForeignData)
)

// Options say where a table is, and how it is kept.
type Options struct {
	Store store.Store
	// Retention is how long a snapshot stays after it was replaced.
	Retention time.Duration
	Now       func() time.Time
}

// Table is one writer's view of a table. It is not safe for concurrent use.
type Table struct {
	Options

	version  int64
	metadata *metadata
	position Position
	// manifests are those of the current snapshot.
	manifests []manifestFile
	// versionsAtOpen are those whose files the store had when the table was opened, oldest first.
	versionsAtOpen []int64

	// expired has what commits have dropped since the last call of DeleteExpired.
	expired []expiry

	// smallFiles has the files that can be merged, by the path of their manifest, which never changes.
	smallFiles map[string][]smallFile
	// unreadable has the data files that merges leave out, with the reason.
	unreadable map[string]error

	// erasure is nil unless one has begun and not ended.
	erasure *erasure
	// sweptMark names the last order of which this writer knows that no file has a row.
	sweptMark string
}

// Exists reports whether a location has a version file. It reads no file.
func Exists(ctx context.Context, s store.Store) (bool, error) {
	t := &Table{Options: Options{Store: s}}
	listed, err := t.listMetadata(ctx)
	return listed.newest > 0, err
}

// Open reads the newest version, and changes nothing.
func Open(ctx context.Context, o Options) (*Table, error) { return open(ctx, o, 0) }

// OpenForReading reads a version that was the newest during the call. Unlike Open, it does not start again
// after each commit, so a slow reader gets through while a table is busy.
func OpenForReading(ctx context.Context, s store.Store) (*Table, error) {
	// Upkeep has not deleted so recent a version file, so no writer that has slept can have replaced it.
	// After an erasure it does so sooner, but not within the retention.
	return open(ctx, Options{Store: s}, minKeptVersions-1)
}

// open reads a version that is at most maxBehind commits old when it has been read.
func open(ctx context.Context, o Options, maxBehind int64) (t *Table, err error) {
	// Another copy may be committing, as during a check.
	const attempts = 10

	for range attempts {
		t, err = openOnce(ctx, o, maxBehind)
		if !errors.Is(err, ErrSuperseded) {
			break
		}
	}
	return t, err
}

func openOnce(ctx context.Context, o Options, maxBehind int64) (*Table, error) {
	t := &Table{Options: o, unreadable: map[string]error{}}

	listed, err := t.listMetadata(ctx)
	if err != nil {
		return nil, err
	}
	t.version = listed.newest
	t.versionsAtOpen = slices.Sorted(maps.Keys(listed.versionSizes))
	loadErr := t.load(ctx, listed)

	// If another writer has gone on meanwhile, the files may have been deleted, or the version file may be
	// that of a third, which has slept.
	after, err := t.confirmNewest(ctx, t.version)
	isRecent := after.newest > t.version && after.newest <= t.version+maxBehind
	if errors.Is(err, ErrSuperseded) && isRecent && loadErr == nil {
		return t, nil
	}
	if err != nil {
		return nil, err
	}
	if loadErr != nil {
		return nil, loadErr
	}
	return t, nil
}

// load reads the version file and the current manifest list.
func (t *Table) load(ctx context.Context, listed metadataListing) error {
	if t.version == 0 {
		return t.explainMissingVersion(ctx, listed)
	}

	name := versionName(t.version)
	data, err := t.read(ctx, name, listed.versionSizes[t.version])
	if err != nil {
		return err
	}
	t.metadata, err = parseMetadata(data, t.version)
	if err != nil {
		return err
	}

	// A table keeps the form of its paths.
	if t.metadata.Location != locationOf(t.Store) && t.metadata.Location != store.FormerlyForReaders(t.Store) {
		// A directory is named by its path, as in the connector's file.
		writtenAt := ospath.FromURL(t.metadata.Location)
		return fmt.Errorf("the table was written at %s, and its paths are absolute; use it there, or choose an empty location", writtenAt)
	}

	t.position, err = t.metadata.position()
	if err != nil {
		return damaged(name, err)
	}

	if current := t.metadata.current(); current != nil {
		t.manifests, err = t.readManifestList(ctx, current)
	}
	return err
}

// explainMissingVersion returns ErrNoTable only if nothing else is in the location.
func (t *Table) explainMissingVersion(ctx context.Context, listed metadataListing) error {
	if listed.hasHint {
		return errNoVersions
	}
	if len(listed.others) > 0 {
		return foreignData(listed.others[0])
	}

	err := t.Store.ListPages(ctx, "", func(page []store.Entry) error {
		for _, entry := range page {
			if entry.Name == dataDir {
				return errNoVersions
			}
			if entry.Name != metadataDir && !isHidden(entry.Name) {
				return foreignData(entry.Name)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return ErrNoTable
}

// Create writes the first version, which has no rows, into a location for which Open has returned ErrNoTable.
func Create(ctx context.Context, o Options, schema *columns.Schema, start Position) (*Table, error) {
	t := &Table{Options: o, position: start.Clone(), unreadable: map[string]error{}}

	if _, err := t.publish(ctx, 1, firstMetadata(locationOf(o.Store), schema, start, o.Now())); err != nil {
		return nil, err
	}
	return t, t.writeHint(ctx)
}

// CheckWritable fails unless a store takes writes, and can keep two writers apart.
func CheckWritable(ctx context.Context, s store.Store) error {
	return store.CheckWritable(ctx, s, probePrefix+randomPart())
}

// Schema returns the current columns.
func (t *Table) Schema() *columns.Schema {
	return &columns.Schema{Fields: t.metadata.currentSchema().Fields}
}

// Position returns how far the table holds its topic. The caller may change it.
func (t *Table) Position() Position { return t.position.Clone() }

// Totals returns the figures of the current snapshot.
func (t *Table) Totals() Totals { return t.metadata.totals() }

// locationOf returns what the paths of a new table begin with. Iceberg's specification asks for a scheme.
func locationOf(s store.Store) string {
	// Readers take the rest literally, so it must not be escaped as in a URL.
	return ospath.ToURL(store.ForReaders(s))
}

// ForReaders returns the location at which readers open the table.
func (t *Table) ForReaders() string { return ospath.FromURL(t.metadata.Location) }

// pathOf returns what the metadata calls an object of the store.
func (t *Table) pathOf(name string) string { return t.metadata.Location + "/" + name }

// nameOf is the reverse of pathOf.
func (t *Table) nameOf(path string) string { return strings.TrimPrefix(path, t.pathOf("")) }

// read returns a whole file that the table must have.
func (t *Table) read(ctx context.Context, name string, size int64) ([]byte, error) {
	const largest = 1 << 30

	if size <= 0 || size > largest {
		return nil, damaged(name, fmt.Errorf("its size is %d bytes", size))
	}

	data, err := t.Store.GetRange(ctx, name, 0, size)
	if errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrShort) {
		return nil, damaged(name, err)
	}
	return data, err
}

// fileRef is what it takes to read a data file, a manifest or a manifest list.
type fileRef struct {
	path string
	size int64
}

// readVerified returns such a file only as it was written. Upkeep deletes by what it reads.
func (t *Table) readVerified(ctx context.Context, file fileRef) ([]byte, error) {
	name := t.nameOf(file.path)
	data, err := t.read(ctx, name, file.size)
	if err != nil {
		return nil, err
	}

	if !isNameOf(name, data) {
		return nil, damaged(name, errors.New("its checksum is wrong"))
	}
	return data, nil
}

func damaged(name string, cause error) error {
	return fmt.Errorf("the table is damaged: %s: %v; put the file back from a backup, or choose an empty location", name, cause)
}

func foreignData(example string) error {
	return fmt.Errorf("%w; choose an empty one (found: %.100q)", errForeignData, example)
}
