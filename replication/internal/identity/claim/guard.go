package claim

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// Config configures a Guard. Its functions must not block.
type Config struct {
	// Node is the identity of the data directory, and DataDir its path.
	Node    *datadir.Node
	DataDir string
	// Mux connects the nodes.
	Mux *transport.Mux
	// HasJoin and Alone say whether the broker was started with --join, and with --alone.
	HasJoin, Alone bool

	// View returns the metadata as this node knows it.
	View func() *metadata.View
	// Runs reports whether Raft runs, and Leaderless whether it does so without a connected leader.
	Runs, Leaderless func() bool
	// Connected reports whether a broker is connected on its registered disk, or is this node.
	Connected func(*metadata.Broker) bool
	// OnOldCopy is called when a peer has shown this disk to be an old copy.
	OnOldCopy func()
}

// Guard draws the consequences of all that shows who this process and its peers are. It implements
// history.Keeper. All methods may be called concurrently.
type Guard struct {
	Process

	config    Config
	node      *datadir.Node
	mux       *transport.Mux
	outsiders outsiderList
	keptOut   chan error           // capacity 1
	copied    chan metadata.NodeID // tells the Counter of the brokers whose disks have turned up as copies
	owner     ownerWatch
	outlasted atomic.Bool // set while this process has yielded its id to an owner that stays away
}

// NewGuard returns the guard of a process that is Starting.
func NewGuard(config Config, session uint64) *Guard {
	g := &Guard{config: config, node: config.Node, mux: config.Mux, keptOut: make(chan error, 1), copied: make(chan metadata.NodeID, maxOutsiders)}
	g.told = make(chan struct{}, 1)
	g.Begin(config.Node, session)
	return g
}

// Decide says what a member does after a round of probes, and records what speaks against it. voters are
// those in its stores, and elapsed is the time since the first round.
func (g *Guard) Decide(voters []raft.ServerID, elapsed time.Duration, results []Probe) Decision {
	d := decide(facts{
		self: g.node.Identity(), dir: g.config.DataDir, voters: voters, standing: g.Standing(),
		restored: g.node.State().Restored, elapsed: elapsed, results: results,
	})
	g.settle(d.Standing)
	return d
}

// KeptOut delivers the ErrKeptOut with which the broker must stop.
func (g *Guard) KeptOut() <-chan error { return g.keptOut }

// stopWith makes the broker stop with an error, unless it is about to for another. It does not block.
func (g *Guard) stopWith(err error) {
	select {
	case g.keptOut <- err:
	default:
	}
}
