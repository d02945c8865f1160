// Package nearest decides which replica serves a consumer that names its rack (KIP-392). Its main
// type is [Selector]:
//
//	selector := nearest.New(router, cluster, rackAware)
//	go selector.Run(ctx)
//	follower, found := selector.Choose(reader, replica) // on the leader
//	replica, ok := selector.Follow(reader)              // on any other broker
//
// A broker that does not serve the reader responds with [Selector.Leader]. It never responds with
// OFFSET_OUT_OF_RANGE unless it leads. The argument is in docs/internals/follower-reads.md.
package nearest

import (
	"slices"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
)

// Reader is a consumer with a rack, at its position in a partition.
type Reader struct {
	routing.PartitionID
	Offset  segment.Offset
	Epoch   int32 // the leader epoch that it knows, or -1
	Rack    string
	Session *network.Session
}

// Selector holds one broker's part, as leader and as follower. It is safe for concurrent use.
type Selector struct {
	router    *routing.Router
	peers     Peers
	rackAware bool
	outbox    outbox
	declines  declines
}

// New returns a Selector and registers its RPC. Unless rackAware is set, it chooses no follower.
func New(router *routing.Router, peers Peers, rackAware bool) *Selector {
	s := &Selector{router: router, peers: peers, rackAware: rackAware, outbox: outbox{wake: make(chan struct{}, 1)}}
	peers.Handle(replication.MethodReaders, s.handle)
	return s
}

func (s *Selector) inRack(node metadata.NodeID, rack string) bool {
	b, found := s.router.View().Broker(node)
	return found && b.Rack == rack
}

// Choose returns the follower to which the leader p sends a reader whose offset is in range.
func (s *Selector) Choose(r Reader, p routing.Partition) (metadata.NodeID, bool) {
	if !s.rackAware || s.inRack(s.router.Node(), r.Rack) {
		return 0, false
	}
	leader, _ := s.router.Leader(r.Topic, r.Partition)
	var near []metadata.NodeID
	for _, node := range leader.InSync {
		if s.inRack(node, r.Rack) && s.router.Serving(node) && !s.declines.has(r.PartitionID, node) &&
			!slices.Contains(s.router.Unreachable(s.router.View(), r.Session), int32(node)) {
			near = append(near, node)
		}
	}
	if len(near) == 0 {
		return 0, false
	}
	// A deferred follower is always behind a reader at the log's end. So the leader expedites it
	// first, and serves the reader itself until the follower has caught up.
	node := near[int(r.Partition)%len(near)]
	return node, p.Expedite(node, reportLifetime) >= r.Offset
}

// Sent reports whether a leader may have sent the reader to this broker, which does not lead. The
// leader's setting can differ from this broker's, but a reader that knows the leader's epoch has not
// come by mistake.
func (s *Selector) Sent(r Reader) bool {
	leader, _ := s.router.Leader(r.Topic, r.Partition)
	return s.rackAware || r.Epoch == int32(leader.Term)
}

// Leader returns where a follower sends a reader back to, or NoLeader if the reader must refresh
// its metadata. connected is false if the leader may be dead.
func (s *Selector) Leader(r Reader) (node metadata.NodeID, connected bool) {
	leader, connected := s.leaderOf(r)
	return leader.Node, connected
}

// leaderOf returns the last known leader, if that is another broker and has the reader's epoch.
func (s *Selector) leaderOf(r Reader) (leader replication.LeaderInfo, connected bool) {
	leader, connected = s.router.Leader(r.Topic, r.Partition)
	if leader.Term == 0 || leader.Node == replication.NoLeader || leader.Node == s.router.Node() ||
		r.Epoch >= 0 && r.Epoch != int32(leader.Term) {
		return replication.LeaderInfo{Node: replication.NoLeader}, false
	}
	return leader, connected && s.router.Serving(leader.Node)
}

// Follow returns the local replica if it may serve the reader as a follower.
func (s *Selector) Follow(r Reader) (routing.Partition, bool) {
	leader, connected := s.leaderOf(r)
	if self := s.router.Node(); !connected || !s.inRack(self, r.Rack) || !slices.Contains(leader.InSync, self) {
		return nil, false
	}
	p, runs := s.router.Replica(r.Topic, r.Partition)
	serves := runs && p.Readable() && !s.router.Stopping()
	s.outbox.add(leader, report{r.PartitionID, serves})
	return p, serves
}

// Decline asks the leader to send no readers for a while, after this follower has failed to read.
func (s *Selector) Decline(r Reader) {
	if leader, connected := s.leaderOf(r); connected {
		s.outbox.add(leader, report{r.PartitionID, false})
	}
}
