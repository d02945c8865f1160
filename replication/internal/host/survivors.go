package host

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// What an operator sees of a partition without a leader, and the word that recovers it.
// What happens then is in metadata/recover.go.

// Errors of Recover. But for ErrRecoveryWaits nothing was changed.
var (
	// ErrHasLeader: the partition is served.
	ErrHasLeader = errors.New("the partition has a leader")
	// ErrMayRun: a replica may run where nobody can stop it, and the operator has not
	// said that it does not.
	ErrMayRun = errors.New("replicas may still run")
	// ErrNotGone: the operator takes a broker for gone that answers.
	ErrNotGone = errors.New("the broker answers and stops its replica by itself")
	// ErrNoSurvivor: no replica is left that could go on, or not the one that was named.
	ErrNoSurvivor = errors.New("no replica is left that could go on")
	// ErrRecoveryWaits: the recovery has begun, and goes on by itself. This one comes
	// after a change.
	ErrRecoveryWaits = errors.New("the recovery has begun")
	// ErrNoMetadata: the metadata group, through which a partition is recovered, has no
	// leader itself.
	ErrNoMetadata = errors.New("the cluster's metadata has no quorum, and without it no partition can be recovered")
)

// ReplicaState is what is known of one replica. Its JSON travels between brokers, and to
// the operator: fields may be added, never renamed.
type ReplicaState struct {
	// Node is the broker that has it.
	Node metadata.NodeID `json:"node"`
	// Up: the broker answers.
	Up bool `json:"up"`
	// OtherDisk: the broker answers, and has another disk than the one that held the
	// replica.
	OtherDisk bool `json:"other_disk"`
	// OldLog: that other disk is a data folder that was reset, or an old copy, and still has a log
	// of the partition. It goes on only if the operator names it.
	OldLog bool `json:"old_log,omitempty"`
	// Failure is why it is out of its group, empty if it runs.
	Failure string `json:"failure,omitempty"`
	// Lost names it if that failure is ErrLostReplica, and its folder holds no record.
	Lost raft.ServerID `json:"lost_replica,omitempty"`
	// Leads: it is the ready leader.
	Leads bool `json:"leads"`
	// Confirmed: it leads, and a majority has said so since it was asked.
	Confirmed bool `json:"confirmed,omitempty"`
	// Members are those of its group, if it is Confirmed; none while that is being changed.
	Members []raft.ServerID `json:"members,omitempty"`
	// Missing: nothing is left of its log that could be opened.
	Missing bool `json:"missing,omitempty"`
	// Known: what follows is known. It is not of a replica that does not run: its log is
	// read when the recovery has begun.
	Known bool `json:"known"`
	// LastTerm and LastIndex are the last entry of its log.
	LastTerm  segment.Term  `json:"last_term"`
	LastIndex segment.Index `json:"last_index"`
	// Start is the first offset that it has, End the one after the last, and
	// HighWatermark what it knows to have been acknowledged.
	Start         segment.Offset `json:"log_start_offset"`
	End           segment.Offset `json:"log_end_offset"`
	HighWatermark segment.Offset `json:"high_watermark"`
}

// Survivors is what is left of a partition.
type Survivors struct {
	// Leader is NoLeader, or why there is nothing to recover.
	Leader metadata.NodeID
	// Recovering: a recovery is under way, and waits for the brokers in Waiting.
	Recovering bool
	Waiting    []metadata.NodeID
	// Replicas are all that the partition has, the preferred one first.
	Replicas []ReplicaState

	topic     *metadata.Topic
	partition metadata.Partition
	index     uint64 // of the view by which the brokers were asked
}

// Best is the replica whose log would go on: the longest, as far as is known.
func (s *Survivors) Best() (best ReplicaState, ok bool) {
	for _, r := range s.Replicas {
		longer := cmp.Or(cmp.Compare(r.LastTerm, best.LastTerm), cmp.Compare(r.LastIndex, best.LastIndex)) > 0
		if r.Known && r.LastIndex > 0 && (!ok || longer) {
			best, ok = r, true
		}
	}
	return best, ok
}

// stopsItself: its broker will stop the replica, and say so. Another one does not answer, or
// has another disk now, and a process may go on somewhere with the old one.
func (r ReplicaState) stopsItself() bool { return r.Up && !r.OtherDisk }

