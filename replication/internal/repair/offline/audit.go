package offline

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/state/metadb"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/storage/journal"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// AuditFolder verifies every byte of a data directory's node.json, votes, metadata, journal and
// replicas, or of a single replica's directory at any path. It changes nothing and takes no lock,
// so a broker may be running (see segment.Confirm). It skips the quarantine. progress receives the
// number of replicas that are left.
//
// Corruption is reported in the findings. An error means that dir cannot be listed, is neither kind
// of directory or is of another version (datadir.ErrFormat), or that ctx has ended.
func AuditFolder(ctx context.Context, fsys vfs.FS, dir string, progress func(left int)) (segment.Audit, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return segment.Audit{}, err
	}
	segments := slices.ContainsFunc(names, func(name string) bool { _, ok := segment.ParseName(name); return ok })
	if segments && !slices.Contains(names, "topics") {
		return auditReplica(ctx, fsys, dir)
	}
	format, err := datadir.CheckFormat(fsys, dir)
	if err == nil && format == 0 && !slices.Contains(names, "node.json") {
		err = fmt.Errorf("%s is neither the data folder of a broker nor the folder of a replica", dir)
	}
	if err != nil {
		return segment.Audit{}, err
	}
	found := segment.Confirm(func() segment.Audit { return AuditNodeAndMetadata(fsys, dir) })
	replicas := datadir.ReplicaDirs(fsys, dir, &found)
	node, err := datadir.ReadNodeFile(fsys, dir)
	reset := err == nil && !node.Member // and not started since
	if len(replicas) > 0 && !reset || slices.Contains(names, datadir.VotesName) {
		found.Add(segment.Confirm(func() segment.Audit { return auditVotes(fsys, dir) }))
	}
	journaled, replayed := journal.Audit(fsys, dir)
	found.Add(journaled)
	all, err := auditReplicas(ctx, lastStop(fsys, replayed, dir), dir, replicas, progress)
	found.Add(all)
	return found, err
}

// AuditNodeAndMetadata verifies node.json and the metadata stores, and that they belong together.
func AuditNodeAndMetadata(fsys vfs.FS, dir string) segment.Audit {
	found := segment.Audit{Files: 1}
	node, err := datadir.ReadNodeFile(fsys, dir)
	db, stored := metadb.Audit(fsys, filepath.Join(dir, datadir.MetadataName))
	if err != nil || node.Member { // else the stores are yet to be created
		found.Add(stored)
	}
	if err == nil && db != nil {
		err = node.CheckOwns(db)
	}
	if err != nil {
		found.Failed(filepath.Join(dir, datadir.NodeFileName), err)
	}
	return found
}

// auditVotes verifies votes.log, and checks that each replica that both it and the metadata know
// has a directory.
func auditVotes(fsys vfs.FS, dir string) segment.Audit {
	found, registered := votes.Audit(fsys, filepath.Join(dir, datadir.VotesName))
	store, view, _ := metagroup.StoredMetadata(fsys, dir) // AuditNodeAndMetadata reports its errors
	for _, a := range datadir.ReplicasOf(view, metadata.NodeID(store.Node)) {
		if _, err := fsys.Stat(a.Dir(dir)); errors.Is(err, fs.ErrNotExist) && registered[a.Group()] == a.Replica.Incarnation {
			found.Note(a.Dir(dir), -1, segment.FindingMissing, "the whole folder is gone, or has another name; votes.log says that the replica was made")
		}
	}
	return found
}

// auditReplica verifies one replica, and cross-checks it with its data directory if it is in one.
func auditReplica(ctx context.Context, fsys vfs.FS, dir string) (segment.Audit, error) {
	data := filepath.Join(dir, "..", "..", "..")
	if _, err := datadir.CheckFormat(fsys, data); errors.Is(err, datadir.ErrFormat) {
		return segment.Audit{}, err
	}
	_, replayed := journal.Audit(fsys, data)
	return auditReplicas(ctx, lastStop(fsys, replayed, data), data, []string{dir}, func(int) {})
}

// lastStop is datadir.LastStop for logs that are read through replayed.
func lastStop(fsys, replayed vfs.FS, dir string) log.Options {
	o := datadir.LastStop(fsys, dir)
	o.FS = replayed
	return o
}

