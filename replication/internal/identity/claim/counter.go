package claim

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// The start counter detects an old copy of a disk (docs/internals/identity.md). It is
// raised on the disk before it is registered, so an intact disk starts above every value that the
// cluster has seen, and a copy does not.
//
// A copy must not catch up by itself, as it would through failed starts, or through hours in which
// it reaches no peer. So a member's value counts as unused until the node has passed
// the check with its peers and is about to register. An unused value is not raised: the next start takes
// it again.

const (
	// RegisterInterval is how often a running node raises its start counter and registers it.
	RegisterInterval = time.Hour
	// writeRaiseInterval is how often a node that stores records raises the counter, and tells its peers.
	writeRaiseInterval = 10 * time.Second
)

// Counter raises the start counter while the node runs, first on the disk and then at its peers, so that
// they recognize a copy of the disk from before. A raise that lacks space only widens that window.
type Counter struct {
	*Guard
	// Written reports whether the node has stored records since the last call. It may be nil.
	Written func() bool
	// Store raises the counter on the disk, and reports whether it has.
	Store func() bool
	// Register registers this process again, with the counter's present value.
	Register func()
}

// Run raises the counter until ctx ends. It looks for writes at each interval.
func (c *Counter) Run(ctx context.Context, interval time.Duration) {
	hourly := time.NewTicker(RegisterInterval)
	defer hourly.Stop()
	tick := time.NewTicker(interval)
	defer tick.Stop()

	var raisedAt time.Time
	for {
		select {
		case <-ctx.Done():
			return

		case <-hourly.C:
			if c.raise() {
				c.Register()
			}

		case node := <-c.copied:
			c.outdateCopy(ctx, node)

		case now := <-tick.C:
			if c.writesNeedRaise(now.Sub(raisedAt)) && c.raise() {
				raisedAt = now
				c.tell(ctx)
			}
		}
	}
}

// writesNeedRaise reports whether the counter is due because of writes, given its age.
func (c *Counter) writesNeedRaise(age time.Duration) bool {
	view := c.config.View()
	if c.Written == nil || view.BrokerCount() < 2 {
		return false
	}

	allConnected := true
	for b := range view.Brokers() {
		allConnected = allConnected && c.config.Connected(b)
	}

	// While a broker is away, the counter rises at each tick. Records then have fewer copies, and one
	// restored disk can take away their majority.
	if allConnected && age < writeRaiseInterval {
		return false
	}
	return c.Written()
}

// raise raises the counter on the disk and in the history, and reports whether it has.
func (c *Counter) raise() bool {
	if !c.Store() {
		return false
	}
	c.raised(c.node.Starts())
	return true
}

// tell sends the counter to the connected brokers. The others learn it in their next handshake.
// It does not go through the metadata's log, where each raise would wake all that watch the metadata.
func (c *Counter) tell(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, HelloTimeout)
	defer cancel()

	report := c.Report()
	report.Seen = report.Seen.Without(func(disk history.Disk) bool { return disk != report.Disk })
	report.Roster = nil
	body := report.Encode()

	var calls sync.WaitGroup
	for b := range c.config.View().Brokers() {
		if b.Node != c.node.ID() && c.config.Connected(b) {
			calls.Go(func() { _, _ = c.mux.Call(ctx, b.Node, transport.Control, transport.MethodStartCounter, body) })
		}
	}
	calls.Wait()
}

// noteCopied asks the Counter to outdate a copy of a broker's disk. It does not block.
func (g *Guard) noteCopied(node metadata.NodeID) {
	select {
	case g.copied <- node:
	default:
	}
}

// outdateCopy has a broker raise its counter, because a copy of its disk has turned up. The histories
// then tell the two apart, also in an idle cluster and after restarts.
func (c *Counter) outdateCopy(ctx context.Context, node metadata.NodeID) {
	if c.config.View().Level() < metadata.MinLevel {
		// The broker waits for its cluster's level, and must leave its files as its peers can read them.
		return
	}

	if node == c.node.ID() {
		if c.raise() {
			c.tell(ctx)
		}
		return
	}

	ctx, cancel := context.WithTimeout(ctx, HelloTimeout)
	defer cancel()
	_, _ = c.mux.Call(ctx, node, transport.Control, transport.MethodStartCounter) // its other peers may ask too
}

// Serve serves a peer that tells its raised counter, or with an empty body asks for this node's.
func (c *Counter) Serve(_ context.Context, peer transport.Peer, body []byte) ([]byte, error) {
	if peer.Cluster != c.node.ClusterID() {
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: "not a broker of this cluster"}
	}

	if len(body) == 0 {
		c.noteCopied(c.node.ID())
		return nil, nil
	}

	theirs, err := history.DecodeReport(body)
	if err != nil {
		return nil, &transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()}
	}
	c.learn(theirs)
	return nil, nil
}
