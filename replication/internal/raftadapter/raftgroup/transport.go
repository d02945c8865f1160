package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/copyrate"
	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/timeouts"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Source reads the frames of a partition's log for replication. Raft's own entries come without
// their bytes (docs/internals/raft.md#adapters).
type Source interface {
	// ReadEntries returns the whole frames of up to count entries from first on, back to back. They
	// take at most maxBytes, unless the first alone is larger. It returns at least one entry or an
	// error. Each entry's index and term were checked after the read, and nothing was truncated
	// meanwhile. The bytes must never be modified afterward, because the network may still send
	// them after the call. ErrTrimmed means that the log now starts after first.
	ReadEntries(first segment.Index, count, maxBytes int) (frames []byte, entries []EntryHeader, err error)
}

// EntryHeader describes one entry of Source.ReadEntries.
type EntryHeader struct {
	// Index is the entry's Raft index.
	Index segment.Index
	// Term is the entry's Raft term.
	Term segment.Term
	// Kind says what its frame is.
	Kind segment.Kind
	// Size is the length of its frame in bytes.
	Size int
}

// Instance is what a Transport needs from its raft instance. *raft.Raft implements it. All
// methods may be called at any time, and do not block.
type Instance interface {
	// State is the role of the instance.
	State() raft.RaftState
	// CurrentTerm is the term it is in.
	CurrentTerm() uint64
	// CommitIndex is the last index it knows to be committed; 0 after a start.
	CommitIndex() uint64
	// AppliedIndex is the last index it handed to its state machine, or that of
	// the checkpoint it started from.
	AppliedIndex() uint64
	// LastIndex is the last index of its log.
	LastIndex() uint64
	// GetConfiguration is the latest configuration of the group, committed or not.
	GetConfiguration() raft.ConfigurationFuture
	// RegisterObserver adds an observer.
	RegisterObserver(*raft.Observer)
}