// auditReplicas verifies replica directories, and cross-checks them with the votes of their data
// directory: a replica gets its record there after it was created, and loses it before its first
// file is removed.
func auditReplicas(ctx context.Context, o log.Options, data string, dirs []string, progress func(left int)) (found segment.Audit, err error) {
	path := filepath.Join(data, "votes.log")
	_, before := votes.Audit(o.FS, path)
	var audits []replicaAudit
	for n, dir := range dirs {
		progress(len(dirs) - n)
		o.Dir = dir
		one, gone := log.Audit(ctx, o)
		if ctx.Err() != nil {
			return segment.Audit{}, ctx.Err()
		}
		if gone == nil {
			identity, identityErr := log.ReadIdentity(o.FS, dir)
			audits = append(audits, replicaAudit{Audit: one, dir: dir, identity: identity, identityErr: identityErr})
		}
	}
	_, after := votes.Audit(o.FS, path)
	last := datadir.LastStop(o.FS, data) // a broker may have started meanwhile
	isForeign := foreignReplicas(o.FS, data)
	for _, r := range audits {
		if partition, id, ok := datadir.ParseReplicaDir(filepath.Base(r.dir)); ok && after != nil {
			group := transport.GroupID{Topic: id, Partition: partition}
			stopped := o.CleanStop && last.CleanStop
			if stopped && after[group] == 0 && isForeign(group) {
				r.Findings = nil
				r.Note(r.dir, -1, segment.FindingUnfinished, "a replica that this broker no longer has; the next start sets it aside")
			} else {
				r.crossCheck(group, before[group], after[group], stopped)
			}
		}
		found.Add(r.Audit)
	}
	return found, nil
}

// foreignReplicas returns a function that reports whether a data directory's metadata is readable,
// and gives the node no replica in a group. It reads the metadata at its first call.
func foreignReplicas(fsys vfs.FS, dir string) func(transport.GroupID) bool {
	load := sync.OnceValues(func() (datadir.StoreIdentity, *metadata.View) {
		store, view, _ := metagroup.StoredMetadata(fsys, dir) // AuditNodeAndMetadata reports its errors
		return store, view
	})

	return func(group transport.GroupID) bool {
		store, view := load()
		return view != nil && !datadir.IsAssigned(view, metadata.NodeID(store.Node), group)
	}
}

// replicaAudit holds the findings in one replica's directory.
type replicaAudit struct {
	segment.Audit
	dir         string
	identity    log.Identity
	identityErr error // why the identity could not be read
}

// crossCheck corrects the findings using the incarnations that votes.log had for the group before
// and after the directory was read, 0 for none. stopped means that no broker was running, and that
// the last one stopped cleanly.
func (r *replicaAudit) crossCheck(group transport.GroupID, before, after uint64, stopped bool) {
	lacks := func(f segment.Finding) bool {
		return f.Kind == segment.FindingMissing || f.Kind == segment.FindingIndex
	}
	switch incomplete := slices.ContainsFunc(r.Findings, lacks); {
	case incomplete && !stopped && (after == 0 || before != 0 && before != after):
		r.Findings = slices.DeleteFunc(r.Findings, lacks)
		r.Note(r.dir, -1, segment.FindingUnfinished, "a replica that is being removed: votes.log has no record of it, and files are gone")
	case before != after: // it was created or removed meanwhile
	case errors.Is(r.identityErr, fs.ErrNotExist) && after != 0 && !incomplete:
		r.Findings = nil // it looked half created
		r.Note(r.dir, -1, segment.FindingMissing, "it has no manifest and no records, but votes.log says that the replica was made")
	case r.identityErr != nil:
	case r.identity.TopicID != group.Topic || r.identity.Partition != group.Partition:
		r.Note(r.dir, -1, segment.FindingCorrupt,
			fmt.Sprintf("its files are of %s/%d-%s", r.identity.Topic, r.identity.Partition, r.identity.TopicID))
	case r.identity.Incarnation == after:
	case stopped && r.Frames > 1:
		r.Note(r.dir, -1, segment.FindingCorrupt, "votes.log has no record of this replica: a broker does not run it")
	default:
		r.Note(r.dir, -1, segment.FindingUnfinished, "votes.log has no record of this replica: it is being made or removed, or else it is lost")
	}
}
