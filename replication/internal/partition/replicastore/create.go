package replicastore

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Create creates new replicas and returns those that may be started, with their logs open in
// Assignment.Log. (Log is nil for a replica that turned out to exist, which the caller opens with
// Open.) mayCreate can hold back a replica that would start empty; it is called concurrently.
// report receives the outcome for each assignment before the metadata index is raised.
//
// The order of writes matters. The directory and the vote record are durable before the node's
// metadata index passes the record that assigned the replica, and that index is durable before the
// replica first votes or acknowledges. So a crash in between leaves a partly created replica above
// the index, which is created again, and a replica that is missing at or below the index is known
// to be lost. A topic that cannot be created is recorded as an exception in the same write: it must
// neither keep later topics from starting nor be taken for lost.
func (s *Store) Create(assignments []datadir.Assignment, mayCreate func(datadir.Assignment) error,
	report func(transport.GroupID, error)) (created []datadir.Assignment, err error) {
	if len(assignments) == 0 {
		return nil, nil
	}
	errs := s.createReplicas(assignments, mayCreate)
	for i, a := range assignments {
		if errs[i] != nil {
			errs[i] = fmt.Errorf("create replica %s/%d: %w", a.Topic.Name, a.Partition, errs[i])
		}
		report(a.Group(), errs[i])
	}
	created, index, uncreated := splitCreated(s.config.Node.MetadataIndex(), assignments, errs)
	err = JoinErrors(errs)
	if len(created) > 0 {
		if recordErr := s.recordCreated(index, uncreated); recordErr != nil {
			created, err = nil, errors.Join(err, recordErr)
		}
	}
	closeUnused(assignments, created)
	return created, err
}

// recordCreated raises the node's metadata index to that of the created replicas.
func (s *Store) recordCreated(index uint64, uncreated []uint64) error {
	err := s.config.Node.RaiseMetadataIndex(index, uncreated)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("record that replicas exist: %w", err)
	if !diskerr.Transient(err) {
		// A retry could succeed without proving anything, and with a lower index on disk the next
		// start would create these replicas again. (After a transient error, where a file or
		// directory could not even be opened, no sync has failed.)
		s.config.Fatal(err)
	}
	return err
}

// closeUnused closes the logs in all that are not in used. The next attempt creates them again.
func closeUnused(all, used []datadir.Assignment) {
	inUse := map[*log.Log]bool{}
	for _, a := range used {
		inUse[a.Log] = true
	}
	for _, a := range all {
		if a.Log != nil && !inUse[a.Log] {
			_ = a.Log.Close() // nothing depends on its content
		}
	}
}

