package host

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
)

// A replica that lost its folder, its votes or its disk has forgotten what it voted for or
// acknowledged, and never speaks again (docs/internals/repair.md#replica-identity). To its group it
// is a voter that crashed and stays away, which Raft is made for. Another one takes its place, in
// these steps; whatever crashes between two of them, the next start goes on:
//
//  1. This node finds it lost: when it would open it, or when its manifest is gone under
//     the running process. Then it is closed first, so that nothing is acknowledged by it
//     any more. What is left of the folder stays where it is.
//  2. When another replica leads the group, the metadata is asked to give this node a new
//     one (ReplaceReplicas). Until then the folder may be the last copy that there is. So
//     the leader is asked, and has a majority confirm that it leads: that is one without
//     this replica, which says nothing any more.
//  3. The reconciler makes the new replica like any that comes to a group that is there:
//     its record is above the metadata index M. What is in its place goes to the
//     quarantine before. After a crash the folder is the old one, absent or half made, and
//     the record still above M, so that all is done again; once M has passed it, folder
//     and vote record are durable, and one that is missing is lost again.
//  4. The leader takes it in and drops the lost one (membership.go).
//
// Nothing that was acknowledged depends on the order of these: the new replica is another
// server to Raft, which counts for nothing until the group's own log says so.

const (
	// defaultLookInterval is how often a look is taken whether all folders are there.
	defaultLookInterval = 5 * time.Second
	// looksAtIdle is about how many replicas that were not written to each look is for: the
	// file system needs some microseconds for each. Among ten thousand, all had their turn
	// after two minutes.
	looksAtIdle = 500
	// maxReplaced is how many replicas one record replaces. Those of a record are made
	// together: one that cannot be made holds up the others.
	maxReplaced = 500
	// askedTogether is how many leaders are asked at a time: a disk that was replaced has
	// lost thousands of replicas, and one question after the other takes a round trip each.
	askedTogether = 256
	// replaceTimeout bounds how long the metadata group may take to replace some.
	replaceTimeout = 5 * time.Second
	// replaceInterval is how often it is tried for those without a leader, and asked for those
	// that may have left.
	replaceInterval = 2 * time.Second
	// confirmTimeout bounds how long a leader waits for its majority.
	confirmTimeout = 2 * time.Second
)

// failure is why a replica of this node is out of its group.
type failure struct {
	incarnation uint64 // of the replica
	err         error
}

// lostLoop has lost replicas replaced, looks for those that get lost while they run, and finds
// out which have left their groups while this broker was down.
func (h *Host) lostLoop() {
	look := time.NewTicker(cmp.Or(h.config.LookInterval, defaultLookInterval))
	defer look.Stop()
	ends := map[*replica.Replica]segment.Index{}
	for turn := 0; ; {
		var again <-chan time.Time
		if unreplaced, kept := h.replaceLost(), h.releaseLeft(); unreplaced || kept {
			again = time.After(replaceInterval)
		}
		select {
		case <-h.stop:
			return
		case <-again:
		case <-h.lost:
		case <-h.look:
			h.lookForLost(func(*replica.Replica) bool { return true })
		case <-look.C:
			turn++
			h.lookForLost(h.due(turn, ends))
		}
	}
}

// due tells for which replicas a look is: those that took something since the last one, which
// somebody may rest on, and some of the others in turn.
// ends has the log ends at the last look, and is brought up to date.
func (h *Host) due(turn int, ends map[*replica.Replica]segment.Index) func(*replica.Replica) bool {
	maps.DeleteFunc(ends, func(p *replica.Replica, _ segment.Index) bool {
		running, _ := h.Partition(p.ID().Topic, p.ID().Partition)
		return running != p
	})
	h.mu.RLock()
	turns := len(h.partitions)/looksAtIdle + 1
	h.mu.RUnlock()
	return func(p *replica.Replica) bool {
		last := p.Log().LastIndex()
		written := last != ends[p]
		if ends[p] = last; written {
			p.Log().Glance()
		}
		return written || hasTurn(p.ID(), turn, turns)
	}
}

// hasTurn spreads the partitions of one topic, and topics of one partition, over the turns.
func hasTurn(group transport.GroupID, turn, turns int) bool {
	return (int(group.Partition)+int(group.Topic[0])+turn)%turns == 0
}

// lookForLost finds what was removed under the running process. The files are held open, or
// were not needed for long, so that nothing else would tell.
func (h *Host) lookForLost(due func(*replica.Replica) bool) {
	restored, err := h.votes.Restore()
	switch {
	case errors.Is(err, votes.ErrFailed):
		h.fatal(err)
	case err != nil:
		h.logger.Error("could not look after votes.log; if it is gone, this broker's replicas are lost when it ends", "err", err)
	case restored:
		h.logger.Warn("votes.log was removed or changed by somebody else; it was written anew, and nothing is lost")
	}
	var gone []*replica.Replica
	for _, p := range h.All() {
		if due(p) && !h.hasFolder(p.Options().Dir) {
			gone = append(gone, p)
		}
	}
	if len(gone) == 0 {
		return
	}
	h.mu.Lock()
	h.gone = append(slices.DeleteFunc(h.gone, func(p *replica.Replica) bool { return slices.Contains(gone, p) }), gone...)
	h.mu.Unlock()
	syncutil.Signal(h.poke)
}

