package metagroup

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// wakeAnnouncer starts another round of the instance's announcer.
func (in *instance) wakeAnnouncer() {
	syncutil.Signal(in.peerNews)
}

// announcer is the state of the loop that sends an instance's hellos. Only that loop uses it.
type announcer struct {
	group *Group
	in    *instance
	told  map[metadata.NodeID]transport.Peer // the connected incarnations that have had a hello
}

func newAnnouncer(m *Group, in *instance) *announcer {
	return &announcer{group: m, in: in, told: map[metadata.NodeID]transport.Peer{}}
}

// run announces that this replica runs, until the instance stops. That releases the calls that the
// peers' transports hold for it, and lets the longest log campaign as soon as a majority is up and
// none of it knows a leader (docs/internals/failover.md#group-up).
func (a *announcer) run() {
	m, in := a.group, a.in
	changed := make(chan struct{}, 1)
	defer m.Watch(changed)()
	defer m.config.Mux.WatchPeers(changed)()
	tick := time.NewTicker(maxRetry)
	defer tick.Stop()
	var campaigned time.Time
	for {
		m.forgetDisconnected()
		round := a.tellPeers()

		// A forced election skips the pre-vote, so this round's answers take its place. On older
		// hellos, a broker that is cut off would raise its term, and depose the leader at its return.
		mayCampaign := round.majorityAnswered && time.Since(campaigned) > m.config.Timings.Election
		if mayCampaign && m.campaignIfFirst(in) {
			campaigned = time.Now()
		}

		ticks := tick.C
		if !round.again {
			ticks = nil
		}
		select {
		case <-in.stopped:
			return
		case <-changed:
		case <-in.peerNews:
		case <-ticks:
		}
	}
}

// forgetDisconnected drops the recorded state of the peers that are no longer connected.
func (m *Group) forgetDisconnected() {
	for _, id := range m.peers.All() {
		if !m.connected(id) {
			m.peers.Forget(id)
		}
	}
}

// helloRound is the outcome of one round of hellos.
type helloRound struct {
	majorityAnswered bool // the voters that have answered are a majority with this replica
	again            bool // another round is due after maxRetry
}

// tellPeers sends a hello to each connected broker whose current incarnation has not had one. While
// this replica has no leader or is not a member, it sends one to all; as the leader, to each broker
// that is not a member yet.
func (a *announcer) tellPeers() helloRound {
	m, in := a.group, a.in
	servers := in.raft.GetConfiguration().Configuration().Servers
	_, led := m.Leader()
	toAll := !led || !isMember(servers, in.id)
	again := toAll

	voters := raftutil.VoterIDs(servers)
	var answers atomic.Int64
	var work sync.WaitGroup
	for node := range m.otherNodes(servers) {
		status, ok := m.config.Mux.Status(node)
		if !ok || !status.Up {
			delete(a.told, node)
			continue
		}
		outside := m.awaitsMembership(in, servers, status.Peer)
		again = again || outside
		first := a.told[node] != status.Peer
		if !first && !toAll && !outside {
			continue
		}
		a.told[node] = status.Peer
		work.Go(func() {
			answered := m.sendHello(in, status.Peer, first)
			if answered && slices.Contains(voters, claim.ServerID(status.Peer)) {
				answers.Add(1)
			}
		})
	}
	work.Wait()

	reached := 1 + int(answers.Load())
	return helloRound{majorityAnswered: reached > len(voters)/2, again: again}
}

// awaitsMembership reports whether this node leads and a peer is registered but not a member yet.
// The peer's replica may have started after the leader's hello, and may know only other brokers,
// since it registered through a follower. Only the leader knows that the two wait for each other.
func (m *Group) awaitsMembership(in *instance, servers []raft.Server, peer transport.Peer) bool {
	b, ok := m.View().Broker(peer.Node)
	return ok && b.Incarnation == peer.Incarnation && in.raft.State() == raft.Leader && !isMember(servers, brokerID(b))
}

func isMember(servers []raft.Server, id raft.ServerID) bool {
	return slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id })
}

// otherNodes returns the ids of all other brokers that this node knows of.
func (m *Group) otherNodes(servers []raft.Server) map[metadata.NodeID]bool {
	nodes := map[metadata.NodeID]bool{}
	for _, s := range servers {
		if node, _, err := raftgroup.ParseServerID(s.ID); err == nil {
			nodes[node] = true
		}
	}
	for b := range m.View().Brokers() {
		nodes[b.Node] = true
	}
	for _, p := range m.node.KnownPeers() {
		nodes[p.Node] = true
	}
	for _, id := range m.peers.All() { // those that have sent a hello
		if node, _, err := raftgroup.ParseServerID(id); err == nil {
			nodes[node] = true
		}
	}
	delete(nodes, m.node.ID())
	return nodes
}

// sendHello exchanges hellos with a connected broker. With announce, it also releases the calls
// that the broker's transport holds for this replica.
func (m *Group) sendHello(in *instance, peer transport.Peer, announce bool) (answered bool) {
	ctx, cancel := context.WithTimeout(m.ctx, claim.HelloTimeout)
	defer cancel()
	if up, err := in.groupUp(); err == nil && announce {
		if err := m.config.Router.Announce(ctx, peer.Node, up); err != nil {
			m.logger.Debug("metadata replica not announced", "peer", peer.Node, "err", err)
		}
	}

	theirs, err := m.exchangeHellos(ctx, peer.Node, peer.Incarnation)
	if err != nil {
		return false
	}
	m.learnFromHello(peer, theirs)
	return true
}
