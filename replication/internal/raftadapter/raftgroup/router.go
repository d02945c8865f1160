package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// ErrGroupRegistered means that the group's previous transport is not closed yet.
var ErrGroupRegistered = errors.New("the raft group is registered already")

// GroupUp is a replica's announcement to its peers after each start of its raft instance
// (docs/internals/failover.md#group-up). It wakes their held calls, and lets the replicas of a
// leaderless group agree on which of them campaigns.
type GroupUp struct {
	// Group is the group whose instance has started.
	Group transport.GroupID
	// Replica is the server ID of the announcing replica.
	Replica raft.ServerID
	// LastTerm and LastIndex are the last entry of its log.
	LastTerm segment.Term
	// LastIndex is the index of that entry.
	LastIndex segment.Index
	// Term is the term it is in.
	Term segment.Term
	// Leader is the leader it knows, empty for none.
	Leader raft.ServerID
	// Probation is nonzero if the replica is on probation (docs/internals/repair.md#probation): it
	// may lack entries that it acknowledged to leaders of this term or earlier.
	Probation segment.Term
	// Withholds is set if it grants no votes.
	Withholds bool
}

// Server is what a router needs of the mux; *Mux is one.
type Server interface {
	transport.Network
	// Handle sets the handler of a method; nil removes it.
	Handle(method transport.Method, handler transport.Handler)
	// WatchPeers sends on ch, without blocking, whenever Up of any node changes.
	WatchPeers(ch chan<- struct{}) (cancel func())
}

// RouterConfig is what a router needs.
type RouterConfig struct {
	// Server is the node's mux.
	Server Server
	// OnGroupUp is called for each GroupUp from a peer, in the request's goroutine, after the held
	// calls were woken. May be nil.
	OnGroupUp func(from metadata.NodeID, up GroupUp)
}

// raftMethods are the methods whose requests go to a group's transport.
var raftMethods = [...]transport.Method{
	transport.MethodRaftAppend, transport.MethodRaftAppendPipelined, transport.MethodRaftVote, transport.MethodRaftPreVote,
	transport.MethodRaftSnapshot, transport.MethodRaftHandOver,
}

// Router delivers the raft requests that arrive at a node to the transports of its groups. It has
// one goroutine, which watches peers go up and down. Requests are handled in the mux's goroutines.
type Router struct {
	config RouterConfig
	cancel func() // of WatchPeers
	stop   chan struct{}
	once   sync.Once
	work   sync.WaitGroup

	mu     sync.RWMutex // never held while a transport is called
	groups map[transport.GroupID]*Transport
}

// NewRouter makes a router and registers its handlers with the mux.
func NewRouter(config RouterConfig) *Router {
	r := &Router{config: config, stop: make(chan struct{}), groups: make(map[transport.GroupID]*Transport)}
	changes := make(chan struct{}, 1)
	r.cancel = config.Server.WatchPeers(changes)
	for _, method := range raftMethods {
		config.Server.Handle(method, r.handleRaft)
	}
	config.Server.Handle(transport.MethodGroupUp, r.handleGroupUp)
	config.Server.Handle(transport.MethodHeartbeats, r.handleHeartbeats)
	r.work.Go(func() { r.watch(changes) })
	return r
}

// Close removes the handlers and joins the router's goroutine. Transports are closed by their
// owners. It may be called more than once.
func (r *Router) Close() error {
	r.once.Do(func() {
		for _, method := range raftMethods {
			r.config.Server.Handle(method, nil)
		}
		r.config.Server.Handle(transport.MethodGroupUp, nil)
		r.config.Server.Handle(transport.MethodHeartbeats, nil)
		r.cancel()
		close(r.stop)
	})
	r.work.Wait()
	return nil
}

