package replica

import (
	"slices"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// InSyncNodes lists the nodes of replicas that hold everything acknowledged, as far
// as this leader knows: itself, and followers that are connected and had all
// there was a moment ago.
func (p *Replica) InSyncNodes(up func(metadata.NodeID) bool) []metadata.NodeID {
	in := p.current()
	if in == nil {
		return nil
	}
	var nodes []metadata.NodeID
	matches := in.transport.Matches(p.Leadership().Term)
	for _, r := range p.Voters() {
		if p.isLost(r) {
			continue // what it acknowledged, it has no more
		}
		id := transport.ServerID(r.Node, r.Incarnation)
		if id == p.config.Local {
			nodes = append(nodes, r.Node)
			continue
		}
		match, known := matches[id]
		if known && up(r.Node) && match.InSync(time.Now()) {
			nodes = append(nodes, r.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// InSync counts the replicas in sync, zero unless this node leads.
func (p *Replica) InSync(up func(metadata.NodeID) bool) int {
	if !p.Leadership().Leader {
		return 0
	}
	return len(p.InSyncNodes(up))
}

// FollowerLag is the most records that a follower lacks, 0 unless this replica leads. Of one that
// has acknowledged nothing to this leader, it is only known that it lacks those of this term.
func (p *Replica) FollowerLag() (most int64) {
	in, role, l := p.current(), p.Leadership(), p.Log()
	if in == nil || !role.Ready {
		return 0
	}
	matches := in.transport.Matches(role.Term)
	if term, leads := in.leads(); !leads || segment.Term(term) != role.Term {
		return 0 // the matches are forgotten already
	}
	for _, r := range p.Assignment() {
		id := transport.ServerID(r.Node, r.Incarnation)
		if match, known := matches[id]; known {
			most = max(most, l.RecordsBehind(match.Index))
		} else if id != p.config.Local {
			_, begin, _ := l.OffsetForTerm(role.Term - 1)
			most = max(most, int64(l.NextOffset()-max(begin, l.StartOffset())))
		}
	}
	return most
}
