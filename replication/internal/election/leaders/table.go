package leaders

import (
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Info is what brokers tell each other about a partition's leadership.
type Info struct {
	// Node is the leader, which is ready to serve. It is NoLeader after the leader has stepped
	// down.
	Node metadata.NodeID
	// Term is the term of that leadership, the Kafka leader epoch.
	Term segment.Term
	// InSync lists the nodes whose replicas hold every acknowledged record, the leader included, in
	// ascending order.
	InSync []metadata.NodeID
	// Voters lists the nodes whose replicas have a vote, in ascending order. It is empty if the leader has
	// not reported them. [Info.VotersOf] always has an answer.
	Voters []metadata.NodeID
}

// VotersOf returns the brokers that vote in the group of the partition that i is about. During a move
// only the leader knows them: a new replica gets its vote when it has caught up, and keeps it when it
// fails or its move is abandoned. Without the leader's word, a replica that is being added is taken to
// vote while it is in sync, and every other one always.
func (i Info) VotersOf(p metadata.Partition) (voters []metadata.NodeID) {
	adding, removing := p.Moves()
	isMoving := len(adding)+len(removing) > 0

	for _, node := range append(raftutil.NodesOf(p.Replicas), removing...) {
		votes := !slices.Contains(adding, node)
		if isMoving && len(i.Voters) > 0 {
			votes = slices.Contains(i.Voters, node)
		}

		if votes || slices.Contains(i.InSync, node) {
			voters = append(voters, node)
		}
	}
	return voters
}

// A table holds the last report on each group. The highest term wins. Within a term only that
// term's leader reports, and it numbers its reports, because two of its messages may be handled in
// either order.
type table struct {
	mu      sync.RWMutex
	leaders map[transport.GroupID]entry
}

// entry is the last report on a group.
type entry struct {
	Info
	by       metadata.NodeID // the author of the report: the leader of Term
	sequence uint64          // numbers the author's reports on this group in Term, from 1
	// doubted says that the connection to the leader broke after this report, and that it has not
	// upheld the report since. It may have restarted without its replica.
	doubted bool
}

func newTable() *table {
	return &table{leaders: map[transport.GroupID]entry{}}
}

// learn applies another node's report, and reports whether it was new.
func (t *table) learn(by metadata.NodeID, r report) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	known, ok := t.leaders[r.group]
	if ok && (r.info.Term < known.Term ||
		r.info.Term == known.Term && (by != known.by || r.sequence <= known.sequence)) {
		return false
	}
	t.leaders[r.group] = entry{Info: r.info, by: by, sequence: r.sequence}
	return true
}

// publish applies this node's own report on a partition that it leads or has led, and reports
// whether it was new.
func (t *table) publish(own metadata.NodeID, group transport.GroupID, info Info) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	known, ok := t.leaders[group]
	sequence := uint64(1)
	switch {
	case ok && info.Term < known.Term:
		return false
	case ok && info.Term == known.Term && (known.by != own ||
		info.Node == known.Node && slices.Equal(info.InSync, known.InSync) && slices.Equal(info.Voters, known.Voters)):
		return false
	case ok && info.Term == known.Term:
		sequence = known.sequence + 1
	}
	t.leaders[group] = entry{Info: info, by: own, sequence: sequence}
	return true
}

// get returns the last report on the group. A doubted leader does not count as in sync.
func (t *table) get(group transport.GroupID) (Info, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	entry, ok := t.leaders[group]
	if entry.doubted {
		entry.InSync = slices.DeleteFunc(slices.Clone(entry.InSync), func(n metadata.NodeID) bool { return n == entry.Node })
	}
	return entry.Info, ok
}

// doubt marks all claims of a peer whose connection broke.
func (t *table) doubt(peer metadata.NodeID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for group, entry := range t.leaders {
		if entry.Node == peer {
			entry.doubted = true
			t.leaders[group] = entry
		}
	}
}

// settle ends the doubt about the claims that were echoed to a peer, except those that it denied.
func (t *table) settle(peer metadata.NodeID, echoed, denied []report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, r := range slices.Concat(echoed, denied) {
		if entry, ok := t.leaders[r.group]; ok && entry.Node == peer && entry.Term == r.info.Term {
			entry.doubted = i >= len(echoed)
			t.leaders[r.group] = entry
		}
	}
}

// reportBy returns the last report on the group, and whether node made it.
func (t *table) reportBy(node metadata.NodeID, group transport.GroupID) (report, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	entry, ok := t.leaders[group]
	return report{group, entry.Info, entry.sequence}, ok && entry.by == node
}

// claimBy returns the last report on the group, and whether node claimed in it to lead.
func (t *table) claimBy(node metadata.NodeID, group transport.GroupID) (report, bool) {
	report, said := t.reportBy(node, group)
	return report, said && report.info.Node == node
}

// groupsToReport lists the groups that this node must report to a peer that has just connected:
// those on which it made the last report, and those that the peer last claimed to lead.
func (t *table) groupsToReport(own, peer metadata.NodeID) (groups []transport.GroupID) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for group, entry := range t.leaders {
		if entry.by == own || entry.by == peer && entry.Node == peer {
			groups = append(groups, group)
		}
	}
	return groups
}

// retract handles a peer's echo of this node's claim to lead, and reports whether it retracted the
// claim. The running process writes its reports to the table before it sends them, so a claim that
// is not there came from an earlier process, whose leadership ended with it.
//
// Two peers may echo different reports. A retraction numbered after the older one is not new to the
// peer that has the newer one, so this node then retracts again.
func (t *table) retract(own metadata.NodeID, r report) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	known, ok := t.leaders[r.group]
	newer := r.sequence > known.sequence || r.sequence == known.sequence && known.Node != own
	if ok && (r.info.Term < known.Term || r.info.Term == known.Term && (known.by != own || !newer)) {
		return false
	}
	t.leaders[r.group] = entry{Info: Info{Node: raftutil.NoLeader, Term: r.info.Term}, by: own, sequence: r.sequence + 1}
	return true
}

// forget drops a deleted group.
func (t *table) forget(group transport.GroupID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.leaders, group)
}

// forgetTopic drops all groups of a deleted topic.
func (t *table) forgetTopic(id segment.TopicID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.leaders, func(group transport.GroupID, _ entry) bool { return group.Topic == id })
}

// claimsOf returns the undoubted reports in which a node claims to lead.
func (t *table) claimsOf(node metadata.NodeID) (claims []report) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for group, entry := range t.leaders {
		if entry.Node == node && !entry.doubted {
			claims = append(claims, report{group, entry.Info, entry.sequence})
		}
	}
	return claims
}

// replace takes over the content of a table that is not used again, and reports whether that differs.
func (t *table) replace(next *table) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	same := maps.EqualFunc(t.leaders, next.leaders, func(a, b entry) bool { return a.Term == b.Term && a.sequence == b.sequence })
	t.leaders = next.leaders
	return !same
}