// splitCreated takes the node's metadata index and the outcome of creating each assignment. It
// returns the replicas that may be started, the new metadata index, and the indexes at or below it
// of the topics that were not created. A topic counts as created only with all its local replicas,
// since its index stands for all of them. If more topics failed than node.json can list, the later
// topics are held back.
func splitCreated(known uint64, assignments []datadir.Assignment, errs []error) (created []datadir.Assignment, index uint64, uncreated []uint64) {
	var failed []uint64
	for i, a := range assignments {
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
	for _, a := range assignments {
		if _, hasFailed := slices.BinarySearch(failed, a.Since()); !hasFailed && a.Since() < limit {
			created = append(created, a)
			index = max(index, a.Since())
		}
	}
	for _, f := range failed {
		if f <= index {
			uncreated = append(uncreated, f)
		}
	}
	return created, index, uncreated
}

const (
	// voteConcurrency is how many replicas are written to the vote file at once, to share its
	// syncs.
	voteConcurrency = 1024
	// MinBatch is the smallest number of replicas that are made durable by a sync of the whole
	// volume, which also waits for the writes of other programs.
	MinBatch = 16
)

// createReplicas durably creates directories and vote records, and stores the open logs in
// assignments. Nothing depends on any of them before it returns, so a thousand replicas take a few
// syncs instead of ten each.
func (s *Store) createReplicas(assignments []datadir.Assignment, mayCreate func(datadir.Assignment) error) []error {
	pending := make([]*datadir.Assignment, len(assignments))
	for i := range assignments {
		pending[i] = &assignments[i]
	}
	errs := s.createDirs(pending, mayCreate)
	voteErrs := syncutil.ParallelUpTo(voteConcurrency, assignments, s.createVotes)
	for i := range errs { // the next attempt replaces a vote record that has no directory
		errs[i] = cmp.Or(errs[i], voteErrs[i])
	}
	return errs
}

// createDirs creates the directories, in one batch if there are enough.
func (s *Store) createDirs(pending []*datadir.Assignment, mayCreate func(datadir.Assignment) error) []error {
	createAll := func(fsys vfs.FS) []error {
		return syncutil.Parallel(pending, func(a *datadir.Assignment) error { return s.createDir(fsys, a, mayCreate) })
	}
	if len(pending) < MinBatch {
		return createAll(s.config.Logs.LogFS())
	}
	batch, settle, err := s.config.Logs.NewBatch()
	if errors.Is(err, vfs.ErrVolumeSync) {
		return createAll(s.config.Logs.LogFS())
	}
	if err != nil {
		return slices.Repeat([]error{err}, len(pending))
	}
	errs := createAll(batch)
	if err := settle(s.createdDirs(pending)); err != nil {
		volumeWide := errors.Is(err, vfs.ErrVolumeSync) // the failed or slow writes may be another program's
		if !volumeWide && !diskerr.Transient(err) {
			s.config.Fatal(err)
		}
		for i := range errs {
			errs[i] = cmp.Or(errs[i], err)
			closeUnused([]datadir.Assignment{*pending[i]}, nil)
			pending[i].Log = nil // no vote record for a directory that may not exist
		}
		if volumeWide { // the directories are partly created; the syncs of their new files decide
			s.config.Logger.Warn("a sync of the whole volume failed or is slow: new replicas are made one by one", "err", err)
			return createAll(s.config.Logs.LogFS())
		}
	}
	return errs
}

// createdDirs returns the directories of the replicas whose logs were created.
func (s *Store) createdDirs(pending []*datadir.Assignment) []string {
	var dirs []string
	for _, a := range pending {
		if a.Log != nil {
			dirs = append(dirs, s.Dir(*a))
		}
	}
	return dirs
}

// createDir creates the directory of a new replica on fsys, and stores its open log in a.
func (s *Store) createDir(fsys vfs.FS, a *datadir.Assignment, mayCreate func(datadir.Assignment) error) error {
	if s.hasRun(*a) {
		return nil // Open opens it like any other
	}
	if written, err := s.wasWritten(*a); written || err != nil {
		return err // Open finds that it has lost its votes
	}
	if survivor, term, ok := a.Topic.Partitions[a.Partition].RecoverySource(a.Replica); ok {
		return s.adopt(*a, survivor, term)
	}
	if err := mayCreate(*a); err != nil {
		return err
	}
	if usage := s.config.Space.Refresh(); usage.Low && usage.Free < diskspace.Floor {
		return s.config.Space.NoSpaceError()
	}
	if a.Replica.Index > 0 { // it joins an existing group, and learns everything from the leader
		if err := s.clearDir(*a); err != nil {
			return err
		}
		l, err := log.Create(s.LogOptions(*a))
		a.Log = l
		return err
	}
	// The replica bootstraps its group. An existing directory was left by a crash before this node
	// recorded the replica: any part of it may be missing, and nothing depended on it.
	if err := s.removePartial(*a); err != nil {
		return err
	}
	options := s.LogOptions(*a)
	options.FS = fsys
	l, err := log.Create(options)
	if err != nil {
		return err
	}
	a.Log = l
	if err := replica.BootstrapLog(l, *a); err != nil {
		return err
	}

	// The replica may have run after this disk's snapshot was taken, and another disk have its records.
	if s.config.Node.State().Restored {
		return l.LoseEnd()
	}
	return nil
}

// hasRun reports whether a replica that looks new has run before. That happens when node.json was
// replaced by an older copy. The replica may hold the only copy of acknowledged records.
func (s *Store) hasRun(a datadir.Assignment) bool {
	initialTerm := uint64(0) // a replica that joins a group learns the term from the group
	if _, term, recovers := a.Topic.Partitions[a.Partition].RecoverySource(a.Replica); recovers {
		initialTerm = uint64(term)
	} else if a.Replica.Index == 0 {
		initialTerm = a.FirstTerm()
	}
	return !planted.NoIncarnation && s.config.Votes.Term(a.Group(), a.Replica.Incarnation) > initialTerm
}

// wasWritten is hasRun for the case that the votes are lost too. It reports whether the log of this
// very incarnation exists and holds more than creation writes: one entry, or for a recovery replica
// the entries up to the term of its recovery.
func (s *Store) wasWritten(a datadir.Assignment) (bool, error) {
	if planted.NoIncarnation {
		return false, nil
	}
	l, err := s.OpenStopped(a, a.Replica.Incarnation)
	unreadable := errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist)
	if unreadable || diskerr.Inconclusive(err) || errors.Is(err, segment.ErrNewerFormat) || errors.As(err, new(*log.FatalError)) {
		return false, s.checkFatal(err)
	}
	if err != nil {
		return false, nil // the log is absent, another replica's, or partly created
	}
	written := l.LastIndex() > 1
	if _, term, recovers := a.Topic.Partitions[a.Partition].RecoverySource(a.Replica); recovers {
		written = l.LastTerm() > term
	}
	return written, s.checkFatal(l.Close())
}

