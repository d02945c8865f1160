package raftgroup

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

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
	// ReadEntryParts returns the whole frames of up to count entries from first on, in one or more
	// buffers. They take at most maxBytes, unless the first alone is larger. It returns at least one
	// entry or an error. Each entry's index and term were checked after the read, and nothing was
	// truncated meanwhile. The bytes must never be modified afterward, because the network may still
	// send them after the call. ErrTrimmed means that the log now starts after first.
	ReadEntryParts(first segment.Index, count, maxBytes int) (frames [][]byte, entries []EntryHeader, err error)
}

// EntryHeader describes one entry of Source.ReadEntryParts.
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
	// MayCampaign can forbid an election that needs no vote. May be nil.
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
	// CopyRate is told what catch-up sends and receives. May be nil.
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
	// Timeouts makes the transport keep time in place of raft, and
	// requires Heartbeats. May be nil.
	Timeouts *timeouts.Group
	// Links lets a leader pipeline its requests to distant followers,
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
