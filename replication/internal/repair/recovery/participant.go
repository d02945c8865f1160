package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync/atomic"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/metadata"
)

// ErrBeingRecovered is why a replica does not run while its partition is being recovered.
var ErrBeingRecovered = replicaset.ErrBeingRecovered

// ParticipantConfig holds the dependencies of a Participant. All fields are required.
type ParticipantConfig struct {
	Node     *datadir.Node
	Votes    *votes.File
	Replicas *replicaset.Set
	Store    *replicastore.Store
	Metadata Metadata
	Leaders  Leaders
	Logger   *slog.Logger
	// Fatal stops the broker when the disk can no longer be trusted.
	Fatal func(error)
}

// Participant is one node's part in forced recoveries. It only compares the metadata with the local
// state, so any step can be repeated:
//
//   - The replicas are to stop. The node closes its replica, opens the log once to read its end,
//     and reports both to the metadata group.
//   - This node's log was chosen. Store.Create turns its directory into that of the recovery
//     replica.
//   - Another log was chosen. Once the recovery replica leads, Store.Create quarantines the
//     directory and creates an empty replica, which joins the group like any new one.
//
// The last step waits because the recovery replica may never lead: its disk can fail between its
// report and its first election. The partition can then be recovered again, from the directories
// that the other nodes still have in place.
//
// A crash at any point leaves a replica that the metadata knows to be stopped. This process, and
// each later one, reads the recovery before it runs a replica, because the reconciler runs none
// before its view holds the registration of its own start.
type Participant struct {
	config ParticipantConfig

	// reported holds, for each group, the recovery that has been told of the local replica. Only
	// Follow uses it.
	reported     map[transport.GroupID]question
	awaitsLeader atomic.Bool // see AwaitsLeader; atomic because MayCreate runs concurrently
}

// question is what a recovery asks of a node. The node reports anew when it changes.
type question struct {
	begun       uint64
	allowsEmpty bool
}

// NewParticipant returns a Participant.
func NewParticipant(config ParticipantConfig) *Participant {
	return &Participant{config: config, reported: map[transport.GroupID]question{}}
}

// Follow takes the next step in each recovery among the topics. Only the reconciler may call it.
func (r *Participant) Follow(ctx context.Context, topics []*metadata.Topic) error {
	var failed []error
	r.awaitsLeader.Store(false) // MayCreate sets it again
	for _, topic := range topics {
		for i, p := range topic.Partitions {
			a := datadir.Assignment{Topic: topic, Partition: int32(i)}
			switch {
			case p.Recovery == nil:
			case p.IsRecovering():
				if err := r.stopAndReport(ctx, a); err != nil {
					failed = append(failed, fmt.Errorf("stop the replica of %s/%d, which is being recovered: %w", topic.Name, i, err))
				}
			default:
				r.finish(a)
			}
		}
	}
	return replicastore.JoinErrors(failed)
}

// stopAndReport stops the local replica and reports the end of its log to the metadata group.
func (r *Participant) stopAndReport(ctx context.Context, a datadir.Assignment) error {
	c, p := &r.config, a.Topic.Partitions[a.Partition]
	local, assigned := p.On(c.Node.ID())
	asked := question{begun: p.Recovery.Begun, allowsEmpty: p.Recovery.From == tags.FromEmptyLog}
	if !assigned || r.reported[a.Group()] == asked {
		return nil
	}
	r.closeReplica(a.Group())
	// The failure keeps the reconciler from opening the replica.
	c.Replicas.SetFailed(a.Group(), replicaset.Failure{Incarnation: local.Incarnation, Err: ErrBeingRecovered})

	report, err := r.readStopped(a)
	if err == nil && asked.allowsEmpty && report.End.LastIndex == 0 {
		a.Replica = local
		report, err = r.startEmpty(a)
	}
	if err != nil {
		// The recovery waits for this broker, so health has to name what holds it up.
		c.Replicas.SetFailed(a.Group(), replicaset.Failure{Incarnation: local.Incarnation, Err: fmt.Errorf("%w: %w", ErrBeingRecovered, err)})
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, timing.MetadataChange)
	defer cancel()
	if _, _, err := c.Metadata.Change(ctx, report); err != nil {
		return err
	}
	r.reported[a.Group()] = asked
	c.Logger.Warn("a replica was stopped, since its partition is being recovered", "topic", a.Topic.Name, "partition", a.Partition,
		"dir", c.Store.Dir(a), "last_term", report.End.LastTerm, "last_index", report.End.LastIndex)
	return nil
}

