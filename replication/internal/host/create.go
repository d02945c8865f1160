package host

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/diskspace"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/planted"
	"github.com/millrace/millrace/segment/vfs"
)

// create makes new replicas and returns those that may be opened. The order
// matters: folder and vote record are durable before the node's metadata index
// passes the topic's record, and that index is durable before the replica votes or
// acknowledges for the first time. So a crash in between leaves a half-made replica
// above the index, which is made anew, and below the index a missing one is known
// to be lost. A topic that cannot be made is left out of that by name, in the same
// write: it must not keep later ones from speaking, nor be taken for lost.
func (h *Host) create(created []datadir.Assignment) (made []datadir.Assignment, err error) {
	if len(created) == 0 {
		return nil, nil
	}
	errs := h.makeReplicas(created)
	for i, a := range created {
		if errs[i] != nil {
			errs[i] = fmt.Errorf("create replica %s/%d: %w", a.Topic.Name, a.Partition, errs[i])
		}
		h.setUnmade(a.Group(), errs[i])
	}
	made, index, unmade := sortMade(h.node.MetadataIndex(), created, errs)
	err = several(errs)
	if len(made) > 0 {
		if raised := h.recordMade(index, unmade); raised != nil {
			made, err = nil, errors.Join(err, raised)
		}
	}
	closeOthers(created, made)
	return made, err
}

// recordMade raises the node's metadata index to that of the replicas made.
func (h *Host) recordMade(index uint64, unmade []uint64) error {
	err := h.node.RaiseMetadataIndex(index, unmade)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("record that replicas exist: %w", err)
	if !diskerr.Transient(err) {
		// A second try may succeed and prove nothing, and with a lower index on
		// the disk the next start would make these replicas anew. (Where a file
		// or folder could not even be opened no sync has failed.)
		h.fatal(err)
	}
	return err
}

// closeOthers closes the logs that were made and are not to be used: they are made anew.
func closeOthers(created, made []datadir.Assignment) {
	used := map[*log.Log]bool{}
	for _, a := range made {
		used[a.Log] = true
	}
	for _, a := range created {
		if a.Log != nil && !used[a.Log] {
			_ = a.Log.Close() // nobody relies on it
		}
	}
}

// sortMade tells which replicas may be opened after their making ended with these
// errors, what that makes of M, which was known, and which topics at or below it
// are not made. A topic counts as made with all of its replicas here, since its
// index stands for all of them. If more topics failed than can be named, those
// behind are held back.
func sortMade(known uint64, created []datadir.Assignment, errs []error) (made []datadir.Assignment, index uint64, unmade []uint64) {
	var failed []uint64
	for i, a := range created {
		if errs[i] != nil {
			failed = append(failed, a.Since())
		}
	}
	slices.Sort(failed)
	failed = slices.Compact(failed)
	limit := uint64(math.MaxUint64)
	if len(failed) > datadir.MaxUnmade {
		limit = failed[datadir.MaxUnmade]
	}
	index = known
	for _, a := range created {
		if _, hasFailed := slices.BinarySearch(failed, a.Since()); !hasFailed && a.Since() < limit {
			made = append(made, a)
			index = max(index, a.Since())
		}
	}
	for _, f := range failed {
		if f <= index {
			unmade = append(unmade, f)
		}
	}
	return made, index, unmade
}

// votesTogether is how many replicas are written into the file of votes side by side:
// they share its syncs.
const votesTogether = 1024

// worthABatch is from how many replicas on they are made durable together: a sync of the
// volume also waits for what others have written.
const worthABatch = 16

// makeReplicas makes folders and vote records, durably. Nobody relies on any of them
// before that, so that a thousand take a few syncs and not ten each. It notes the logs in
// created, open.
func (h *Host) makeReplicas(created []datadir.Assignment) []error {
	places := make([]*datadir.Assignment, len(created))
	for i := range created {
		places[i] = &created[i]
	}
	errs := h.makeFolders(places)
	voted := syncutil.ParallelUpTo(votesTogether, created, h.makeVotes)
	for i := range errs { // a record without a folder is replaced by the next try
		errs[i] = cmp.Or(errs[i], voted[i])
	}
	return errs
}

func (h *Host) makeFolders(places []*datadir.Assignment) []error {
	oneByOne := func(a *datadir.Assignment) error { return h.makeFolder(h.logs, a) }
	if len(places) < worthABatch {
		return syncutil.Parallel(places, oneByOne)
	}
	batch, err := h.logs.Batch()
	if err != nil {
		return slices.Repeat([]error{err}, len(places))
	}
	errs := syncutil.Parallel(places, func(a *datadir.Assignment) error { return h.makeFolder(batch, a) })
	if err := batch.Settle(); err != nil {
		anybodys := errors.Is(err, vfs.ErrVolumeSync)
		if !anybodys && !diskerr.Transient(err) {
			h.fatal(err)
		}
		for i := range errs {
			errs[i] = cmp.Or(errs[i], err)
			closeOthers([]datadir.Assignment{*places[i]}, nil)
			places[i].Log = nil // no vote record for a folder that may not be there
		}
		if anybodys { // the folders are half made; the syncs of their new files decide
			h.logger.Warn("a sync of the whole volume failed: new replicas are made one by one", "err", err)
			return syncutil.Parallel(places, oneByOne)
		}
	}
	return errs
}