// MayRun are the brokers with a replica that nobody can stop from here, and of which
// nobody has said that it does not run.
func (s *Survivors) MayRun() (nodes []metadata.NodeID) {
	for _, r := range s.Replicas {
		if !r.stopsItself() && !slices.Contains(nodes, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// surveyTimeout bounds how long a broker may take to say what it has.
const surveyTimeout = 2 * time.Second

// Survivors asks all brokers that have a replica of a partition, from any node.
func (h *Host) Survivors(ctx context.Context, topic segment.TopicID, partition int32) (*Survivors, error) {
	caught, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	if err := h.meta.CaughtUp(caught); err != nil {
		return nil, fmt.Errorf("%w: %s", ErrNoMetadata, metagroup.Brief(err))
	}
	view, group := h.meta.View(), transport.GroupID{Topic: topic, Partition: partition}
	t, ok := view.Topic(topic)
	if !ok || partition < 0 || int(partition) >= len(t.Partitions) {
		return nil, &metadata.Refusal{Code: metadata.UnknownTopic, Detail: "no such partition"}
	}
	s := &Survivors{Leader: raftutil.NoLeader, topic: t, partition: t.Partitions[partition], index: view.Index()}
	if s.Recovering = s.partition.IsRecovering(); s.Recovering {
		for _, r := range s.partition.Recovery.Waiting {
			s.Waiting = append(s.Waiting, r.Node)
		}
	}
	members := s.partition.Members()
	s.Replicas = make([]ReplicaState, len(members))
	var work sync.WaitGroup
	for i, r := range members {
		work.Go(func() { s.Replicas[i] = h.askReplica(ctx, view, group, r) })
	}
	work.Wait()
	// The last that was heard of may have lost its replica since, and then says so itself.
	info, known := h.Leader(topic, partition)
	if known && !slices.ContainsFunc(s.Replicas, func(r ReplicaState) bool { return r.Node == info.Node && r.Up && r.Failure != "" }) {
		s.Leader = info.Node
	}
	for _, r := range s.Replicas {
		if r.Leads {
			s.Leader = r.Node
		}
	}
	return s, nil
}

// askReplica is the state of one replica.
func (h *Host) askReplica(ctx context.Context, view *metadata.View, group transport.GroupID, r metadata.Replica) ReplicaState {
	broker, registered := view.Broker(r.Node)
	if !registered {
		return ReplicaState{Node: r.Node, Failure: "no such broker is registered"}
	}
	said := h.askBroker(ctx, broker, group)
	if broker.Incarnation != r.NodeIncarnation {
		return ReplicaState{Node: r.Node, Up: h.Up(r.Node), OtherDisk: true, OldLog: said.Up && !said.Known && !said.Missing,
			Failure: "the broker has another disk now"}
	}
	return said
}

// askBroker is the state of whatever replica of a group a broker has now.
func (h *Host) askBroker(ctx context.Context, broker *metadata.Broker, group transport.GroupID) ReplicaState {
	if broker.Node == h.node.ID() {
		return h.replicaState(group)
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	// On a new connection: the one that is kept may not be there yet when the broker has
	// just started, and then its operator would be asked to call it gone.
	peer, reply, err := h.mux.CallAddress(ctx, h.meta.AddressOf(broker), transport.MethodReplicaState, raftutil.EncodeGroupAndNode(group, broker.Node))
	var said ReplicaState
	switch {
	case err != nil || peer.Node != broker.Node || peer.Incarnation != broker.Incarnation:
		return ReplicaState{Node: broker.Node, Failure: "the broker does not answer"}
	case json.Unmarshal(reply, &said) != nil:
		return ReplicaState{Node: broker.Node, Failure: "the broker's answer cannot be read"}
	}
	said.Node = broker.Node
	return said
}

// replicaState is that of the replica here.
func (h *Host) replicaState(group transport.GroupID) ReplicaState {
	s := ReplicaState{Node: h.node.ID(), Up: true}
	if err := h.ReplicaFailed(group.Topic, group.Partition); err != nil {
		s.Failure = err.Error()
	}
	p, ok := h.Partition(group.Topic, group.Partition)
	if !ok {
		s.Failure = cmp.Or(s.Failure, "it does not run")
		topic, exists := h.meta.View().Topic(group.Topic)
		if !exists {
			return s
		}
		dir := h.dir(datadir.Assignment{Topic: topic, Partition: group.Partition})
		s.Missing = !h.hasFolder(dir)
		if empty, _ := log.HalfMade(h.config.FS, dir); empty {
			s.Lost = h.lostHere(group)
		} else if s.Missing { // they may be the last copy of a record, and a recovery would pass them over
			s.Failure = "its segments have no manifest, and count only after millrace debug repair"
		}
		return s
	}
	l := p.Log()
	s.Known, s.Leads = true, p.Leadership().Ready
	s.LastTerm, s.LastIndex = l.LastTerm(), l.LastIndex()
	s.Start, s.End, s.HighWatermark = l.StartOffset(), l.NextOffset(), l.HighWatermark()
	return s
}

// handleReplicaState answers a peer's askReplica.
func (h *Host) handleReplicaState(r *transport.Request) {
	group, _, err := raftutil.DecodeGroupAndNode(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	state := h.replicaState(group)
	if p, ok := h.Partition(group.Topic, group.Partition); ok && state.Leads {
		members := p.CommittedIDs()
		ctx, cancel := context.WithTimeout(h.context, confirmTimeout)
		if state.Confirmed = p.Confirm(ctx, p.Leadership().Term) == nil; state.Confirmed {
			state.Members = members
		}
		cancel()
	}
	reply, err := json.Marshal(state)
	if err != nil {
		r.ReplyError(err)
		return
	}
	r.Reply(reply)
}

// Recover makes a partition that has lost the majority of its replicas go on with what
// one of them holds: that of a broker, or with NoLeader the longest log. gone are the
// brokers of which the operator says that no process runs their replica: those that do
// not answer, or have another disk now. What was acknowledged and is not in that log is
// lost. It returns the new leader once there is one; if ctx ends before, the recovery goes
// on by itself. While one waits, Recover can be called again, with more brokers gone.
func (h *Host) Recover(ctx context.Context, topic segment.TopicID, partition int32, from metadata.NodeID, gone []metadata.NodeID) (LeaderInfo, error) {
	s, err := h.Survivors(ctx, topic, partition)
	if err != nil {
		return LeaderInfo{}, err
	}
	if err := s.check(from, gone); err != nil {
		return LeaderInfo{}, err
	}
	change := &metadata.RecoverPartition{Topic: topic, Partition: partition, Seen: s.partition.Changed, View: s.index, From: from, Term: uint64(h.LastTerm(topic, partition))}
	if before := s.partition.Recovery; before != nil { // nobody who is left may have heard of its heir
		change.Term = max(change.Term, before.Term)
	}
	for i, r := range s.partition.Members() {
		if !s.Replicas[i].stopsItself() && slices.Contains(gone, r.Node) {
			change.Gone = append(change.Gone, r.Incarnation)
		}
		if !slices.ContainsFunc(change.Successors, func(s metadata.Successor) bool { return s.Node == r.Node }) {
			change.Successors = append(change.Successors, metadata.Successor{Node: r.Node, Incarnation: uint64(datadir.NewIncarnation())})
		}
	}
	if _, _, err := h.meta.Change(ctx, change); err != nil {
		return LeaderInfo{}, err
	}
	h.logger.Warn("an operator recovers a partition without a majority of its replicas", "topic", s.topic.Name, "partition", partition, "from", from, "gone", gone)
	if slices.ContainsFunc(s.Replicas, func(r ReplicaState) bool { return r.OldLog && r.Node == from }) {
		h.awaitOldLog(ctx, topic, partition)
	}
	return h.awaitRecovered(ctx, topic, partition)
}

// awaitOldLog gives a broker the time to tell of a log that is no replica's: the recovery does
// not name it among those that it waits for.
func (h *Host) awaitOldLog(ctx context.Context, topic segment.TopicID, partition int32) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	_ = h.meta.WaitView(ctx, func(view *metadata.View) bool { // awaitRecovered says how it stands
		t, exists := view.Topic(topic)
		return !exists || !t.Partitions[partition].IsRecovering()
	})
}

// check refuses what would be no recovery, or could make a second history.
func (s *Survivors) check(from metadata.NodeID, gone []metadata.NodeID) error {
	if s.Leader != raftutil.NoLeader {
		return fmt.Errorf("%w: broker %d", ErrHasLeader, s.Leader)
	}
	lost := map[metadata.NodeID]bool{} // whether a broker has a replica that it cannot stop
	for _, r := range s.Replicas {
		lost[r.Node] = lost[r.Node] || !r.stopsItself()
	}
	for _, node := range append(slices.Clone(gone), from) {
		if _, has := lost[node]; !has && node != raftutil.NoLeader {
			return &metadata.Refusal{Code: metadata.InvalidReplicas, Detail: fmt.Sprintf("broker %d has no replica of the partition", node)}
		}
	}
	for _, node := range gone {
		if !lost[node] {
			return fmt.Errorf("%w: broker %d", ErrNotGone, node)
		}
	}
	if err := CanGoOn(s.Replicas, from); err != nil && !s.Recovering {
		return err
	}
	if mayRun := slices.DeleteFunc(s.MayRun(), func(n metadata.NodeID) bool { return slices.Contains(gone, n) }); len(mayRun) > 0 {
		return fmt.Errorf("%w: on %s", ErrMayRun, raftutil.FormatBrokers(mayRun))
	}
	return nil
}

// CanGoOn says whether a recovery could begin with the log on broker from, or with any if that
// is NoLeader. The error is ErrNoSurvivor, and says what to do instead.
func CanGoOn(replicas []ReplicaState, from metadata.NodeID) error {
	var left, silent, old []metadata.NodeID
	for _, r := range replicas {
		if r.OldLog {
			old = append(old, r.Node)
		}
		if !r.Up && !slices.Contains(silent, r.Node) {
			silent = append(silent, r.Node)
		}
		if r.stopsItself() && !r.Missing && (!r.Known || r.LastIndex > 0) && !slices.Contains(left, r.Node) {
			left = append(left, r.Node)
		}
	}
	switch {
	case slices.Contains(old, from):
	case len(left) == 0 && len(silent) > 0:
		return fmt.Errorf("%w among the brokers that answer: start %s, where the log may still be", ErrNoSurvivor, raftutil.FormatBrokers(silent))
	case len(left) == 0 && len(old) > 0:
		return fmt.Errorf("%w, but broker %d still has a log from before it became a new incarnation: take it with --from %[2]d", ErrNoSurvivor, old[0])
	case len(left) == 0:
		return fmt.Errorf("%w: the partition can only be deleted with its topic", ErrNoSurvivor)
	case from != raftutil.NoLeader && !slices.Contains(left, from):
		return fmt.Errorf("on broker %d %w, but there is a log on %s", from, ErrNoSurvivor, raftutil.FormatBrokers(left))
	}
	return nil
}

// awaitRecovered waits until this node knows the leader of a recovered partition.
func (h *Host) awaitRecovered(ctx context.Context, topic segment.TopicID, partition int32) (LeaderInfo, error) {
	changed := make(chan struct{}, 1)
	defer h.WatchLeaders(changed)()
	defer h.meta.Watch(changed)()
	for {
		t, ok := h.meta.View().Topic(topic)
		if !ok {
			return LeaderInfo{}, &metadata.Refusal{Code: metadata.UnknownTopic, Detail: "the topic was deleted"}
		}
		recovery := t.Partitions[partition].Recovery
		info, known := h.Leader(topic, partition)
		if known && recovery != nil && recovery.Ended > 0 && uint64(info.Term) > recovery.Term {
			return info, nil
		}
		waits := fmt.Errorf("%w %s", ErrRecoveryWaits, waitsFor(recovery))
		if recovery != nil && recovery.Ended == 0 && len(recovery.Waiting) == 0 {
			return LeaderInfo{}, waits // for another word of the operator
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return LeaderInfo{}, waits
		case <-h.stop:
			return LeaderInfo{}, raftutil.ErrClosed
		}
	}
}

// waitsFor says why a recovery has not come to its end.
func waitsFor(r *metadata.Recovery) string {
	switch {
	case r == nil:
		return "and was not heard of here yet"
	case len(r.Waiting) > 0:
		var nodes []metadata.NodeID
		for _, w := range r.Waiting {
			nodes = append(nodes, w.Node)
		}
		return "and waits until the replica is stopped on " + raftutil.FormatBrokers(nodes)
	case r.Ended == 0:
		return "and no replica that was stopped has a log that can go on"
	}
	return "and the replica whose log goes on does not lead yet"
}
