package failover

import (
	"maps"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// A replica follows its leader until raft's timeout, also one that no longer leads. This file
// recognizes such leaders sooner.

// A peerReplica is another node's replica of a group. Each node reports only on its own, so one
// node's report never replaces another's.
type peerReplica struct {
	group transport.GroupID
	node  metadata.NodeID
}

// NotLeader records that a peer's replica of a group does not lead in term or any
// earlier one. A local replica that still follows it then counts as leaderless.
func (d *Detector) NotLeader(group transport.GroupID, by metadata.NodeID, term segment.Term) {
	d.mu.Lock()
	defer d.mu.Unlock()
	reply := peerReplica{group, by}
	d.notLeaders[reply] = max(d.notLeaders[reply], term)
}

// Elected records that a group has elected a leader in term. From the next scan on, a local replica
// that follows the leader of an earlier term counts as leaderless. NotLeader may never come for that
// one, because gossip drops the reports on earlier terms.
func (d *Detector) Elected(group transport.GroupID, term segment.Term) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.elected[group] = max(d.elected[group], term)
}

// findReplacedLeaders calls NotLeader for each local follower that has missed an election.
func (d *Detector) findReplacedLeaders() {
	d.mu.Lock()
	elected := d.elected
	d.elected = map[transport.GroupID]segment.Term{}
	d.mu.Unlock()

	for group, term := range elected {
		for _, c := range d.candidates(&group) {
			st, votes := c.VoterState()
			if !votes || st.Term >= term {
				continue
			}

			leader, _, err := raftgroup.ParseServerID(st.Leader)
			if err != nil {
				continue // it knows no leader
			}
			if st.Leader == st.Replica {
				continue // it is the replaced leader, and steps down by itself
			}
			d.NotLeader(group, leader, st.Term)
		}
	}
}

// polledByLeader reports whether a poll comes from the node of the leader that a replica follows. That
// node would not poll if it still led.
func polledByLeader(st raftutil.VoterState, from metadata.NodeID) bool {
	return st.Leader != st.Replica && raftutil.RunsOn(st.Leader, from)
}

// hasLiveLeader reports whether a replica follows a leader that is neither suspected nor known to
// have stepped down.
func (d *Detector) hasLiveLeader(st raftutil.VoterState) bool {
	node, _, err := raftgroup.ParseServerID(st.Leader)
	if err != nil {
		return false // it knows no leader
	}
	return d.hasLeader(st) && d.peers.Liveness(node) == transport.Present
}

// hasLeader reports whether a replica follows a leader that is not known to have stepped down.
func (d *Detector) hasLeader(st raftutil.VoterState) bool {
	node, _, err := raftgroup.ParseServerID(st.Leader)
	if err != nil {
		return false // it knows no leader
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	term, reported := d.notLeaders[peerReplica{st.Group, node}]
	return !reported || st.Term > term
}

// followingNonLeaders returns the replicas whose leader is known not to lead. It
// forgets a report once the replica has another leader or a later term.
func (d *Detector) followingNonLeaders() []Candidate {
	d.mu.Lock()
	replies := maps.Clone(d.notLeaders)
	d.mu.Unlock()
	var followers []Candidate
	for reply, term := range replies {
		found := false
		for _, c := range d.candidates(&reply.group) {
			if st, ok := c.VoterState(); ok && raftutil.RunsOn(st.Leader, reply.node) && !d.hasLeader(st) {
				followers = append(followers, c)
				found = true
			}
		}
		if !found {
			d.mu.Lock()
			if d.notLeaders[reply] == term { // otherwise the peer has reported a later term since
				delete(d.notLeaders, reply)
			}
			d.mu.Unlock()
		}
	}
	return followers
}
