package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/planted"
)

// Errors that keep a replica out of its group. Nothing is deleted for them.
var (
	// ErrLostReplica: the metadata says that this node has the replica, and the folder or the vote
	// record is not there, or belongs to another incarnation. Such a replica forgot what it
	// acknowledged or voted for, and must not speak for its old self
	// (docs/internals/repair.md#replica-identity). Another one takes its place, see lost.go.
	ErrLostReplica = errors.New("the replica's folder or vote record is lost")
	// ErrVotesInDoubt: the end of the file of votes was cut at a place where a vote
	// may have been that somebody was promised (see votes.File). The replica might vote
	// twice in a term, so it counts as lost.
	ErrVotesInDoubt = errors.New("the replica's last vote may be lost")
	// ErrReplacedDisk: the metadata group found this disk to be an old copy.
	ErrReplacedDisk = errors.New("the data folder is no longer the broker it was")
)

func (h *Host) dir(a datadir.Assignment) string { return a.Dir(h.config.DataDir) }

func (h *Host) topicsDir() string { return filepath.Join(h.config.DataDir, "topics") }

// reconcileLoop drives what this node has toward what the metadata says.
func (h *Host) reconcileLoop() {
	defer h.workers.Done()
	changed := make(chan struct{}, 1)
	defer h.meta.Watch(changed)()
	retry := time.NewTimer(0)
	defer retry.Stop()
	pause := reconcileRetry
	for {
		select {
		case <-h.stop:
			return
		case <-changed:
		case <-h.poke:
			h.followed = nil
		case <-retry.C:
		}
		err := h.reconcile(h.meta.View())
		if err == nil {
			pause = reconcileRetry
			continue
		}
		if diskerr.Fatal(err) {
			h.fatal(err)
			return
		}
		h.logger.Error("replicas do not match the metadata yet", "again_in", pause, "err", err)
		retry.Reset(pause)
		pause = min(2*pause, reconcileRetryMost)
	}
}

const (
	// reconcileRetry is how long to wait after a replica could not be made, opened
	// or removed (no space, for example); twice as long each time that follows, up
	// to reconcileRetryMost.
	reconcileRetry     = time.Second
	reconcileRetryMost = 10 * time.Second
)

// maxTold bounds how many failures of one kind an error names.
const maxTold = 5

// several joins the failures of many replicas: a few of them and how many they are.
func several(errs []error) error {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if i := slices.IndexFunc(errs, diskerr.Fatal); i > 0 { // it must be among those that are named
		errs[0], errs[i] = errs[i], errs[0]
	}
	if more := len(errs) - maxTold; more > 0 {
		errs = append(errs[:maxTold:maxTold], fmt.Errorf("and %d more replicas", more))
	}
	return errors.Join(errs...)
}

// reconcile makes, opens and removes replicas. It is called by one goroutine. It looks at
// the topics that are others than when everything was as it should be last: most changes of
// the metadata are about one topic, or none, among thousands.
func (h *Host) reconcile(view *metadata.View) error {
	if registered, err := h.registered(view); err != nil || !registered {
		return err
	}
	if h.followed != nil && h.followed.BrokerConfigsVersion() != view.BrokerConfigsVersion() {
		h.followed = nil // they are the defaults of all topics
	}
	topics := view.TopicsSince(h.followed)
	h.followed = nil
	err := h.follow(view, topics)
	if err == nil {
		h.followed = view
	}
	return err
}

// follow is reconcile for these topics of the view, ascending by their index.
func (h *Host) follow(view *metadata.View, topics []*metadata.Topic) error {
	defer h.reportAside()
	defer h.configureLogs(view, topics)     // last: also of what is opened here
	recovered := h.followRecoveries(topics) // before anything is opened, and before anything that left is removed
	h.stopLost(view, topics)
	left := h.forgetFailed(view)
	if h.caughtUp.Load() { // first: a new replica may come in the place of one that left
		left = errors.Join(left, h.removeLeft(view, topics))
	}
	h.assign(topics)
	created, opened := h.missing(topics)
	// What cannot be made or removed must not hold up what is there, nor each other:
	// on a full disk deletions make room. It is tried again.
	made, retry := h.create(created)
	unopened := h.open(append(opened, made...))
	retry = errors.Join(recovered, left, retry, unopened)
	if !h.caughtUp.Load() {
		return retry
	}
	retry = errors.Join(retry, h.removeDeleted(view))
	if unopened != nil { // what was not opened was not recovered
		return retry
	}
	select {
	case <-h.settled:
		return retry
	default:
	}
	if err := h.setUnknownAside(view); err != nil {
		return errors.Join(retry, fmt.Errorf("set unknown folders aside: %w", err))
	}
	if len(h.failedReplicas()) == 0 { // what was not opened was not recovered
		if err := h.node.RecordBoot(); err != nil {
			return errors.Join(retry, err)
		}
	}
	close(h.settled)
	return retry
}