// Config configures a Transport.
type Config struct {
	// Group is the raft group that the transport serves.
	Group transport.GroupID
	// LocalID is this replica's server ID, as ServerID makes it.
	LocalID raft.ServerID
	// Network carries the calls.
	Network transport.Network
	// Source reads the frames of a partition's log. Nil for the metadata group,
	// whose entries carry their own data and whose snapshots are transferred.
	Source Source
	// MaxEntriesBytes bounds the entries of one AppendEntries, its first entry
	// excepted. Default 1 MiB.
	MaxEntriesBytes int
	// LastKnownCommitted is an index below which the log holds only committed
	// entries, beside what raft says: that of the checkpoint. May be nil.
	LastKnownCommitted func() segment.Index
	// Base returns the entry before the log's first, if earlier entries were removed because every
	// member of the group holds them. A follower that cannot confirm that itself is not probed
	// below it. May be nil.
	Base func() segment.Index
	// TermOf is the term of an entry, also below Base; false if it is not known. May be nil.
	TermOf func(segment.Index) (segment.Term, bool)
	// OnCommitted is called, before the response is sent, when a request that raft accepted proves
	// that everything up to index is committed and that this log holds it. May be nil.
	OnCommitted func(index segment.Index)
	// Admit is asked whether there is space for a leader's entries, before raft sees them.
	// committed is set if all of them are already committed. stored is called after raft has
	// handled them. After a rejection the leader waits for a GroupUp. May be nil.
	Admit func(entries []*raft.Log, committed bool) (stored func(), ok bool)
	// AdmitLeader is called before the first entries that this replica takes in a term, with their
	// sender. It may block until ctx ends. After an error the entries are rejected. May be nil.
	AdmitLeader func(ctx context.Context, leader metadata.NodeID) error
	// AwaitSync returns nil once this replica's own entries up to an index are durable. It is for a
	// log store whose StoreLogs returns before that while it leads; see
	// docs/internals/transport.md#the-leaders-sync. May be nil.
	AwaitSync func(ctx context.Context, through segment.Index) error
	// OnInSync is called, from a goroutine that sends to a follower, when that follower becomes in
	// sync. There is no callback for falling out of sync, which happens by time alone. May be nil.
	OnInSync func()
	// OnLoss is called when a follower lacks entries that it had acknowledged, while raft has
	// nothing to send. The callee should propose something, so that raft replicates at once. May be
	// nil.
	OnLoss func()
	// Belongs reports whether a replica is, or will be, a member of the group, whatever
	// configuration this replica has seen. Such a candidate gets votes. If nil, raft's latest
	// configuration decides.
	Belongs func(raft.ServerID) bool
	// MayCampaign is for the broker's own use. It can forbid an election that needs no vote. May be nil.
	MayCampaign func() bool
	// OnRole is called from raft's main goroutine when the instance's role changes. It must not
	// block. May be nil.
	OnRole func()
	// Catchup throttles followers that lag far behind, and is shared by the node's groups. If nil,
	// they are not throttled.
	Catchup *Catchup
	// CatchupIn returns the limit on the bytes that this node receives from a leader's node in catch-up,
	// except for new writes. May be nil.
	CatchupIn func(leader metadata.NodeID) *rate.Limiter
	// CopyRate is for the broker's own use. It is told what catch-up sends and receives. May be nil.
	CopyRate *copyrate.Rate
	// Behind returns the bytes of entries after an index. Required with Catchup.
	Behind func(segment.Index) int64
	// SeedEnd returns the latest entry up to which the log can be copied as files, and its term, or
	// false if there is none. An empty follower gets those files first. May be nil.
	SeedEnd func() (index segment.Index, term segment.Term, found bool)
	// Seed makes this replica of a partition hold everything up to the leader's entry S, and
	// returns when it does or has failed. It may close this transport in the process; the leader
	// then asks its successor. If nil, snapshots are rejected.
	Seed func(ctx context.Context, request SeedRequest) error
	// Heartbeats batches this group's heartbeats with those of others. If nil, each is sent at once
	// by itself.
	Heartbeats *Heartbeats
	// Timeouts is for the broker's own use. It makes the transport keep time in place of raft, and
	// requires Heartbeats. May be nil.
	Timeouts *timeouts.Group
	// Links is for the broker's own use. It lets a leader pipeline its requests to distant followers,
	// and requires Behind and calls of EntriesStored. May be nil.
	Links *pipeline.Links
	// Storing reports whether raft is storing entries, on a disk that does not hang. Heartbeats are then
	// accepted without it, which a group needs whose lease is shorter than a slow write. May be nil.
	Storing func() bool
	// VoteTimeout bounds votes and campaign requests, which raft gives no time limit. The default is
	// 5 s, and a minute for a vote that the peer has to store.
	VoteTimeout time.Duration
	// Logger gets what an operator should know. Default slog.Default().
	Logger *slog.Logger

	storedVoteTimeout time.Duration // follows from VoteTimeout
}

