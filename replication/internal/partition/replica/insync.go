package replica

import (
	"slices"
	"time"

	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// InSyncNodes returns the nodes whose replicas hold everything acknowledged, as far as this leader
// knows: its own, and those of connected followers that were caught up a moment ago, and vote.
func (p *Replica) InSyncNodes(up func(metadata.NodeID) bool) []metadata.NodeID {
	in := p.current()
	if in == nil {
		return nil
	}
	var nodes []metadata.NodeID
	matches := in.transport.Matches(p.Leadership().Term)
	for _, r := range p.Voters() {
		if p.isLost(r) {
			continue // it no longer has what it acknowledged
		}
		id := raftgroup.ServerID(r.Node, r.Incarnation)
		if id == p.config.Local {
			nodes = append(nodes, r.Node)
			continue
		}
		match, known := matches[id]
		if known && up(r.Node) && match.InSyncForClients(time.Now()) && p.peers.Votes(id) {
			nodes = append(nodes, r.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// NoneLags reports whether all followers of this leader are available and caught up. It is cheap,
// and may be false because of a former member.
func (p *Replica) NoneLags(now time.Time) bool {
	in := p.current()
	return in != nil && in.transport.AllInSync(now)
}

// firstResponse is how long a new leader takes it that a follower's first response is on its way.
const firstResponse = 250 * time.Millisecond

// InSync returns the number of in-sync replicas, or 0 unless this node leads. A leader is ready as
// soon as a majority has responded, so a new one also counts the running followers that have not yet.
func (p *Replica) InSync(up func(metadata.NodeID) bool) int {
	if !p.Leadership().Leader {
		return 0
	}

	nodes := p.InSyncNodes(up)
	if time.Since(*p.leaderSince.Load()) >= firstResponse {
		return len(nodes)
	}

	count := 0
	for _, r := range p.Voters() {
		runs := up(r.Node) && !p.isLost(r) && p.peers.Has(raftgroup.ServerID(r.Node, r.Incarnation))
		if runs || slices.Contains(nodes, r.Node) {
			count++
		}
	}
	return count
}

// FollowerLag returns the most records that any follower lacks, or 0 unless this replica leads. A
// follower that has acknowledged nothing to this leader is only known to lack this term's records.
func (p *Replica) FollowerLag() (most int64) {
	in, role, l := p.current(), p.Leadership(), p.Log()
	if in == nil || !role.Ready {
		return 0
	}
	matches := in.transport.Matches(role.Term)
	if term, leads := in.leads(); !leads || segment.Term(term) != role.Term {
		return 0 // the matches are already discarded
	}
	for _, r := range p.Assignment() {
		id := raftgroup.ServerID(r.Node, r.Incarnation)
		if match, known := matches[id]; known {
			most = max(most, l.RecordsBehind(match.Index))
		} else if id != p.config.Local {
			_, begin, _ := l.OffsetForTerm(role.Term - 1)
			most = max(most, int64(l.NextOffset()-max(begin, l.StartOffset())))
		}
	}
	return most
}
