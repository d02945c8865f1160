package leaders

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// inSyncInterval is how often leaders check whether a follower has lagged for too long. Every other
// change of the in-sync set is an event.
const inSyncInterval = 2 * time.Second

// role is the part of a replica that is published.
type role interface {
	ID() transport.GroupID
	Leadership() replica.Leadership
	LastLedTerm() segment.Term
	InSyncNodes(up func(metadata.NodeID) bool) []metadata.NodeID
	Voters() []metadata.Replica
}

// Publish reports the role of a local replica that leads or has led: to this node at once, and to
// the other brokers with the next gossip message.
func (t *Tracker) Publish(p *replica.Replica) {
	if !t.recordRole(p) {
		return
	}
	t.watchers.Notify()
	t.broadcast(p.ID())
}

// recordRole writes a replica's role to the table, and reports whether the table changed. It reads
// and writes under one lock. Otherwise another goroutine could publish the loss of the leadership
// in between, and the stale entry written after that would stay until the next election.
func (t *Tracker) recordRole(p role) bool {
	group, self := p.ID(), t.config.Node
	lock := t.publishLock(group)
	lock.Lock()
	defer lock.Unlock()
	l := p.Leadership()
	info := Info{Node: self, Term: l.Term}
	switch {
	case l.Ready:
		info.InSync = p.InSyncNodes(t.config.Peers.Up)
		info.Voters = votingNodes(p)
	case !l.Leader:
		// Report the end of a leadership even if it was never ready, and so never published. The
		// other replicas follow it, and would do so until raft's timeout.
		info = Info{Node: raftutil.NoLeader, Term: p.LastLedTerm()}
		if known, own := t.table.reportBy(self, group); own {
			info.Term = max(info.Term, known.info.Term)
		}
		if info.Term == 0 {
			return false
		}
	default:
		return false
	}
	return t.table.publish(self, group, info)
}

// votingNodes returns the nodes that vote in a leader's group, in ascending order.
func votingNodes(p role) []metadata.NodeID {
	nodes := raftutil.NodesOf(p.Voters())
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

func (t *Tracker) publishLock(group transport.GroupID) *sync.Mutex {
	return &t.publishing[(int(group.Partition)+int(group.Topic[0]))%len(t.publishing)]
}

// watchInSync republishes the in-sync sets of the partitions that this node leads, except
// those that are complete and stay so.
func (t *Tracker) watchInSync(ctx context.Context) {
	tick := time.NewTicker(inSyncInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := time.Now()
		for _, p := range t.config.Replicas.All() {
			if !p.Leadership().Ready {
				continue
			}
			if info, _ := t.table.get(p.ID()); len(info.InSync) != len(p.Assignment()) || !p.NoneLags(now) {
				t.Publish(p)
			}
		}
	}
}

// TellPeers sends a group-up message to the nodes of the other replicas, and lets the replica
// campaign if it needs no response from them.
func (t *Tracker) TellPeers(p *replica.Replica) {
	p.StandForElection()
	for _, r := range p.Assignment() {
		if link := t.linkTo(r.Node); link != nil {
			link.queueGroupUps(p.ID())
		}
	}
}

// broadcast queues this node's report on a group for all other brokers.
func (t *Tracker) broadcast(group transport.GroupID) {
	for _, link := range t.allLinks() {
		link.queueReports(group)
	}
}