// startEmpty gives a node that has no readable log an empty one, and returns the report of that.
func (r *Participant) startEmpty(a datadir.Assignment) (*metadata.ReplicaStopped, error) {
	err := r.config.Store.CreateEmpty(a)
	if err != nil {
		return nil, err
	}
	return r.readStopped(a)
}

// closeReplica stops the local replica of a group, if it runs. When it returns, no vote or
// acknowledgement of that replica is in flight.
func (r *Participant) closeReplica(group transport.GroupID) {
	p, running := r.config.Replicas.Get(group)
	if !running {
		return
	}
	r.config.Replicas.Remove(group)
	if err := p.Close(); err != nil { // its raft instance has stopped regardless
		r.config.Logger.Warn("closing a replica of a partition that is recovered", "topic", p.Topic(), "partition", group.Partition, "err", err)
	}
}

// readStopped reads the end of the local log, whichever replica of the partition it belongs to.
// Even a replica that was kept out of the group for losing its votes can be the survivor.
func (r *Participant) readStopped(a datadir.Assignment) (*metadata.ReplicaStopped, error) {
	c := &r.config
	report := &metadata.ReplicaStopped{
		Topic: a.Topic.ID, Partition: a.Partition, Begun: a.Topic.Partitions[a.Partition].Recovery.Begun,
		NodeIncarnation: c.Node.Incarnation(), Term: uint64(c.Leaders.LastTerm(a.Topic.ID, a.Partition)),
		End: metadata.ReplicaEnd{Node: c.Node.ID()},
	}
	if term, err := c.Votes.Group(a.Group()).GetUint64(votes.KeyCurrentTerm); err == nil {
		report.Term = max(report.Term, term)
	}
	l, err := c.Store.OpenStopped(a, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return report, nil
	}
	if err != nil {
		return report, r.handleReadError(a, err)
	}
	report.End.Incarnation, report.End.LastTerm, report.End.LastIndex = l.Identity().Incarnation, uint64(l.LastTerm()), uint64(l.LastIndex())
	if err := l.Close(); err != nil {
		report.End = metadata.ReplicaEnd{Node: c.Node.ID()}
		return report, r.handleReadError(a, err)
	}
	return report, nil
}

// handleReadError returns nil if a log is merely corrupt, so that the recovery continues without
// it.
func (r *Participant) handleReadError(a datadir.Assignment, err error) error {
	switch {
	case errors.As(err, new(*log.FatalError)):
		r.config.Fatal(err)
		return err
	case diskerr.Inconclusive(err):
		return err
	}
	r.config.Logger.Error("the log of a stopped replica cannot be read; it is kept", "topic", a.Topic.Name, "partition", a.Partition,
		"dir", r.config.Store.Dir(a), "err", err)
	return nil
}

// finish clears the way for the replica that an ended recovery assigns to this node.
func (r *Participant) finish(a datadir.Assignment) {
	c, group, p := &r.config, a.Group(), a.Topic.Partitions[a.Partition]
	delete(r.reported, group)
	if running, ok := c.Replicas.Get(group); ok && running.ReplacedBy(p) {
		// The replica kept running while the operator took its broker for gone. Its peers have
		// ignored it since, but it may hold the only copy of some records.
		r.closeReplica(group)
	}
	if local, ok := p.On(c.Node.ID()); ok && local.Index == p.Recovery.Ended && c.Node.MayMake(local.Index) {
		c.Replicas.ClearFailure(group) // the failure was that of the previous replica
	}
}

// MayCreate returns an error while an empty replica of a recovered partition must not be created,
// because the recovery replica does not lead yet. The wait is a creation error so that the node
// records this replica as not created when it creates replicas of later metadata records.
func (r *Participant) MayCreate(a datadir.Assignment) error {
	recovery := a.Topic.Partitions[a.Partition].Recovery
	if recovery == nil || a.Replica.Index != recovery.Ended {
		return nil
	}
	r.awaitsLeader.Store(true)
	// A term alone proves nothing: a leadership that ended before it was ready has one too.
	if leader, ok := r.config.Leaders.Leader(a.Topic.ID, a.Partition); ok && uint64(leader.Term) > recovery.Term {
		return nil
	}
	return fmt.Errorf("%w; it is known, and does not lead yet", ErrBeingRecovered)
}

// AwaitsLeader reports whether MayCreate has depended on a partition's leader since the last
// Follow. If so, the reconciler must make another pass when a leadership changes.
func (r *Participant) AwaitsLeader() bool { return r.awaitsLeader.Load() }
