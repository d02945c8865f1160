package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
)

// This node's part in the recovery of a partition that has lost the majority of its
// replicas; metadata/recover.go has the whole of it, and survivors.go the operator's side.
// It only compares what the metadata says with what is here, so any step can be taken
// again:
//
//	the replicas are to stop       the one here is closed, its log opened once to see what
//	                               it holds, and both are said to the metadata
//	this node's log was chosen     adoptReplica makes its folder that of the new replica
//	another one was                once that one leads, the folder is set aside
//	                               (clearPlace), and an empty replica made, which joins
//	                               the group as any new one does
//
// The last one waits for the heir because that may never lead: its disk can break between
// its word and its first election. The partition can then be recovered once more, from
// what the others still have in place.
//
// A crash at any point of it leaves a replica that the metadata knows to be stopped: this
// process, and each later one, reads the recovery before it runs a replica, since it runs
// none before its view has the registration of its own start (registered).

// ErrBeingRecovered is why a replica does not run while its partition is being recovered.
var ErrBeingRecovered = errors.New("the partition is being recovered: its replicas are stopped until it is known whose log goes on")

// recoverTimeout bounds how long the metadata group may take to hear of a stopped replica.
const recoverTimeout = 5 * time.Second

// followRecoveries takes the next step in each recovery. It is the reconciler's.
func (h *Host) followRecoveries(topics []*metadata.Topic) error {
	var failed []error
	h.heirless.Store(false) // awaitHeir says so again
	for _, topic := range topics {
		for i, p := range topic.Partitions {
			a := datadir.Assignment{Topic: topic, Partition: int32(i)}
			switch {
			case p.Recovery == nil:
			case p.IsRecovering():
				if err := h.stopForRecovery(a); err != nil {
					failed = append(failed, fmt.Errorf("stop the replica of %s/%d, which is being recovered: %w", topic.Name, i, err))
				}
			default:
				h.endRecovery(a)
			}
		}
	}
	return several(failed)
}

// stopForRecovery stops the replica of this node and tells what it holds.
func (h *Host) stopForRecovery(a datadir.Assignment) error {
	p := a.Topic.Partitions[a.Partition]
	replica, here := p.On(h.node.ID())
	if !here || h.stoppedFor[a.Group()] == p.Recovery.Begun {
		return nil
	}
	h.closeReplica(a.Group())
	h.setFailed(a.Group(), replica.Incarnation, ErrBeingRecovered) // so nothing opens it
	said, err := h.stoppedReplica(a)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(h.context, recoverTimeout)
	defer cancel()
	if _, _, err := h.meta.Change(ctx, said); err != nil {
		return err
	}
	h.stoppedFor[a.Group()] = p.Recovery.Begun
	h.logger.Warn("a replica was stopped, since its partition is being recovered", "topic", a.Topic.Name, "partition", a.Partition,
		"dir", h.dir(a), "last_term", said.End.LastTerm, "last_index", said.End.LastIndex)
	return nil
}

// closeReplica stops a replica that runs here. When it returns no vote and no
// acknowledgement of it is on its way.
func (h *Host) closeReplica(group transport.GroupID) {
	p, runs := h.Partition(group.Topic, group.Partition)
	if !runs {
		return
	}
	h.dropPartition(group)
	if err := p.Close(); err != nil { // its raft instance has stopped all the same
		h.logger.Warn("closing a replica of a partition that is recovered", "topic", p.Topic(), "partition", group.Partition, "err", err)
	}
}

// stoppedReplica reads what the folder here holds, whichever replica of the partition it
// belongs to: also one that has lost its votes, and was kept out of the group for it, can
// be the one whose log goes on.
func (h *Host) stoppedReplica(a datadir.Assignment) (*metadata.ReplicaStopped, error) {
	said := &metadata.ReplicaStopped{Topic: a.Topic.ID, Partition: a.Partition, Begun: a.Topic.Partitions[a.Partition].Recovery.Begun,
		NodeIncarnation: h.node.Incarnation(), Term: uint64(h.LastTerm(a.Topic.ID, a.Partition)), End: metadata.ReplicaEnd{Node: h.node.ID()}}
	if term, err := h.votes.Group(a.Group()).GetUint64(votes.KeyCurrentTerm); err == nil {
		said.Term = max(said.Term, term)
	}
	l, err := h.openStopped(a, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return said, nil
	}
	if err != nil {
		return said, h.unreadable(a, err)
	}
	said.End.Incarnation, said.End.LastTerm, said.End.LastIndex = l.Identity().Incarnation, uint64(l.LastTerm()), uint64(l.LastIndex())
	if err := l.Close(); err != nil {
		said.End = metadata.ReplicaEnd{Node: h.node.ID()}
		return said, h.unreadable(a, err)
	}
	return said, nil
}

// unreadable is nil if a log is damaged: others go on without it.
func (h *Host) unreadable(a datadir.Assignment, err error) error {
	var fatal *log.FatalError
	switch {
	case errors.As(err, &fatal):
		h.fatal(err)
		return err
	case diskerr.Transient(err):
		return err
	}
	h.logger.Error("the log of a stopped replica cannot be read; it is kept", "topic", a.Topic.Name, "partition", a.Partition, "dir", h.dir(a), "err", err)
	return nil
}

