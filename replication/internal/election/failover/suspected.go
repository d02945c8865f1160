package failover

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// suspectedNode is the cause of the groups whose leader runs on a dead, silent or impaired node.
type suspectedNode struct {
	detector *Detector
	node     metadata.NodeID
}

func (suspectedNode) method() transport.Method { return transport.MethodSuspect }

// step is short, because all voters notice a dead node at about the same time.
func (suspectedNode) step() time.Duration { return timing.PeerGrace }

func (s suspectedNode) lasts() bool { return s.detector.suspects(s.node) }

// affected lists the replicas that follow a leader on the node, or none.
func (s suspectedNode) affected() (found []affectedGroup) {
	for _, c := range s.detector.candidates(nil) {
		group, leader := c.Follows()
		if leader == "" || raftutil.RunsOn(leader, s.node) {
			found = append(found, affectedGroup{group, c})
		} else {
			s.detector.forgetLeader(group)
		}
	}
	return found
}

// applies is true of a replica that follows a leader on the node, or has had no leader since it did.
func (s suspectedNode) applies(st raftutil.VoterState) (raft.ServerID, bool) {
	leader := s.detector.lastLeader(st)
	if !raftutil.RunsOn(leader, s.node) {
		return "", false
	}

	s.detector.rememberLeader(st.Group, leader)
	return leader, true
}

func (s suspectedNode) log(groups, agreed, elections int) {
	message := "a broker that led groups is down"
	liveness := s.detector.peers.Liveness(s.node)
	if liveness == transport.Present {
		message = "leaderships are taken from an impaired broker"
	}
	s.detector.logger.Info(message, "peer", int32(s.node), "verdict", liveness.String(),
		"groups", groups, "agreed", agreed, "elections", elections)
}

// handleSuspect responds to a peer that suspects leaders. It agrees only where this node suspects
// the same leader, and its replica has no other leader that is live.
func (d *Detector) handleSuspect(r *transport.Request) {
	suspected := map[metadata.NodeID]bool{}
	d.respond(r, func(from metadata.NodeID, s raftgroup.Suspicion, st raftutil.VoterState) bool {
		node, _, err := raftgroup.ParseServerID(s.Leader)
		if err != nil {
			return false
		}
		if _, known := suspected[node]; !known {
			suspected[node] = d.suspects(node)
			d.wakeProbe(node, from)
		}
		if !suspected[node] {
			return false
		}
		if !st.FollowsOnly(s.Leader) {
			// One of the two replicas has missed an election. If it is this one, a majority may need it.
			return !d.hasLiveLeader(st) || polledByLeader(st, from)
		}

		d.order.Await(s.Group)
		wasUnknown := st.Leader == "" && d.lastLeader(st) == ""
		d.rememberLeader(s.Group, s.Leader)
		if wasUnknown {
			// The replica has restarted and may be the first choice, for which the others now wait.
			d.hurryProbe(node)
		}
		return true
	})
}

// rememberLeader records a group's suspected leader, so that this node's probe includes the group
// although the local replica knows no leader. The first choice may have campaigned before the probe
// saw the group, or the replica may have restarted and not yet heard from the leader.
func (d *Detector) rememberLeader(group transport.GroupID, leader raft.ServerID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.suspectedLeaders[group] = leader
}

func (d *Detector) forgetLeader(group transport.GroupID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.suspectedLeaders, group)
}

// lastLeader returns the leader that a replica follows, or else the one that it has lost. Raft's
// own timeout may expire before a silent node is suspected. The replica then campaigns in vain for
// as long as the others follow that leader.
func (d *Detector) lastLeader(st raftutil.VoterState) raft.ServerID {
	if st.Leader != "" {
		d.forgetLeader(st.Group)
		return st.Leader
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return cmp.Or(d.suspectedLeaders[st.Group], st.LastLeader)
}
