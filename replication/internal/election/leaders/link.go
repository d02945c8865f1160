package leaders

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
)

// gossipDelay is how long a link lingers, to batch changes into one message.
const gossipDelay = 10 * time.Millisecond

// A link sends one peer what changed on this node: leadership, and replicas that started. It sends one
// message at a time, so that the last one is the newest.
type link struct {
	tracker *Tracker
	peer    metadata.NodeID
	wake    chan struct{} // capacity 1: something is queued
	stop    chan struct{} // closed when the peer is unregistered

	mu      sync.Mutex
	reports map[transport.GroupID]bool // groups whose leadership is queued; guarded by mu
	ups     map[transport.GroupID]bool // groups whose group-up message is queued; guarded by mu
	demands map[transport.GroupID]bool // groups for which clients wait; guarded by mu
}

func newLink(t *Tracker, peer metadata.NodeID) *link {
	return &link{tracker: t, peer: peer, wake: make(chan struct{}, 1), stop: make(chan struct{}),
		reports: map[transport.GroupID]bool{}, ups: map[transport.GroupID]bool{}, demands: map[transport.GroupID]bool{}}
}

func (l *link) queueReports(groups ...transport.GroupID)  { l.queue(&l.reports, groups) }
func (l *link) queueGroupUps(groups ...transport.GroupID) { l.queue(&l.ups, groups) }

func (l *link) queue(set *map[transport.GroupID]bool, groups []transport.GroupID) {
	l.mu.Lock()
	for _, g := range groups {
		(*set)[g] = true
	}
	l.mu.Unlock()
	syncutil.Signal(l.wake)
}

// take empties a queue and returns its groups.
func (l *link) take(set *map[transport.GroupID]bool) []transport.GroupID {
	l.mu.Lock()
	defer l.mu.Unlock()
	groups := make([]transport.GroupID, 0, len(*set))
	for g := range *set {
		groups = append(groups, g)
	}
	*set = map[transport.GroupID]bool{}
	return groups
}

// run sends until ctx ends or stop is closed. It drops what it cannot send because the peer is
// down: everything is sent again when the peer reconnects.
func (l *link) run(ctx context.Context) {
	for {
		select {
		case <-l.stop:
			return
		case <-ctx.Done():
			return
		case <-l.wake:
		}
		l.sendDemand(ctx, l.take(&l.demands))
		if ups := l.take(&l.ups); len(ups) > 0 {
			l.sendGroupUps(ctx, ups)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(gossipDelay):
		}
		if reports := l.take(&l.reports); len(reports) > 0 {
			l.sendReports(ctx, reports)
		}
	}
}

func (l *link) call(ctx context.Context, method transport.Method, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()
	return l.tracker.config.Peers.Call(ctx, l.peer, transport.Control, method, body)
}

// sendReports sends this node's own reports: that it leads, or has stepped down. It also echoes the
// peer's claims to lead, because the peer may have restarted and forgotten them.
func (l *link) sendReports(ctx context.Context, groups []transport.GroupID) {
	t := l.tracker
	var reports []report
	for _, g := range groups {
		if r, own := t.table.reportBy(t.config.Node, g); own {
			reports = append(reports, r)
		} else if r, leads := t.table.claimBy(l.peer, g); leads {
			reports = append(reports, r)
		}
	}
	response, err := l.call(ctx, transport.MethodGossip, encodeReports(reports))
	if err != nil {
		l.retry(ctx, err, func() { l.queueReports(groups...) })
		return
	}
	denied, _ := decodeReports(response) // a response that cannot be read denies nothing
	t.table.settle(l.peer, reports, denied)
}

func (l *link) sendGroupUps(ctx context.Context, groups []transport.GroupID) {
	c := &l.tracker.config
	var ups []raftgroup.GroupUp
	for _, g := range groups {
		if p, ok := c.Replicas.Get(g); ok {
			if up, running := p.Status(); running {
				ups = append(ups, up)
			}
		}
	}
	bounded, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()
	if err := c.Router.Announce(bounded, l.peer, ups...); err != nil {
		l.retry(ctx, err, func() { l.queueGroupUps(groups...) })
	}
}

// retry calls requeue after a pause if the peer is connected. If it is not, its reconnection
// queues everything.
func (l *link) retry(ctx context.Context, err error, requeue func()) {
	c := &l.tracker.config
	if !c.Peers.Up(l.peer) {
		return
	}
	c.Logger.Debug("gossip failed", "peer", l.peer, "err", err)
	select {
	case <-ctx.Done():
	case <-time.After(10 * gossipDelay):
		requeue()
	}
}