// openStopped opens the log of a replica that does not run: that of an incarnation, or
// with 0 whichever is there.
func (h *Host) openStopped(a datadir.Assignment, incarnation uint64) (*log.Log, error) {
	identity, err := log.ReadIdentity(h.config.FS, h.dir(a))
	if err != nil {
		return nil, err
	}
	options := h.logOptions(a)
	if incarnation == 0 {
		incarnation = identity.Incarnation
	}
	if identity.Cluster != h.node.ClusterID() || identity.Incarnation != incarnation {
		return nil, fmt.Errorf("%w: the folder belongs to cluster %s, incarnation %016x", ErrLostReplica, identity.Cluster, identity.Incarnation)
	}
	options.Identity.Incarnation = incarnation
	options.SameBoot, options.CleanStop = false, false // it may have been opened before, and not closed
	return log.Open(options)
}

// endRecovery makes room for the replica that this node is to have now.
func (h *Host) endRecovery(a datadir.Assignment) {
	group, p := a.Group(), a.Topic.Partitions[a.Partition]
	delete(h.stoppedFor, group)
	if running, ok := h.Partition(group.Topic, group.Partition); ok && running.ReplacedBy(p) {
		// It ran on while the operator took its broker for gone. Nobody has listened to
		// it since, but what it holds may be all that is left of something.
		h.closeReplica(group)
	}
	if replica, here := p.On(h.node.ID()); here && replica.Index == p.Recovery.Ended && h.node.MayMake(replica.Index) {
		h.mu.Lock()
		delete(h.failed, group) // that was the one before
		h.mu.Unlock()
	}
}

// awaitHeir is an error while a new replica of a recovered partition must not be made yet,
// because the heir's group has no leader. The reconciler hears of one. It is an error
// of the making, so that the node remembers that this replica is not made, when others are
// that the metadata has later.
func (h *Host) awaitHeir(a datadir.Assignment) error {
	r := a.Topic.Partitions[a.Partition].Recovery
	if r == nil || a.Replica.Index != r.Ended {
		return nil
	}
	h.heirless.Store(true) // before the look, so that no news falls between
	// A term alone says nothing: a leadership that ended before it was ready has one, too.
	if leader, led := h.Leader(a.Topic.ID, a.Partition); led && uint64(leader.Term) > r.Term {
		return nil
	}
	return fmt.Errorf("%w; it is known, and does not lead yet", ErrBeingRecovered)
}

// adoptReplica makes the folder of the survivor that of its heir, which is then started
// as any new replica. The heir is alone in its group: its log ends with a configuration
// that says so, of a term above every other. What is before that entry is committed by
// it, whoever acknowledged it once.
//
// It goes on wherever an earlier try has ended, as MakeDir does: the entry is
// there if the log ends with the heir's term, which no other entry can have, and the
// folder's name tells whether it was adopted. The old replica cannot run in between.
func (h *Host) adoptReplica(a datadir.Assignment, survivor uint64, term segment.Term) error {
	identity, err := log.ReadIdentity(h.config.FS, h.dir(a))
	if err != nil {
		return fmt.Errorf("take over the log of replica %016x: %w", survivor, err)
	}
	if identity.Incarnation != a.Replica.Incarnation {
		if err := h.endAlone(a, survivor, term); err != nil {
			return fmt.Errorf("take over the log of replica %016x: %w", survivor, err)
		}
		options := h.logOptions(a)
		options.Identity.Incarnation = survivor
		if err := log.Adopt(options, a.Replica.Incarnation); err != nil {
			return h.fatalStorage(err)
		}
	}
	// Opened once more, so that its name is durable before the node knows it as made.
	l, err := h.openStopped(a, a.Replica.Incarnation)
	if err != nil {
		return h.fatalStorage(err)
	}
	end := l.NextOffset()
	// Whether something is missing at its end is no question any more: the operator has
	// taken it as it is.
	if err := errors.Join(l.SettleEnd(), l.Close()); err != nil {
		return h.fatalStorage(err)
	}
	if err := h.registerVotes(a); err != nil {
		return err
	}
	if err := h.votes.Group(a.Group()).SetUint64(votes.KeyCurrentTerm, uint64(term)); err != nil {
		return err
	}
	h.logger.Warn("the partition goes on with what this broker's replica held: records that were acknowledged behind its end may be lost",
		"topic", a.Topic.Name, "partition", a.Partition, "end_offset", end, "term", term)
	return nil
}

// endAlone appends the configuration of the heir to the survivor's log.
func (h *Host) endAlone(a datadir.Assignment, survivor uint64, term segment.Term) error {
	l, err := h.openStopped(a, survivor)
	if err != nil {
		return h.fatalStorage(err)
	}
	if l.LastTerm() != term {
		id := transport.ServerID(a.Replica.Node, a.Replica.Incarnation)
		alone := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)}}}
		err = replica.AppendConfiguration(l, term, alone)
	}
	return h.fatalStorage(errors.Join(err, l.Close()))
}

// fatalStorage ends the broker if the disk can no longer be trusted: the same files
// would be tried again, and the second try would prove nothing.
func (h *Host) fatalStorage(err error) error {
	var fatal *log.FatalError
	if errors.As(err, &fatal) {
		h.fatal(err)
	}
	return err
}