// hasFolder reports whether a replica's manifest is there, as far as can be told.
func (h *Host) hasFolder(dir string) bool {
	there, err := log.HasManifest(h.config.FS, dir)
	return there || err != nil
}

// fatalFor is what the replica in a folder does with a disk that can no longer be trusted.
// If somebody removed the folder, it is no fault of the disk that nothing can be made in it:
// the replica, which stops in any case, is lost, and the broker goes on.
func (h *Host) fatalFor(dir string) func(error) {
	return func(err error) {
		if errors.Is(err, fs.ErrNotExist) && !h.hasFolder(dir) {
			syncutil.Signal(h.look)
			return
		}
		h.fatal(err)
	}
}

// stopLost stops the replicas that must not speak any more: those of which the folder is
// gone, and those in whose place the metadata has put others. The reconciler calls it, which
// alone removes folders and registers votes: a term that a replica stores after that fails,
// and would end the broker.
func (h *Host) stopLost(view *metadata.View, topics []*metadata.Topic) {
	h.mu.Lock()
	gone := h.gone
	h.gone = nil
	h.mu.Unlock()
	stopped := slices.DeleteFunc(gone, func(p *replica.Replica) bool {
		_, exists := view.Topic(p.ID().Topic) // else it is deleted, and removed soon
		running, ok := h.Partition(p.ID().Topic, p.ID().Partition)
		return !exists || !ok || running != p
	})
	for p, topic := range h.runningOf(topics) {
		now, has := topic.Partitions[p.ID().Partition].On(h.node.ID())
		if has && transport.ServerID(now.Node, now.Incarnation) != p.ServerID() && !slices.Contains(stopped, p) {
			stopped = append(stopped, p)
		}
	}
	lost := fmt.Errorf("%w: its manifest was removed, it cannot be healed, or another replica takes its place", ErrLostReplica)
	for i, p := range stopped {
		if i == maxTold { // a whole disk that somebody removes holds thousands
			h.logger.Error("more replicas are lost and stopped", "replicas", len(stopped)-maxTold)
			break
		}
		h.logger.Error("replica is lost and stopped", "topic", p.Topic(), "partition", p.ID().Partition, "dir", p.Options().Dir, "err", lost)
	}
	syncutil.Parallel(stopped, func(p *replica.Replica) error {
		if err := p.Close(); err != nil {
			h.logger.Debug("closing a lost replica", "topic", p.Topic(), "partition", p.ID().Partition, "err", err)
		}
		h.setFailed(p.ID(), p.Options().Identity.Incarnation, lost)
		return nil
	})
}

// replaceLost asks for new replicas in the place of those that are lost and have a leader
// elsewhere; true if some have not been replaced yet.
func (h *Host) replaceLost() (waiting bool) {
	all := h.lostReplicas()
	view := h.meta.View() // second: an older one may lack a partition that was added
	asking, cancel := context.WithTimeout(h.context, replaceTimeout)
	defer cancel()
	var candidates []metadata.LostReplica
	for group, f := range all {
		topic, ok := view.Topic(group.Topic)
		if !ok || !slices.ContainsFunc(topic.Partitions[group.Partition].Replicas, func(r metadata.Replica) bool {
			return r.Node == h.node.ID() && r.Incarnation == f.incarnation
		}) {
			continue // deleted or replaced; or it is on its way out, and needs no successor
		}
		waiting = true
		leader, led := h.Leader(group.Topic, group.Partition)
		if led && leader.Node != h.node.ID() {
			candidates = append(candidates, metadata.LostReplica{Topic: group.Topic, Partition: group.Partition,
				Incarnation: f.incarnation, Successor: uint64(datadir.NewIncarnation())})
		}
	}
	var lost []metadata.LostReplica
	for i, err := range syncutil.ParallelUpTo(askedTogether, candidates, func(l metadata.LostReplica) error {
		group := transport.GroupID{Topic: l.Topic, Partition: l.Partition}
		if !h.repair.MayQuarantine(asking, group) {
			return errors.New("the replica cannot vouch for that now")
		}
		_, err := h.askLeader(asking, group)
		return err
	}) {
		if err == nil {
			lost = append(lost, candidates[i])
		}
	}
	slices.SortFunc(lost, func(a, b metadata.LostReplica) int {
		return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
	})
	for some := range slices.Chunk(lost, maxReplaced) {
		ctx, cancel := context.WithTimeout(h.context, replaceTimeout)
		_, _, err := h.meta.Change(ctx, &metadata.ReplaceReplicas{Node: h.node.ID(), NodeIncarnation: h.node.Incarnation(), Lost: some})
		cancel()
		if err != nil { // it may take effect all the same; the view tells
			h.logger.Warn("lost replicas could not be replaced yet", "replicas", len(lost), "err", err)
			return true
		}
		h.logger.Info("lost replicas are replaced: new ones learn everything from their groups", "replicas", len(some))
	}
	return waiting
}

