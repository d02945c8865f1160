package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
)

// Errors of a transport. Test with errors.Is.
var (
	// ErrGroupClosed means that the transport was closed or silenced.
	ErrGroupClosed = errors.New("transport of the raft group is closed")
	// ErrNotLeading means that this instance no longer leads in the term of an AppendEntries.
	ErrNotLeading = errors.New("no longer the leader in the term of the request")
	// ErrTrimmed means that the log no longer has an entry; see Source.
	ErrTrimmed = errors.New("the log begins behind this entry")
	// ErrPeerLeft means that the target of an AppendEntries is no longer a member.
	ErrPeerLeft = errors.New("the replica has left the group")
	// ErrVotesWithheld rejects an incoming or outgoing vote request, or a campaign, while the
	// replica is on probation.
	ErrVotesWithheld = errors.New("votes are withheld while the replica is on probation")
	// ErrSnapshotRefused rejects an InstallSnapshot with content for a partition. Replicas are
	// seeded from segment files instead; see docs/internals/raft.md#snapshot-transfer.
	ErrSnapshotRefused = errors.New("a partition takes no raft snapshots")
)

// Transport is the raft.Transport of one raft instance of one group, over the mux that all groups of
// the node share. It is closed with its instance, and the next instance gets a new one. It starts
// and closes its parts, and passes each call to the one that owns the state. The package's comment lists them.
//
// Raft calls it from many goroutines. It calls back into raft only through the non-blocking methods
// of Instance, so its own methods may be called from raft's goroutines.
type Transport struct {
	local      localReplica
	leadership leadership
	confirmer  confirmer
	elections  elections
	timekeeper timekeeper
	receiver   receiver

	onClose func() // unregisters from the router; local.mu guards it
}

// NewTransport returns the transport for one raft instance. It receives requests once it is
// registered with a Router. The caller must close it.
func NewTransport(config Config) (*Transport, error) {
	if _, _, err := ParseServerID(config.LocalID); err != nil {
		return nil, fmt.Errorf("transport of %s: %w", config.Group, err)
	}
	if config.MaxEntriesBytes <= 0 {
		config.MaxEntriesBytes = defaultEntriesBytes
	}
	config.storedVoteTimeout = config.VoteTimeout
	if config.VoteTimeout <= 0 {
		config.VoteTimeout, config.storedVoteTimeout = timing.Campaign, storedVoteTimeout
	}
	if config.Logger == nil {
		config.Logger = slog.Default()
	}

	consumer := make(chan raft.RPC)
	if config.Timeouts != nil && config.Timeouts.Inbox != nil {
		consumer = config.Timeouts.Inbox
	}

	ctx, cancel := context.WithCancelCause(context.Background())

	g := &Transport{}
	g.local = localReplica{config: config, consumer: consumer, ctx: ctx, cancel: cancel}
	g.leadership.init(&g.local)
	g.confirmer = confirmer{local: &g.local, leadership: &g.leadership, slot: make(chan struct{}, 1)}
	g.elections = elections{local: &g.local, leadership: &g.leadership}
	g.timekeeper = timekeeper{local: &g.local, leadership: &g.leadership, elections: &g.elections}
	g.receiver = receiver{local: &g.local, elections: &g.elections, timekeeper: &g.timekeeper}
	return g, nil
}

// Bind gives the transport its raft instance. Call it right after raft.NewRaft returns. From then
// on the transport follows changes of role and membership by itself.
func (g *Transport) Bind(instance Instance) {
	if !g.local.bound.CompareAndSwap(nil, &instance) {
		return
	}
	instance.RegisterObserver(raft.NewObserver(nil, false, g.observe))
	g.leadership.recheck()
	if g.local.timed() != nil {
		g.timekeeper.restartTimeout()
		g.local.config.Heartbeats.add(&g.timekeeper)
	}
}

// observe returns the filter of our observer. It runs in raft's own goroutine, right after the
// change; nothing is ever sent to the observer.
func (g *Transport) observe(o *raft.Observation) bool {
	switch data := o.Data.(type) {
	case raft.LeaderObservation:
		g.elections.noteLeader(&data.LeaderID)
	case raft.PeerObservation:
		g.timekeeper.restartTimeout() // a new member has had no time to respond
		g.leadership.recheck()
	case raft.RaftState:
		g.timekeeper.restartTimeout()
		g.leadership.recheck()
		if g.local.config.OnRole != nil {
			g.local.config.OnRole()
		}
	}
	return false
}

// Close fails all calls of this group, whether in flight, held or new, unregisters from the router,
// and joins the transport's goroutines. Raft may call it too, at the end of Shutdown().Error(), but
// first waits for goroutines that are blocked in this transport's calls. So stop an instance with f
// := Shutdown(); transport.Close(); f.Error(). Close may be called more than once.
func (g *Transport) Close() error {
	g.Silence()
	g.local.mu.Lock()
	onClose := g.onClose
	g.onClose = nil
	g.local.mu.Unlock()
	if onClose != nil {
		onClose()
	}
	g.local.work.Wait()
	return nil
}

// Silence stops all sending for this group, and makes it respond to every request, including those
// that raft is still handling, as if the group were not on this node. It is for an instance whose
// last append failed, so that none of its votes or acknowledgements may count. Peers hold their
// entries until the next instance announces GroupUp. Silence does not wait for raft, whose main
// goroutine may be the caller.
func (g *Transport) Silence() {
	g.local.mu.Lock()
	defer g.local.mu.Unlock()
	if g.local.isClosed {
		return
	}
	g.local.isClosed = true
	g.leadership.notifier.stopLocked()
	g.local.cancel(ErrGroupClosed)
}

// Consumer implements raft.Transport: the channel of requests, heartbeats too.
func (g *Transport) Consumer() <-chan raft.RPC { return g.local.consumer }

// LocalAddr implements raft.Transport: the server ID, see ServerID.
func (g *Transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(g.local.config.LocalID) }

// EncodePeer implements raft.Transport.
func (g *Transport) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}

// DecodePeer implements raft.Transport.
func (g *Transport) DecodePeer(b []byte) raft.ServerAddress { return raft.ServerAddress(b) }

// SetHeartbeatHandler implements raft.Transport by ignoring the handler, which the interface
// allows. The handler changes term and state concurrently with raft's main goroutine, and lets a
// leader write entries in a term that it does not lead (hashicorp/raft #695). Heartbeats go through
// Consumer like everything else.
func (g *Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// AppendEntriesPipeline implements raft.Transport by declining. Raft's pipeline sends one request
// per trigger, and whatever does not fit would wait for CommitTimeout. With requests bounded in
// bytes, that is most entries. The transport pipelines by itself instead; see pipeline_send.go.
func (g *Transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}
