// Package timeouts is what a replica shares with its transport, so that the transport keeps time in
// place of raft, and an idle group wakes no goroutine (docs/internals/transport.md#idle-groups).
//
//	group := &timeouts.Group{...} // for transport.GroupConfig
//	logs = group.TakeOver(raftConfig, logs)
//	raft.NewRaft(raftConfig, machine, logs, stable, snapshots, group.Wrap(transport))
package timeouts

import (
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/segment"
)

// Group belongs to one transport, and to the raft instances on it. It is safe for concurrent use.
type Group struct {
	// These are raft's ElectionTimeout, LeaderLeaseTimeout and CommitTimeout.
	Election, Lease, Commit time.Duration
	// LastTerm returns the term of the log's last entry.
	LastTerm func() segment.Term
	// Inbox is the channel, without a buffer, on which the transport hands requests to raft. If it is
	// nil, the transport makes its own.
	Inbox chan raft.RPC

	mu   sync.Mutex
	last uint64        // the last entry that raft has begun to store
	wake chan struct{} // nil if nobody waits
}

// TakeOver keeps raft from sending heartbeats, campaigning and stepping down by its own clock, and
// returns the log store to give to it. Raft must then not be asked for a snapshot, or to verify or
// transfer its leadership. A nil Group changes nothing.
func (g *Group) TakeOver(c *raft.Config, logs raft.LogStore) raft.LogStore {
	if g == nil {
		return logs
	}
	const never = 50 * 365 * 24 * time.Hour
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = never, never, never
	c.SnapshotInterval = 5 * time.Millisecond // the first check ends its goroutine; see store
	return &store{logs, g}
}

// After returns a channel that is closed by the next append or Wake, or nil unless last is the
// log's last entry.
func (g *Group) After(last uint64) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.last != last {
		return nil
	}
	if g.wake == nil {
		g.wake = make(chan struct{})
	}
	return g.wake
}

// Wake closes the channels that After has returned.
func (g *Group) Wake() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wakeLocked()
}

func (g *Group) wakeLocked() {
	if g.wake != nil && !planted.NoIdleWake {
		close(g.wake)
		g.wake = nil
	}
}

// store reports appends to its Group. It also ends two goroutines that raft has no setting for: one
// decides whether to take a snapshot, and one reads a leader's first entry every ten seconds, for a
// metric that the broker does not export. Neither holds a lock when it calls the store.
type store struct {
	raft.LogStore
	group *Group
}

func (s *store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *store) StoreLogs(entries []*raft.Log) error {
	s.group.mu.Lock()
	s.group.last = entries[len(entries)-1].Index
	s.group.wakeLocked()
	s.group.mu.Unlock()
	return s.LogStore.StoreLogs(entries)
}

func (s *store) FirstIndex() (uint64, error) {
	exitIfCalledBy("/raft.oldestLog")
	return s.LogStore.FirstIndex()
}

func (s *store) LastIndex() (uint64, error) {
	exitIfCalledBy("/raft.(*Raft).shouldSnapshot")
	return s.LogStore.LastIndex()
}

// Transport is what raft needs of a group's transport.
type Transport interface {
	raft.Transport
	raft.WithPreVote
}

// Wrap returns the transport to give to raft, which raft does not close when it ends. A nil Group
// changes nothing.
func (g *Group) Wrap(t Transport) raft.Transport {
	if g == nil {
		return t
	}
	return &withoutHeartbeats{t}
}

// withoutHeartbeats ends the goroutine that raft starts for each follower's heartbeats, which would
// only wait. Before its loop it encodes the leader's address, without a lock.
type withoutHeartbeats struct{ Transport }

func (t *withoutHeartbeats) EncodePeer(id raft.ServerID, address raft.ServerAddress) []byte {
	exitIfCalledBy("/raft.(*Raft).heartbeat")
	return t.Transport.EncodePeer(id, address)
}

// exitIfCalledBy ends the goroutine if the given function has called the store or the transport.
func exitIfCalledBy(function string) {
	var returnsTo [1]uintptr
	runtime.Callers(3, returnsTo[:])
	if strings.HasSuffix(runtime.FuncForPC(returnsTo[0]-1).Name(), function) {
		runtime.Goexit()
	}
}
