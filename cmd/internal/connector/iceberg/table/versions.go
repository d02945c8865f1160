package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/archive/store"
)

// metadataListing is what lies in the directory of the version files.
type metadataListing struct {
	versionSizes map[int64]int64
	// newest is 0 if there is no version.
	newest int64

	hasHint  bool
	hintSize int64

	// probes are left by writers that were killed within CheckWritable.
	probes []string
	others []string
}

func (t *Table) listMetadata(ctx context.Context) (metadataListing, error) {
	entries, err := t.Store.List(ctx, metadataDir)
	if err != nil {
		return metadataListing{}, err
	}

	listed := metadataListing{versionSizes: map[int64]int64{}}
	for _, entry := range entries {
		name := metadataDir + entry.Name
		version, isVersion := parseVersionName(name)

		switch {
		case isVersion:
			listed.versionSizes[version] = entry.Size
			listed.newest = max(listed.newest, version)
		case name == hintName:
			listed.hasHint = true
			listed.hintSize = entry.Size
		case strings.HasPrefix(name, probePrefix):
			listed.probes = append(listed.probes, name)
		case !isHidden(entry.Name):
			listed.others = append(listed.others, name)
		}
	}
	return listed, nil
}

// confirmNewest lists the versions, and returns ErrSuperseded unless the given one is the newest.
func (t *Table) confirmNewest(ctx context.Context, version int64) (metadataListing, error) {
	listed, err := t.listMetadata(ctx)
	if err == nil && listed.newest != version {
		return listed, ErrSuperseded
	}
	return listed, err
}

// publish makes next the table's next version. After an error it may have become that all the same.
//
// The result of the write says little. An error can hide a success, and a writer that has slept can succeed
// in creating a version that upkeep has deleted long ago. So what the store shows afterwards decides.
func (t *Table) publish(ctx context.Context, version int64, next *metadata) error {
	data, err := next.encode()
	if err != nil {
		return err
	}

	putErr := t.Store.PutNew(ctx, versionName(version), data)
	if errors.Is(putErr, store.ErrExists) {
		putErr = ErrSuperseded
	}

	isOwn, err := t.beginsWith(ctx, versionName(version), data)
	if !isOwn {
		return cmp.Or(putErr, err, ErrSuperseded)
	}
	if _, err := t.confirmNewest(ctx, version); err != nil {
		return err
	}

	t.version = version
	t.metadata = next
	return nil
}

// beginsWith reports whether an object exists, and begins with the given bytes.
func (t *Table) beginsWith(ctx context.Context, name string, want []byte) (bool, error) {
	got, err := t.Store.GetRange(ctx, name, 0, int64(len(want)))
	if errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrShort) {
		return false, nil
	}
	return err == nil && bytes.Equal(got, want), err
}

// hint returns what the hint must hold. Some readers take a line break for a part of the version.
func (t *Table) hint() []byte { return strconv.AppendInt(nil, t.version, 10) }

// writeHint shows the table's version to readers.
func (t *Table) writeHint(ctx context.Context) error { return t.Store.Put(ctx, hintName, t.hint()) }

// RepairHint checks that the table's version is still the newest, and that readers find it. They do not if a
// writer was killed after its commit, or has written the hint after a long sleep.
func (t *Table) RepairHint(ctx context.Context) error {
	_, err := t.confirmVisible(ctx)
	return err
}

// confirmVisible is RepairHint with the listing that it has made. It precedes deletions, or a hint could lead
// to files that are gone.
func (t *Table) confirmVisible(ctx context.Context) (metadataListing, error) {
	listed, err := t.confirmNewest(ctx, t.version)
	if err != nil {
		return listed, err
	}
	if listed.hintSize != int64(len(t.hint())) {
		return listed, t.writeHint(ctx)
	}

	isRight, err := t.beginsWith(ctx, hintName, t.hint())
	if err != nil || isRight {
		return listed, err
	}
	return listed, t.writeHint(ctx)
}