// Register routes requests to the transport until that is closed. Requests that arrive before its
// raft instance runs wait for it.
func (r *Router) Register(g *Transport) error {
	g.local.mu.Lock()
	defer g.local.mu.Unlock()
	if g.local.isClosed {
		return ErrGroupClosed
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.groups[g.local.config.Group] != nil {
		return fmt.Errorf("%w: %s", ErrGroupRegistered, g.local.config.Group)
	}
	r.groups[g.local.config.Group] = g
	g.onClose = func() { r.remove(g.local.config.Group) }
	return nil
}

// remove unregisters a closed transport, so that the group can register a new one.
func (r *Router) remove(g transport.GroupID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.groups, g)
}

// lookup finds the transport of a group, nil if it is not here.
func (r *Router) lookup(g transport.GroupID) *Transport {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.groups[g]
}

// watch wakes all held calls whenever a peer goes up or down.
func (r *Router) watch(changes <-chan struct{}) {
	for {
		select {
		case <-changes:
		case <-r.stop:
			return
		}
		r.mu.RLock()
		transports := make([]*Transport, 0, len(r.groups))
		for _, g := range r.groups {
			transports = append(transports, g)
		}
		r.mu.RUnlock()
		for _, g := range transports {
			g.leadership.peersChanged()
		}
	}
}

// handleRaft serves a raft request.
func (r *Router) handleRaft(req *transport.Request) {
	reply, err := r.route(req)
	if err != nil {
		req.ReplyError(err)
		return
	}
	req.Reply(reply)
}

// route delivers a request to its replica. The group may be unknown here, or have another
// incarnation of the replica. The error tells the caller which, and the caller holds its entries.
func (r *Router) route(req *transport.Request) ([]byte, error) {
	message := &wireReader{rest: req.Body}
	e := readEnvelope(message)
	if message.err != nil {
		return nil, coded(message.err)
	}
	if err := sentBy(req.Peer, e.sender); err != nil {
		return nil, coded(err)
	}
	g := r.lookup(e.group)
	if g == nil {
		return nil, unknownGroup(e.group)
	}
	if e.target != g.local.config.LocalID {
		// A replica that lost its disk is another server. It must not vote or acknowledge as the
		// intended one (docs/internals/repair.md#replica-identity).
		return nil, &transport.RemoteError{Code: CodeOtherReplica, Message: fmt.Sprintf("group %s has replica %s here, not %s", e.group, g.local.config.LocalID, e.target)}
	}
	return g.receiver.serve(req.Context(), req.Class, req.Method, e.sender, message)
}

// sentBy checks that a message's sender is a replica on the node that it came from.
func sentBy(peer transport.Peer, sender raft.ServerID) error {
	node, _, err := ParseServerID(sender)
	if err != nil {
		return fmt.Errorf("%w: sender: %w", ErrMalformed, err)
	}
	if node != peer.Node {
		return fmt.Errorf("%w: node %d speaks for replica %s", ErrMalformed, peer.Node, sender)
	}
	return nil
}

// handleGroupUp takes a peer's announcements.
func (r *Router) handleGroupUp(req *transport.Request) {
	ups, err := decodeGroupUps(req.Body)
	for i := 0; err == nil && i < len(ups); i++ {
		err = sentBy(req.Peer, ups[i].Replica)
	}
	if err != nil {
		req.ReplyError(coded(err))
		return
	}
	for _, up := range ups {
		if g := r.lookup(up.Group); g != nil {
			g.leadership.groupUp(up.Replica)
		}
		if r.config.OnGroupUp != nil {
			r.config.OnGroupUp(req.Peer.Node, up)
		}
	}
	req.Reply()
}

// maxGroupUps bounds the announcements of one message.
const maxGroupUps = 4096

// Announce tells a node which instances of this node have started. It fails like Call. If an
// announcement is lost, held calls still retry when the node comes up again, or within ten seconds;
// see hold.
func (r *Router) Announce(ctx context.Context, node metadata.NodeID, ups ...GroupUp) error {
	for len(ups) > 0 {
		n := min(len(ups), maxGroupUps)
		if _, err := r.config.Server.Call(ctx, node, transport.Control, transport.MethodGroupUp, encodeGroupUps(ups[:n])); err != nil {
			return fmt.Errorf("announce %d groups: %w", n, err)
		}
		ups = ups[n:]
	}
	return nil
}
