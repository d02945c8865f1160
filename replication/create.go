package replication

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"runtime"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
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
func (h *Host) create(created []assignment) (made []assignment, err error) {
	if len(created) == 0 {
		return nil, nil
	}
	errs := h.makeReplicas(created)
	for i, a := range created {
		if errs[i] != nil {
			errs[i] = fmt.Errorf("create replica %s/%d: %w", a.topic.Name, a.partition, errs[i])
		}
		h.setUnmade(a.group(), errs[i])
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
	if !mayPass(err) {
		// A second try may succeed and prove nothing, and with a lower index on
		// the disk the next start would make these replicas anew. (Where a file
		// or folder could not even be opened no sync has failed.)
		h.fatal(err)
	}
	return err
}

// closeOthers closes the logs that were made and are not to be used: they are made anew.
func closeOthers(created, made []assignment) {
	used := map[*log.Log]bool{}
	for _, a := range made {
		used[a.log] = true
	}
	for _, a := range created {
		if a.log != nil && !used[a.log] {
			_ = a.log.Close() // nobody relies on it
		}
	}
}

// sortMade tells which replicas may be opened after their making ended with these
// errors, what that makes of M, which was known, and which topics at or below it
// are not made. A topic counts as made with all of its replicas here, since its
// index stands for all of them. If more topics failed than can be named, those
// behind are held back.
func sortMade(known uint64, created []assignment, errs []error) (made []assignment, index uint64, unmade []uint64) {
	var failed []uint64
	for i, a := range created {
		if errs[i] != nil {
			failed = append(failed, a.since())
		}
	}
	slices.Sort(failed)
	failed = slices.Compact(failed)
	limit := uint64(math.MaxUint64)
	if len(failed) > maxUnmade {
		limit = failed[maxUnmade]
	}
	index = known
	for _, a := range created {
		if _, hasFailed := slices.BinarySearch(failed, a.since()); !hasFailed && a.since() < limit {
			made = append(made, a)
			index = max(index, a.since())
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
func (h *Host) makeReplicas(created []assignment) []error {
	places := make([]*assignment, len(created))
	for i := range created {
		places[i] = &created[i]
	}
	errs := h.makeFolders(places)
	voted := parallelUpTo(votesTogether, created, h.makeVotes)
	for i := range errs { // a record without a folder is replaced by the next try
		errs[i] = cmp.Or(errs[i], voted[i])
	}
	return errs
}

func (h *Host) makeFolders(places []*assignment) []error {
	oneByOne := func(a *assignment) error { return h.makeFolder(h.logs, a) }
	if len(places) < worthABatch {
		return parallel(places, oneByOne)
	}
	batch, err := h.logs.Batch()
	if err != nil {
		return slices.Repeat([]error{err}, len(places))
	}
	errs := parallel(places, func(a *assignment) error { return h.makeFolder(batch, a) })
	if err := batch.Settle(); err != nil {
		anybodys := errors.Is(err, vfs.ErrVolumeSync)
		if !anybodys && !mayPass(err) {
			h.fatal(err)
		}
		for i := range errs {
			errs[i] = cmp.Or(errs[i], err)
			closeOthers([]assignment{*places[i]}, nil)
			places[i].log = nil // no vote record for a folder that may not be there
		}
		if anybodys { // the folders are half made; the syncs of their new files decide
			h.logger.Warn("a sync of the whole volume failed: new replicas are made one by one", "err", err)
			return parallel(places, oneByOne)
		}
	}
	return errs
}

// makeFolder makes the folder of a new replica on a file system.
func (h *Host) makeFolder(fsys vfs.FS, a *assignment) error {
	if h.hasRun(*a) {
		return nil // it is opened as any other
	}
	if written, err := h.wasWritten(*a); written || err != nil {
		return err // it is opened as any other, and found to have lost its votes
	}
	if survivor, term, ok := a.topic.Partitions[a.partition].HeirOf(a.replica); ok {
		return h.adoptReplica(*a, survivor, term)
	}
	if err := h.awaitHeir(*a); err != nil {
		return err
	}
	if d := h.space.look(); d.Low && d.Free < spaceFloor {
		return h.space.refusal()
	}
	if a.replica.Index > 0 { // it comes to a group that is there, and learns everything from that
		if err := h.clearPlace(*a); err != nil {
			return err
		}
		l, err := log.Create(h.logOptions(*a))
		a.log = l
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
	a.log = l
	return bootstrap(l, *a)
}

// hasRun reports whether a replica that is to be made has run before, and this node forgot
// that: somebody has put an older node.json in the place of the last one. What it holds may be
// all that there is of acknowledged records.
func (h *Host) hasRun(a assignment) bool {
	made := uint64(0) // the term that it was made with; one that joins a group hears of the group's
	if _, term, heir := a.topic.Partitions[a.partition].HeirOf(a.replica); heir {
		made = uint64(term)
	} else if a.replica.Index == 0 {
		made = a.firstTerm()
	}
	return !planted.NoIncarnation && h.votes.Term(a.group(), a.replica.Incarnation) > made
}

// wasWritten is hasRun where the votes are lost too: the log of this very replica is there, with
// more than it may be made with: one entry, or for an heir those up to the term of its recovery.
func (h *Host) wasWritten(a assignment) (bool, error) {
	if planted.NoIncarnation {
		return false, nil
	}
	l, err := h.openStopped(a, a.replica.Incarnation)
	unread := errors.As(err, new(*fs.PathError)) && !errors.Is(err, fs.ErrNotExist)
	if unread || mayPass(err) || errors.Is(err, segment.ErrNewerFormat) || errors.As(err, new(*log.FatalError)) {
		return false, h.fatalStorage(err)
	}
	if err != nil {
		return false, nil // there is none, another's, or a half-made one
	}
	written := l.LastIndex() > 1
	if _, term, heir := a.topic.Partitions[a.partition].HeirOf(a.replica); heir {
		written = l.LastTerm() > term
	}
	return written, h.fatalStorage(l.Close())
}

// removeHalfMade removes what is in the place of a replica that is to be made. A damaged log
// cannot be opened any more than a half-made one: what has more than a first entry is kept aside.
func (h *Host) removeHalfMade(a assignment) error {
	dir := h.dir(a)
	half, err := log.HalfMade(h.config.FS, dir)
	if mayPass(err) { // else what cannot be read is kept
		return err
	}
	if !half {
		return h.quarantine(a.topic.Name, filepath.Base(dir), "a log that cannot be opened, in whose place there is a new one")
	}
	return h.config.FS.RemoveAll(dir)
}

// makeVotes writes a new replica into the file of votes; one without a log of its own has
// been there already, or was not made.
func (h *Host) makeVotes(a assignment) error {
	if a.log == nil {
		return nil
	}
	if err := h.registerVotes(a); err != nil || a.replica.Index > 0 {
		return err
	}
	return h.votes.Group(a.group()).SetUint64(votes.KeyCurrentTerm, a.firstTerm())
}

// registerVotes gives a new replica its place in the file of votes.
func (h *Host) registerVotes(a assignment) error {
	if h.votes.InDoubt(a.group()) { // by a crash while it was made before: it never gave a vote
		if err := h.votes.Forget(a.group()); err != nil {
			return err
		}
	}
	return h.votes.Register(a.group(), a.replica.Incarnation)
}

// firstTerm is the term that the partition's group begins in: above the last one announced
// for an older topic of the same name, so that clients that know no topic ids do not take the
// new leader for a stale one. A replica that has run has heard of a later one.
func (a assignment) firstTerm() uint64 { return max(1, a.topic.StartTerm) }

// bootstrap writes the group's first entry, the same on every replica, so that
// each of them can win the first election. It names those that it was created with,
// whatever is wanted by now: with others this replica could begin a second group. The
// metadata has them all until the group has reached another state; then it has had a
// leader, and the entry comes from that.
func bootstrap(l *log.Log, a assignment) error {
	p := a.topic.Partitions[a.partition]
	if p.Reached > 0 {
		return nil
	}
	first := slices.DeleteFunc(p.Members(), func(r metadata.Replica) bool { return r.Index > 0 })
	slices.SortFunc(first, func(a, b metadata.Replica) int { return cmp.Compare(a.Node, b.Node) }) // preferences change
	var members raft.Configuration
	for _, r := range first {
		id := transport.ServerID(r.Node, r.Incarnation)
		members.Servers = append(members.Servers, raft.Server{
			Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)})
	}
	return appendConfiguration(l, 1, members)
}

// appendConfiguration ends the log of a replica that does not run with an entry that says
// who is in its group.
func appendConfiguration(l *log.Log, term segment.Term, members raft.Configuration) error {
	store := &logStore{log: l, proposals: newProposalTable(), failed: func(error) {}, appended: func(*Proposal) {}}
	return store.StoreLog(&raft.Log{Index: uint64(l.LastIndex()) + 1, Term: uint64(term), Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(members)})
}

// parallel runs do for each item, a few at a time: opening a replica waits for
// the disk more than it computes.
func parallel[T any](items []T, do func(T) error) []error {
	return parallelUpTo(4*runtime.GOMAXPROCS(0), items, do)
}

// parallelUpTo is parallel with so many at a time.
func parallelUpTo[T any](limit int, items []T, do func(T) error) []error {
	errs := make([]error, len(items))
	slots := make(chan struct{}, limit)
	var wait sync.WaitGroup
	for i, item := range items {
		slots <- struct{}{}
		wait.Go(func() {
			defer func() { <-slots }()
			errs[i] = do(item)
		})
	}
	wait.Wait()
	return errs
}