// askLeader asks the broker that is known to lead a group whether it does now, with a majority.
// What it said before may be of an earlier process: that broker may have lost its replica too,
// and this one be the last copy.
func (h *Host) askLeader(ctx context.Context, group transport.GroupID) (said ReplicaState, err error) {
	leader, led := h.Leader(group.Topic, group.Partition)
	if !led {
		return said, replica.ErrNotLeader
	}
	if said, err = h.askPeer(ctx, leader.Node, group); err == nil && !said.Confirmed {
		err = replica.ErrNotLeader
	}
	return said, err
}

// askPeer is the state of a connected broker's replica.
func (h *Host) askPeer(ctx context.Context, node metadata.NodeID, group transport.GroupID) (said ReplicaState, err error) {
	reply, err := h.mux.Call(ctx, node, transport.Control, transport.MethodReplicaState, raftutil.EncodeGroupAndNode(group, node))
	if err == nil {
		err = json.Unmarshal(reply, &said)
	}
	return said, err
}

// SaidLost asks the broker of another replica whether that is lost with its log. It waits for
// surveyTimeout at most; no answer is a no.
func (h *Host) saidLost(group transport.GroupID, replica raft.ServerID) bool {
	node, _, err := transport.ParseServerID(replica)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(h.context, surveyTimeout)
	defer cancel()
	said, err := h.askPeer(ctx, node, group)
	return err == nil && said.Lost == replica && said.Missing
}

// lostHere names this node's replica of a group if it is lost.
func (h *Host) lostHere(group transport.GroupID) raft.ServerID {
	h.mu.RLock()
	f := h.failed[group]
	h.mu.RUnlock()
	if _, assigned := h.assignmentOf(group); !assigned || !errors.Is(f.err, ErrLostReplica) {
		return ""
	}
	return transport.ServerID(h.node.ID(), f.incarnation)
}

// lostReplicas are those that are out of their groups because they are lost.
func (h *Host) lostReplicas() map[transport.GroupID]failure {
	h.mu.RLock()
	defer h.mu.RUnlock()
	lost := map[transport.GroupID]failure{}
	for group, f := range h.failed {
		if errors.Is(f.err, ErrLostReplica) {
			lost[group] = f
		}
	}
	return lost
}

// reportFailed says which replicas could not be opened, and what becomes of them. Of a disk
// that was replaced thousands are lost for one reason: a few of them are named.
func (h *Host) reportFailed(opened []datadir.Assignment) {
	named := 0
	for _, a := range opened {
		h.mu.RLock()
		f, out := h.failed[a.Group()]
		h.mu.RUnlock()
		if !out {
			continue
		}
		err, next := f.err, "it stays out until an operator looks at it"
		if diskerr.Corruption(err) != nil && len(a.Topic.Partitions[a.Partition].Replicas) > 1 {
			next = "it is healed from the others, or replaced when they have a leader"
		}
		if errors.Is(err, ErrLostReplica) {
			next = "another takes its place when the others have a leader"
			if len(a.Topic.Partitions[a.Partition].Replicas) == 1 {
				next = "it was the only one: the partition has no leader; if its log is still there, millrace debug recover-partition goes on with it"
			} else if named++; named > maxTold {
				continue
			}
		}
		h.logger.Error("replica is out of its group", "topic", a.Topic.Name, "partition", a.Partition, "dir", h.dir(a), "err", err, "next", next)
	}
	if named > maxTold {
		h.logger.Error("more replicas are lost; others take their places when their groups have leaders", "replicas", named-maxTold)
	}
}

// forgetFailed lets go of failures that are over: the replica left this node, its topic was
// deleted, or another took its place, which can be made now.
func (h *Host) forgetFailed(view *metadata.View) (failed error) {
	for _, group := range h.failedReplicas() {
		var now metadata.Replica
		topic, has := view.Topic(group.Topic)
		if has {
			now, has = topic.Partitions[group.Partition].On(h.node.ID())
		}
		if !has { // what is left of its folder goes with the topic, or the next start finds it (left.go)
			if err := h.votes.Forget(group); err != nil {
				failed = errors.Join(failed, err)
				continue
			}
			h.forget(group)
			continue
		}
		h.mu.Lock()
		if now.Incarnation != h.failed[group].incarnation {
			delete(h.failed, group)
		}
		h.mu.Unlock()
	}
	return failed
}

// clearPlace makes room for a new replica's folder. What a crash left half made of this
// very replica goes; a lost one, or what nobody knows, is kept aside.
func (h *Host) clearPlace(a datadir.Assignment) error {
	dir := h.dir(a)
	identity, err := log.ReadIdentity(h.config.FS, dir)
	if diskerr.Transient(err) {
		return err
	}
	if !errors.Is(err, fs.ErrNotExist) && (err != nil || identity.Incarnation != a.Replica.Incarnation) {
		return h.quarantine(a.Topic.Name, filepath.Base(dir), "a lost replica's folder, in whose place there is a new one")
	}
	return h.removeHalfMade(a)
}