// Limits of a transport.
const (
	// defaultEntriesBytes is the default of Config.MaxEntriesBytes.
	defaultEntriesBytes = 1 << 20
	// storedVoteTimeout is the default for a vote that the peer has to store, perhaps on a slow disk.
	storedVoteTimeout = time.Minute
	// MaxSnapshotBytes bounds a snapshot of the metadata group: it travels as one
	// frame of the mux.
	MaxSnapshotBytes = segment.MaxFrameSize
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

// Transport is the raft.Transport of one raft instance of one group, over the mux that all
// groups of the node share. It is closed with its instance, and the next instance gets a new one.
// Besides carrying requests it does the following, each because stock raft alone would lose
// something. docs/internals/transport.md and failover.md give the reasons.
//
// When sending, it
//   - reads a partition's frames itself, and shortens a request to 1 MiB in place
//   - pipelines its requests to distant followers
//   - throttles followers that lag far behind
//   - sends fewer and larger rounds to followers that commits do not need
//   - holds entries for a peer that is unavailable
//   - batches heartbeats with those of other groups
//   - notifies idle followers of a commit
//   - sends nothing to a follower that has nothing to learn
//   - tracks what followers have acknowledged
//   - makes raft step down when it has lost its majority
//   - has a new follower seeded first, and waits for one that is being seeded
//   - asks a majority whether it still leads
//
// When receiving, it
//   - verifies every frame, and fails the request if one is corrupt
//   - puts pipelined requests in order, and stores those that wait with one sync
//   - clamps the commit index
//   - passes heartbeats through raft's main queue
//   - tells the leader where the logs agree
//   - has a partition seeded, and keeps the snapshot away from raft
//
// It also campaigns on request, withholds votes, resigns a term whose leader's disk hangs,
// and ends its own group's calls when it is closed.
//
// Raft calls it from many goroutines. It calls back into raft only through the non-blocking methods
// of Instance, so its own methods may be called from raft's goroutines.
type Transport struct {
	config     Config
	consumer   chan raft.RPC
	ctx        context.Context               // ends with Close and Silence
	cancel     context.CancelCauseFunc       // of ctx
	inbound    atomic.Int32                  // requests handed to raft that await a response
	asking     atomic.Int32                  // requests for votes in flight
	voteFilter atomic.Pointer[voteFilter]    // nil unless on probation
	led        atomic.Pointer[raft.ServerID] // LastLeader
	// leader is the current leader, as raft last reported; empty for none.
	leader atomic.Pointer[raft.ServerID]
	bound  atomic.Pointer[Instance]
	work   sync.WaitGroup // goroutines of this transport

	admittedTerm atomic.Uint64 // the last whose leader has passed Config.AdmitLeader

	confirming confirming
	refusals   refusals
	clock      groupClock
	arrivals   arrivalQueue // of a follower
	pace       catchupPace  // likewise

	mu               sync.Mutex // guards what follows; raft is never waited for under it
	isClosed         bool
	onClose          func() // unregisters from the router
	replicas         map[raft.ServerID]*replica
	leading          leaderTerm
	resigned         uint64        // the last term that Resign has ended
	waiters          int           // calls in hold
	changed          chan struct{} // closed and replaced to wake them
	notifier         commitNotifier
	deferrals        deferrals
	awaitingMajority bool // awaitMajority is running
	token            handOverToken
}

// leaderTerm is the term in which raft is sending entries. Its context ends when the instance no
// longer leads in that term.
type leaderTerm struct {
	term   uint64
	ctx    context.Context
	cancel context.CancelCauseFunc
	stored uint64 // see EntriesStored
}

// replica is this transport's state for another member of the group. Transport.mu guards the
// fields that change.
type replica struct {
	id   raft.ServerID   // never changes
	node metadata.NodeID // never changes
	link *pipeline.Link  // to that node; never changes

	announced uint64 // number of its GroupUp announcements
	unknown   bool   // its node has since responded that it has no such replica
	appending int    // AppendEntries in flight to it, not counting heartbeats
	pipelined int    // pipelined requests in flight to it, also those of earlier windows
	notifying bool   // a commit notice is in flight to it
	// noticesLost counts the consecutive commit notices that were lost.
	noticesLost atomic.Int32
	progress    progress // in the current leader term

	beat    *heartbeat   // of the last leader term; only visit uses the field
	resting atomic.Int32 // raft's calls that wait in respondForIdle

	sentAt    time.Time    // when the request with entries that raft waits for began, or zero
	sentBytes atomic.Int64 // of raft's last such request
	slow      *time.Timer  // see watchLocked
	need      followerNeed

	expeditedUntil time.Time // see Expedite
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
	return &Transport{
		config:     config,
		consumer:   consumer,
		ctx:        ctx,
		cancel:     cancel,
		confirming: confirming{slot: make(chan struct{}, 1)},
		replicas:   make(map[raft.ServerID]*replica),
		leading:    leaderTerm{ctx: ctx, cancel: func(error) {}},
		changed:    make(chan struct{}),
	}, nil
}

// Bind gives the transport its raft instance. Call it right after raft.NewRaft returns. From then
// on the transport follows changes of role and membership by itself.
func (g *Transport) Bind(instance Instance) {
	if !g.bound.CompareAndSwap(nil, &instance) {
		return
	}
	instance.RegisterObserver(raft.NewObserver(nil, false, g.observe))
	g.LeadershipChanged()
	if g.timed() != nil {
		g.restartTimeout()
		g.config.Heartbeats.add(g)
	}
}

// observe returns the filter of our observer. It runs in raft's own goroutine, right after the
// change; nothing is ever sent to the observer.
func (g *Transport) observe(o *raft.Observation) bool {
	switch data := o.Data.(type) {
	case raft.LeaderObservation:
		g.leader.Store(&data.LeaderID)
		if data.LeaderID != "" {
			g.led.Store(&data.LeaderID)
		}
	case raft.PeerObservation:
		g.restartTimeout() // a new member has had no time to respond
		g.LeadershipChanged()
	case raft.RaftState:
		g.restartTimeout()
		g.LeadershipChanged()
		if g.config.OnRole != nil {
			g.config.OnRole()
		}
	}
	return false
}

// instance returns the raft instance, nil before Bind.
func (g *Transport) instance() Instance {
	if bound := g.bound.Load(); bound != nil {
		return *bound
	}
	return nil
}

// Close fails all calls of this group, whether in flight, held or new, unregisters from the router,
// and joins the transport's goroutines. Raft may call it too, at the end of Shutdown().Error(), but
// first waits for goroutines that are blocked in this transport's calls. So stop an instance with f
// := Shutdown(); transport.Close(); f.Error(). Close may be called more than once.
func (g *Transport) Close() error {
	g.Silence()
	g.mu.Lock()
	onClose := g.onClose
	g.onClose = nil
	g.mu.Unlock()
	if onClose != nil {
		onClose()
	}
	g.work.Wait()
	return nil
}

// Silence stops all sending for this group, and makes it respond to every request, including those
// that raft is still handling, as if the group were not on this node. It is for an instance whose
// last append failed, so that none of its votes or acknowledgements may count. Peers hold their
// entries until the next instance announces GroupUp. Silence does not wait for raft, whose main
// goroutine may be the caller.
func (g *Transport) Silence() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isClosed {
		return
	}
	g.isClosed = true
	g.notifier.stop(&g.work)
	g.cancel(ErrGroupClosed)
}