// registered reports whether this very process is known to the metadata group. Before that no
// replica may speak: the disk may be an old copy that has forgotten votes and acknowledgements,
// which only the registered start counter tells (docs/internals/metadata.md). That this start is
// registered does not suffice: the process that ran after the copy was made may have been the one.
// A disk that turns out to be another one while its replicas run ends the process, because they
// spoke for the old one.
func (h *Host) registered(view *metadata.View) (bool, error) {
	own := h.node.Incarnation()
	if h.speaking != 0 && h.speaking != own {
		h.fatal(fmt.Errorf("%w: it was incarnation %s and is now %s: start the broker again", ErrReplacedDisk, h.speaking, own))
		return false, ErrReplacedDisk
	}
	if h.speaking == own {
		return true, nil
	}
	broker, ok := view.Broker(h.node.ID())
	if !ok || broker.Incarnation != own || broker.Session != h.meta.Session() {
		return false, nil
	}
	h.speaking = own
	return true, nil
}

// missing lists the assignments that have no partition yet: those that were never
// made are new; of the others the replica must exist.
func (h *Host) missing(topics []*metadata.Topic) (created, opened []datadir.Assignment) {
	for _, topic := range topics {
		for i, p := range topic.Partitions {
			replica, ok := p.On(h.node.ID())
			a := datadir.Assignment{Topic: topic, Partition: int32(i), Replica: replica}
			switch {
			case !ok || h.has(a.Group()):
			case h.node.MayMake(a.Since()) && replica.NodeIncarnation == h.node.Incarnation():
				created = append(created, a)
			default:
				opened = append(opened, a)
			}
		}
	}
	return created, opened
}

func (h *Host) logOptions(a datadir.Assignment) log.Options {
	policy := h.policy(h.meta.View(), a.Topic) // until configureLogs
	return log.Options{
		FlushInterval: policy.FlushInterval, Flusher: h.flusher, Checkpointer: h.checkpointer,
		FS:  h.logs,
		Dir: h.dir(a),
		Identity: log.Identity{Cluster: h.node.ClusterID(), Topic: a.Topic.Name, TopicID: a.Topic.ID,
			Partition: a.Partition, Incarnation: a.Replica.Incarnation},
		SegmentBytes: policy.SegmentBytes,
		SegmentAge:   policy.SegmentAge,
		SameBoot:     h.node.SameBoot(),
		CleanStop:    h.node.CleanStop(),
		Cache:        h.cache,
		Damaged:      h.repair.Report,
		Files:        h.files,
		Logger:       h.logger,
	}
}

// segmentBytes is the topic's segment.bytes, Kafka's default if unset.
func segmentBytes(topic *metadata.Topic) int64 {
	n, err := strconv.ParseInt(topic.Configs["segment.bytes"], 10, 64)
	if err != nil || n <= 0 {
		return 1 << 30
	}
	return n
}

// openTogether is how many replicas are opened side by side. After a crash each waits for several
// syncs, and so many can share them (package vfs, Schedule).
const openTogether = 64

// open starts the replicas that should exist; one that cannot start stays out of
// its group, and says so, while all others go on. One that only lacks space or
// descriptors is tried again.
func (h *Host) open(opened []datadir.Assignment) error {
	defer h.reportFailed(opened)
	return several(syncutil.ParallelUpTo(openTogether, opened, func(a datadir.Assignment) error {
		p, err := h.openReplica(a)
		if errors.Is(err, segment.ErrNewerFormat) { // brought in from elsewhere, or FORMAT would have told
			err = fmt.Errorf("open replica %s: %w", h.dir(a), err)
			h.fatal(err)
			return err
		}
		if diskerr.Transient(err) || diskerr.Fatal(err) {
			return fmt.Errorf("open replica %s/%d: %w", a.Topic.Name, a.Partition, err)
		}
		if err != nil {
			h.setFailed(a.Group(), a.Replica.Incarnation, err)
			return nil
		}
		h.setPartition(p)
		return nil
	}))
}

func (h *Host) openReplica(a datadir.Assignment) (*replica.Replica, error) {
	if a.Log != nil {
		return replica.Start(h.partitionConfig(a, a.Log))
	}
	if planted.NoIncarnation {
		if err := h.makeLostAnew(a); err != nil {
			return nil, err
		}
	}
	if a.Replica.NodeIncarnation != h.node.Incarnation() {
		return nil, fmt.Errorf("%w: the metadata names another incarnation of this node, whose disk was replaced", ErrLostReplica)
	}
	if h.votes.InDoubt(a.Group()) {
		return nil, fmt.Errorf("%w: %w: the end of votes.log was damaged and cut; what was cut is kept as votes.log%s",
			ErrLostReplica, ErrVotesInDoubt, votes.TornSuffix)
	}
	incarnation, voted := h.votes.Incarnation(a.Group())
	if !voted || incarnation != a.Replica.Incarnation {
		return nil, fmt.Errorf("%w: votes.log has no record of incarnation %016x", ErrLostReplica, a.Replica.Incarnation)
	}
	identity, err := log.ReadIdentity(h.config.FS, h.dir(a))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: no folder", ErrLostReplica)
	}
	if err != nil {
		return nil, err
	}
	if identity.Incarnation != a.Replica.Incarnation || identity.Cluster != h.node.ClusterID() {
		return nil, fmt.Errorf("%w: the folder belongs to cluster %s, incarnation %016x", ErrLostReplica, identity.Cluster, identity.Incarnation)
	}
	l, err := log.Open(h.logOptions(a))
	if err != nil {
		return nil, err
	}
	if err := h.repair.CheckEnd(a, l); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if l.Recovery().CutBytes > 0 {
		h.torn.Add(1)
	}
	return replica.Start(h.partitionConfig(a, l))
}

