package table

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/archive/store"
)

// Sweep deletes the files that killed or outrun writers have left. It also looks for what other programs have
// done to the table, and says so in its error.
func (t *Table) Sweep(ctx context.Context) error {
	// Somebody may have put them back.
	clear(t.unreadable)

	used, err := t.usedFiles(ctx)
	if err != nil {
		return err
	}
	garbage, missing, err := t.compareWithStore(ctx, used)
	if err != nil {
		return err
	}

	listed, err := t.listAndRepairHint(ctx)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		// What looks like garbage may then be the last copy of some rows.
		return damaged(missing[0], fmt.Errorf("it is missing or in cold storage (%d in all); no lifecycle rule or clean-up job may touch the location", len(missing)))
	}

	if err := t.deleteFiles(ctx, garbage); err != nil {
		return err
	}
	if err := inParallel(ctx, listed.probes, t.Store.Delete); err != nil {
		return err
	}
	return checkNoOtherCatalog(listed)
}

// usedFiles returns the names of the files of all retained snapshots.
func (t *Table) usedFiles(ctx context.Context) (map[string]bool, error) {
	manifests, err := collect(ctx, t.metadata.Snapshots, t.manifestsOf)
	if err != nil {
		return nil, err
	}

	used, err := collect(ctx, slices.Collect(maps.Keys(manifests)), t.dataFilesOf)
	if err != nil {
		return nil, err
	}

	for manifest := range manifests {
		used[t.nameOf(manifest.path)] = true
	}
	for _, s := range t.metadata.Snapshots {
		used[t.nameOf(s.ManifestList)] = true
	}
	return used, nil
}

func (t *Table) manifestsOf(ctx context.Context, s snapshot) (refs []fileRef, err error) {
	manifests, err := t.readManifestList(ctx, &s)
	for _, manifest := range manifests {
		refs = append(refs, manifest.ref())
	}
	return refs, err
}

func (t *Table) dataFilesOf(ctx context.Context, manifest fileRef) (names []string, err error) {
	err = t.readManifest(ctx, manifest, func(entry manifestEntry) {
		if entry.Status != statusDeleted {
			names = append(names, strings.Clone(t.nameOf(entry.File.Path)))
		}
	})
	return names, err
}

// compareWithStore lists the table's files. It returns those that no version can use any more, and those of
// the used ones that a reader cannot get.
func (t *Table) compareWithStore(ctx context.Context, used map[string]bool) (garbage, missing []string, err error) {
	unseen := maps.Clone(used)

	for _, dir := range []string{dataDir, manifestDir} {
		err := t.Store.ListPages(ctx, dir, func(page []store.Entry) error {
			for _, entry := range page {
				name := dir + entry.Name
				if entry.ColdClass == "" {
					delete(unseen, name)
				}
				if !used[name] && t.isDecided(name) {
					garbage = append(garbage, name)
				}
			}
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return garbage, slices.Sorted(maps.Keys(unseen)), nil
}

// isDecided reports whether the only version that could add a file exists. That takes no clock, so a slow
// writer never loses a file.
func (t *Table) isDecided(name string) bool {
	version, isOwn := writtenFor(t.metadata.UUID, name)
	return isOwn && version <= t.version
}

// checkNoOtherCatalog fails if a program has committed through a catalog in which the table was registered.
func checkNoOtherCatalog(listed metadataListing) error {
	for _, name := range listed.others {
		if strings.HasSuffix(name, ".metadata.json") {
			return fmt.Errorf("another program has written %.100q; the table lacks its changes, and upkeep deletes files that it needs; "+
				"take the table out of that program's catalog, and delete that file", name)
		}
	}
	return nil
}
