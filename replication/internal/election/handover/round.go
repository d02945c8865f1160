package handover

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/replication/internal/election/ranking"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// A round decides where this broker's leaderships go, during one pass over them. It does no I/O.
type round struct {
	config *Config
	led    []ledPartition

	leads     map[metadata.NodeID]int // how many partitions each broker leads
	preferred map[metadata.NodeID]int // of how many it is the preferred leader
	misses    map[metadata.NodeID]int // how many of those another broker leads
	// refusing are the brokers that have failed to take a leadership. They are offered no other in the
	// round, because each attempt holds a partition's writes for a moment.
	refusing map[metadata.NodeID]bool
}

// A ledPartition is one that this broker led when the round began.
type ledPartition struct {
	topic    string
	group    transport.GroupID
	replicas []metadata.Replica
}

func (p ledPartition) id() transport.GroupID      { return p.group }
func (p ledPartition) preferred() metadata.NodeID { return p.replicas[0].Node }

// survey begins a round.
func survey(c *Config) *round {
	r := &round{
		config: c, refusing: map[metadata.NodeID]bool{},
		leads: map[metadata.NodeID]int{}, preferred: map[metadata.NodeID]int{}, misses: map[metadata.NodeID]int{},
	}
	for topic := range c.View().Topics() {
		for i, assigned := range topic.Partitions {
			p := ledPartition{topic.Name, transport.GroupID{Topic: topic.ID, Partition: int32(i)}, assigned.Replicas}
			r.add(p)
		}
	}
	return r
}

// add counts one partition.
func (r *round) add(p ledPartition) {
	r.preferred[p.preferred()]++
	leader, known := r.config.Leaders.Leader(p.group.Topic, p.group.Partition)
	if !known {
		return
	}

	r.leads[leader.Node]++
	if leader.Node != p.preferred() {
		r.misses[p.preferred()]++
	}
	if leader.Node == r.config.Node {
		r.led = append(r.led, p)
	}
}

// canTake reports whether another broker could take a partition from this one now.
func (r *round) canTake(node metadata.NodeID, p ledPartition) bool {
	c := r.config
	leader, known := c.Leaders.Leader(p.group.Topic, p.group.Partition)
	stillLed := known && leader.Node == c.Node
	return stillLed && node != c.Node && !r.refusing[node] && c.Leaders.Up(node) && slices.Contains(leader.InSync, node)
}

// betterLeaders returns the brokers that rank before this one, and could take a partition.
// The best come first, and among equals those that lead the fewest partitions.
func (r *round) betterLeaders(p ledPartition) (nodes []metadata.NodeID) {
	c := r.config
	rank := c.Ranking.Of
	for _, replica := range p.replicas {
		node := replica.Node
		if rank(node) < rank(c.Node) && r.canTake(node, p) {
			nodes = append(nodes, node)
		}
	}

	slices.SortStableFunc(nodes, func(a, b metadata.NodeID) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(r.leads[a], r.leads[b]))
	})
	return nodes
}

// dueToReturn returns the partitions whose preferred replica is fit and could take them, and lacks
// more than the allowed percentage of its leaderships.
func (r *round) dueToReturn() (due []ledPartition) {
	for _, p := range r.led {
		to := p.preferred()
		lacksTooMany := r.misses[to]*100 > r.preferred[to]*r.config.Balance.Percentage
		if lacksTooMany && r.config.Ranking.Of(to) == ranking.Fit && r.canTake(to, p) {
			due = append(due, p)
		}
	}
	return due
}