// removeDeleted removes the replicas of deleted topics and tells the metadata.
func (h *Host) removeDeleted(view *metadata.View) (failed error) {
	for record := range view.Deletions() {
		if !slices.Contains(record.Waiting, h.node.ID()) {
			continue
		}
		for _, p := range h.partitionsOf(record.ID) {
			h.dropPartition(p.ID())
			if err := p.Close(); diskerr.Fatal(err) {
				return err
			} else if err != nil {
				h.logger.Warn("closing a deleted replica", "topic", record.Name, "err", err)
			}
		}
		h.leaders.ForgetTopic(record.ID) // who led it was told to all brokers, with a replica or without
		if err := h.removeFolders(record.Name, record.ID); err != nil {
			failed = errors.Join(failed, fmt.Errorf("remove deleted topic %s: %w", record.Name, err))
			continue
		}
		ctx, cancel := context.WithTimeout(h.context, 5*time.Second)
		_, _, err := h.meta.Change(ctx, &metadata.ConfirmDelete{Node: h.node.ID(), IDs: []segment.TopicID{record.ID}})
		cancel()
		if err != nil {
			return errors.Join(failed, fmt.Errorf("confirm the deletion of topic %s: %w", record.Name, err))
		}
	}
	return failed
}

// removeFolders deletes every local folder of the topic id, and before each its
// vote record: after a crash the folder is what is looked for.
func (h *Host) removeFolders(name string, id segment.TopicID) error {
	dir := filepath.Join(h.topicsDir(), name)
	names, err := h.config.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, folder := range names {
		partition, owner, ok := datadir.ParseReplicaDir(folder)
		if !ok || owner != id {
			continue
		}
		group := transport.GroupID{Topic: id, Partition: partition}
		if err := h.votes.Forget(group); err != nil {
			return err
		}
		if err := h.config.FS.RemoveAll(filepath.Join(dir, folder)); err != nil {
			return err
		}
		h.forget(group)
	}
	if err := h.config.FS.SyncDir(dir); err != nil {
		return err
	}
	if names, err = h.config.FS.List(dir); err == nil && len(names) == 0 {
		return h.config.FS.Remove(dir)
	}
	return nil
}

// setUnknownAside moves folders that the metadata does not know, and has no
// delete record for, into the quarantine: a folder nobody knows is not garbage.
// It runs once, after this start has caught up with the metadata leader.
func (h *Host) setUnknownAside(view *metadata.View) error {
	topics, err := h.config.FS.List(h.topicsDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, name := range topics {
		folders, err := h.config.FS.List(filepath.Join(h.topicsDir(), name))
		if err != nil {
			// A file, or the folder of another user: not ours, and no reason to wait.
			h.logger.Warn("left alone what is no topic's folder", "file", filepath.Join(h.topicsDir(), name), "err", err)
			continue
		}
		for _, folder := range folders {
			partition, id, ok := datadir.ParseReplicaDir(folder)
			if ok && (h.has(transport.GroupID{Topic: id, Partition: partition}) || deleted(view, id) || h.assigned(view, id, partition) || h.mayHaveLeft(view, name, id, partition)) {
				continue
			}
			if err := h.quarantine(name, folder, "the metadata does not know it"); err != nil {
				return err
			}
		}
	}
	return nil
}

func deleted(view *metadata.View, id segment.TopicID) bool {
	_, ok := view.Deletion(id)
	return ok
}

// assigned reports whether the metadata gives this node the replica. If it does not
// run and has not failed, it is still to be made.
func (h *Host) assigned(view *metadata.View, id segment.TopicID, partition int32) bool {
	topic, ok := view.Topic(id)
	return ok && int(partition) < len(topic.Partitions) &&
		slices.ContainsFunc(topic.Partitions[partition].Members(), func(r metadata.Replica) bool { return r.Node == h.node.ID() })
}

// quarantine sets a folder aside, which is never deleted.
func (h *Host) quarantine(topic, folder, why string) error {
	dir := filepath.Join(h.config.DataDir, "quarantine")
	from := filepath.Join(h.topicsDir(), topic, folder)
	to := filepath.Join(dir, topic+"-"+folder)
	for n := 1; ; n++ {
		_, err := h.config.FS.Stat(to)
		if errors.Is(err, fs.ErrNotExist) {
			break
		}
		if err != nil {
			return err
		}
		to = filepath.Join(dir, fmt.Sprintf("%s-%s.%d", topic, folder, n))
	}
	if err := datadir.Quarantine(h.config.FS, from, to); err != nil {
		return err
	}
	h.mu.Lock()
	h.aside[why] = append(h.aside[why], filepath.Base(to))
	h.mu.Unlock()
	return nil
}