// clearDir makes room for the directory of a new replica. It removes what a crash left of this very
// replica, and quarantines a lost replica's directory or an unknown one.
func (s *Store) clearDir(a datadir.Assignment) error {
	identity, err := s.ReadIdentity(a)
	if diskerr.Inconclusive(err) {
		return err
	}
	if !errors.Is(err, fs.ErrNotExist) && (err != nil || identity.Incarnation != a.Replica.Incarnation) {
		return s.Quarantine(a.Topic.Name, filepath.Base(s.Dir(a)), "a lost replica's folder, in whose place there is a new one")
	}
	return s.removePartial(a)
}

// removePartial removes a partly created directory. A corrupt log fails to open just as a partly
// created one does, so a directory that holds more than a first entry is quarantined instead.
func (s *Store) removePartial(a datadir.Assignment) error {
	dir := s.Dir(a)
	if _, err := s.config.FS.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil // as nearly always; RemoveAll would search all of the journal's files
	}
	partial, err := log.HalfMade(s.config.FS, dir)
	if diskerr.Inconclusive(err) { // after any other error the directory is quarantined
		return err
	}
	if !partial {
		return s.Quarantine(a.Topic.Name, filepath.Base(dir), "a log that cannot be opened, in whose place there is a new one")
	}
	return s.config.FS.RemoveAll(dir)
}

// createVotes writes the vote record of a new replica. An assignment without a log already has its
// record, or was not created.
func (s *Store) createVotes(a datadir.Assignment) error {
	if a.Log == nil {
		return nil
	}
	if err := s.registerVotes(a); err != nil || a.Replica.Index > 0 {
		return err
	}
	return s.config.Votes.Group(a.Group()).SetUint64(votes.KeyCurrentTerm, a.FirstTerm())
}

// registerVotes registers the incarnation of a new replica in the vote file.
func (s *Store) registerVotes(a datadir.Assignment) error {
	if s.config.Votes.InDoubt(a.Group()) { // an earlier attempt crashed; the replica never voted
		if err := s.config.Votes.Forget(a.Group()); err != nil {
			return err
		}
	}
	return s.config.Votes.Register(a.Group(), a.Replica.Incarnation)
}
