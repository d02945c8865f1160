package table

import (
	"context"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
)

const (
	// minKeptVersions is how many version files stay unless rows were erased, for readers that have just read the hint.
	minKeptVersions = 20
	// maxVersionsBytes bounds the further ones. Each lists all retained snapshots, so together they grow
	// with the square of the retention: the longest would take hundreds of gigabytes.
	maxVersionsBytes = 1 << 30
	// parallelRequests is how many small requests upkeep has open.
	parallelRequests = 8
)

// DeleteExpired deletes the old version files, and the files that only dropped snapshots used. What an error
// leaves is for the next sweep.
func (t *Table) DeleteExpired(ctx context.Context) error {
	expired := t.expired
	t.expired = nil

	listed, err := t.listAndRepairHint(ctx)
	if err != nil {
		return err
	}

	garbage, err := collect(ctx, expired, t.filesOnlyOf)
	if err != nil {
		return err
	}

	for _, version := range expiredVersions(listed, len(t.metadata.Snapshots), t.Totals().ErasedRows > 0) {
		if err := t.Store.Delete(ctx, versionName(version)); err != nil {
			return err
		}
	}
	return t.deleteFiles(ctx, slices.Collect(maps.Keys(garbage)))
}

// expiredVersions returns the version files to delete from a table that retains so many snapshots, oldest
// first. A file stays as long as the snapshot that it added, since a catalog's client may open it that long.
// Once rows were erased none stays longer, since it may have the checksum of an erased record.
func expiredVersions(listed metadataListing, snapshots int, hasErased bool) []int64 {
	versions := slices.Sorted(maps.Keys(listed.versionSizes))

	var totalBytes int64
	for i, version := range slices.Backward(versions) {
		totalBytes += listed.versionSizes[version]
		commitsAgo := listed.newest - version

		// Each commit adds one version and one snapshot, so the newest versions have the retained ones.
		hasSnapshot := commitsAgo < int64(snapshots)
		if commitsAgo < minKeptVersions && (hasSnapshot || !hasErased) {
			continue
		}

		if !hasSnapshot || totalBytes > maxVersionsBytes {
			return versions[:i+1]
		}
	}
	return nil
}

// filesOnlyOf returns the names of the files that a snapshot used, and its successor did not. No later one
// uses them, since only one version can add a file.
func (t *Table) filesOnlyOf(ctx context.Context, e expiry) ([]string, error) {
	before, err := t.readManifestList(ctx, &e.dropped)
	if err != nil {
		return nil, err
	}
	after, err := t.readManifestList(ctx, &e.successor)
	if err != nil {
		return nil, err
	}

	names := []string{t.nameOf(e.dropped.ManifestList)}
	for _, manifest := range before {
		if !slices.ContainsFunc(after, func(m manifestFile) bool { return m.Path == manifest.Path }) {
			names = append(names, t.nameOf(manifest.Path))
		}
	}

	for _, manifest := range after {
		if manifest.SnapshotID != e.successor.ID || manifest.DeletedFiles == 0 {
			continue
		}

		err := t.readManifest(ctx, manifest.ref(), func(entry manifestEntry) {
			if entry.Status == statusDeleted {
				names = append(names, t.nameOf(entry.File.Path))
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return names, nil
}

// deleteFiles deletes data files, manifests and their lists, but none that was not written for this table.
func (t *Table) deleteFiles(ctx context.Context, names []string) error {
	return inParallel(ctx, names, func(ctx context.Context, name string) error {
		if _, isOwn := writtenFor(t.metadata.UUID, name); !isOwn {
			return nil
		}
		return t.Store.Delete(ctx, name)
	})
}

// inParallel calls do for each item, until one call fails.
func inParallel[T any](ctx context.Context, items []T, do func(context.Context, T) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelRequests)

	for _, item := range items {
		group.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return do(ctx, item)
		})
	}
	return group.Wait()
}

// collect returns the set of all that read finds for the items.
func collect[T any, F comparable](ctx context.Context, items []T, read func(context.Context, T) ([]F, error)) (map[F]bool, error) {
	var mu sync.Mutex
	all := map[F]bool{}

	err := inParallel(ctx, items, func(ctx context.Context, item T) error {
		found, err := read(ctx, item)

		mu.Lock()
		defer mu.Unlock()
		for _, one := range found {
			all[one] = true
		}
		return err
	})
	return all, err
}