// Group returns the group that the transport serves.
func (g *Transport) Group() transport.GroupID { return g.config.Group }

// Consumer implements raft.Transport: the channel of requests, heartbeats too.
func (g *Transport) Consumer() <-chan raft.RPC { return g.consumer }

// LocalAddr implements raft.Transport: the server ID, see ServerID.
func (g *Transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(g.config.LocalID) }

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

// RequestVote implements raft.Transport. It fails at once if the peer is down.
func (g *Transport) RequestVote(id raft.ServerID, _ raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	term, granted, err := g.askVote(id, transport.MethodRaftVote, args.Term, args.LastLogIndex, args.LastLogTerm, args.LeadershipTransfer)
	if err != nil {
		return err
	}
	if !granted {
		g.refusals.note(id, args.Term)
	}
	*resp = raft.RequestVoteResponse{RPCHeader: rpcHeader(id), Term: term, Granted: granted}
	return nil
}

// RequestPreVote implements raft.WithPreVote. It fails at once if the peer is
// down.
func (g *Transport) RequestPreVote(id raft.ServerID, _ raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	term, granted, err := g.askVote(id, transport.MethodRaftPreVote, args.Term, args.LastLogIndex, args.LastLogTerm, false)
	if err != nil {
		// Hide the peer's text: raft treats any error that contains "unexpected command" as a vote
		// granted by an old server (raft.go, preElectSelf).
		return fmt.Errorf("pre-vote of %s failed: %w", id, opaque{err})
	}
	*resp = raft.RequestPreVoteResponse{RPCHeader: rpcHeader(id), Term: term, Granted: granted}
	return nil
}