// MakeDir makes the folder of a new replica on a file system.
func (h *Host) makeFolder(fsys vfs.FS, a *datadir.Assignment) error {
	if h.hasRun(*a) {
		return nil // it is opened as any other
	}
	if written, err := h.wasWritten(*a); written || err != nil {
		return err // it is opened as any other, and found to have lost its votes
	}
	if survivor, term, ok := a.Topic.Partitions[a.Partition].HeirOf(a.Replica); ok {
		return h.adoptReplica(*a, survivor, term)
	}
	if err := h.awaitHeir(*a); err != nil {
		return err
	}
	if d := h.space.Refresh(); d.Low && d.Free < diskspace.Floor {
		return h.space.NoSpaceError()
	}
	if a.Replica.Index > 0 { // it comes to a group that is there, and learns everything from that
		if err := h.clearPlace(*a); err != nil {
			return err
		}
		l, err := log.Create(h.logOptions(*a))
		a.Log = l
		return err
	}
	// The group begins with it. What is in its place was left half made by a crash, before
	// this node had recorded that it exists: anything of it may be missing, and nobody
	// relied on it.
	if err := h.removeHalfMade(*a); err != nil {
		return err
	}
	options := h.logOptions(*a)
	options.FS = fsys
	l, err := log.Create(options)
	if err != nil {
		return err
	}
	a.Log = l
	return replica.BootstrapLog(l, *a)
}

// hasRun reports whether a replica that is to be made has run before, and this node forgot
// that: somebody has put an older node.json in the place of the last one. What it holds may be
// all that there is of acknowledged records.
func (h *Host) hasRun(a datadir.Assignment) bool {
	made := uint64(0) // the term that it was made with; one that joins a group hears of the group's
	if _, term, heir := a.Topic.Partitions[a.Partition].HeirOf(a.Replica); heir {
		made = uint64(term)
	} else if a.Replica.Index == 0 {
		made = a.FirstTerm()
	}
	return !planted.NoIncarnation && h.votes.Term(a.Group(), a.Replica.Incarnation) > made
}

// wasWritten is hasRun where the votes are lost too: the log of this very replica is there, with
// more than it may be made with: one entry, or for an heir those up to the term of its recovery.
func (h *Host) wasWritten(a datadir.Assignment) (bool, error) {
	if planted.NoIncarnation {
		return false, nil
	}
	l, err := h.openStopped(a, a.Replica.Incarnation)
	unread := errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist)
	if unread || diskerr.Transient(err) || errors.Is(err, segment.ErrNewerFormat) || errors.As(err, new(*log.FatalError)) {
		return false, h.fatalStorage(err)
	}
	if err != nil {
		return false, nil // there is none, another's, or a half-made one
	}
	written := l.LastIndex() > 1
	if _, term, heir := a.Topic.Partitions[a.Partition].HeirOf(a.Replica); heir {
		written = l.LastTerm() > term
	}
	return written, h.fatalStorage(l.Close())
}

// removeHalfMade removes what is in the place of a replica that is to be made. A damaged log
// cannot be opened any more than a half-made one: what has more than a first entry is kept aside.
func (h *Host) removeHalfMade(a datadir.Assignment) error {
	dir := h.dir(a)
	half, err := log.HalfMade(h.config.FS, dir)
	if diskerr.Transient(err) { // else what cannot be read is kept
		return err
	}
	if !half {
		return h.quarantine(a.Topic.Name, filepath.Base(dir), "a log that cannot be opened, in whose place there is a new one")
	}
	return h.config.FS.RemoveAll(dir)
}

// makeVotes writes a new replica into the file of votes; one without a log of its own has
// been there already, or was not made.
func (h *Host) makeVotes(a datadir.Assignment) error {
	if a.Log == nil {
		return nil
	}
	if err := h.registerVotes(a); err != nil || a.Replica.Index > 0 {
		return err
	}
	return h.votes.Group(a.Group()).SetUint64(votes.KeyCurrentTerm, a.FirstTerm())
}

// registerVotes gives a new replica its place in the file of votes.
func (h *Host) registerVotes(a datadir.Assignment) error {
	if h.votes.InDoubt(a.Group()) { // by a crash while it was made before: it never gave a vote
		if err := h.votes.Forget(a.Group()); err != nil {
			return err
		}
	}
	return h.votes.Register(a.Group(), a.Replica.Incarnation)
}