// opaque wraps an error so that its text contains nothing that a peer wrote.
type opaque struct{ err error }

func (o opaque) Error() string {
	var remote *transport.RemoteError
	if errors.As(o.err, &remote) {
		return fmt.Sprintf("peer answered with error code %d", remote.Code)
	}
	return o.err.Error()
}

func (o opaque) Unwrap() error { return o.err }

// askVote asks a peer for a vote or a pre-vote.
func (g *Transport) askVote(id raft.ServerID, method transport.Method, term, lastIndex, lastTerm uint64, transfer bool) (uint64, bool, error) {
	if g.withholds(lastTerm, lastIndex) {
		return 0, false, ErrVotesWithheld
	}
	g.asking.Add(1)
	defer g.asking.Add(-1)

	body := encodeVote(g.envelope(id), term, lastIndex, lastTerm, transfer)
	reply, err := g.callWithTimeout(context.Background(), id, method, body)
	if err != nil {
		return 0, false, fmt.Errorf("ask %s for a vote: %w", id, err)
	}
	if g.withholds(lastTerm, lastIndex) { // probation began during the call
		return 0, false, ErrVotesWithheld
	}
	return decodeVoteReply(reply)
}

// envelope returns the envelope of a request to a replica.
func (g *Transport) envelope(target raft.ServerID) envelope {
	return envelope{group: g.config.Group, target: target, sender: g.config.LocalID}
}

// callWithTimeout makes a call that is useless when late: it takes at most what VoteTimeout
// says, and is never held.
func (g *Transport) callWithTimeout(ctx context.Context, id raft.ServerID, method transport.Method, body []byte) ([]byte, error) {
	p, err := g.replica(id)
	if err != nil {
		return nil, err
	}

	timeout := g.config.VoteTimeout
	if method == transport.MethodRaftVote {
		timeout = g.config.storedVoteTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := context.AfterFunc(g.ctx, cancel)
	defer stop()
	reply, err := g.config.Network.Call(ctx, p.node, transport.Control, method, body)
	if err != nil && g.ctx.Err() != nil {
		return nil, ErrGroupClosed
	}
	return reply, err
}

// replica returns the state for another replica. It fails once the transport is closed.
func (g *Transport) replica(id raft.ServerID) (*replica, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isClosed {
		return nil, ErrGroupClosed
	}
	if p := g.replicas[id]; p != nil {
		return p, nil
	}
	node, _, err := ParseServerID(id)
	if err != nil {
		return nil, err
	}
	p := &replica{id: id, node: node, link: g.config.Links.To(node)}
	g.replicas[id] = p
	return p, nil
}

// InstallSnapshot implements raft.Transport. A partition's snapshot has no content; see askToSeed.
// The metadata group's is sent whole, and only once the peer is up, because a failed attempt would
// make raft sleep for up to ten seconds.
func (g *Transport) InstallSnapshot(id raft.ServerID, _ raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if g.config.Source != nil {
		return g.askToSeed(id, args, resp)
	}
	if args.Size < 0 || args.Size > MaxSnapshotBytes {
		return fmt.Errorf("snapshot of %d bytes, at most %d: %w", args.Size, MaxSnapshotBytes, transport.ErrTooLarge)
	}
	p, err := g.replica(id)
	if err != nil {
		return err
	}
	ctx, err := g.lead(args.Term)
	if err != nil {
		return err
	}
	if _, err := g.hold(ctx, p, holdReason{}); err != nil {
		return fmt.Errorf("send snapshot to %s: %w", id, err)
	}
	snapshot := make([]byte, args.Size)
	if _, err := io.ReadFull(data, snapshot); err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	reply, err := g.config.Network.Call(ctx, p.node, transport.Seed, transport.MethodRaftSnapshot, encodeSnapshot(g.envelope(id), args), snapshot)
	if err != nil {
		return fmt.Errorf("send snapshot to %s: %w", id, err)
	}
	return decodeSnapshotReply(reply, id, resp)
}
