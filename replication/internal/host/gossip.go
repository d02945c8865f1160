package host

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

const (
	// gossipDelay gathers what changed into one message a peer.
	gossipDelay = 10 * time.Millisecond
	// gossipTimeout bounds one message; a peer that misses one gets the newest
	// state with the next.
	gossipTimeout = 2 * time.Second
	// inSyncInterval is how often leaders look whether a follower has been behind for too
	// long. Whatever else changes who is in sync is an event.
	inSyncInterval = 2 * time.Second
)

// link sends one peer what changed here: leadership and replicas that started.
// Messages to a peer are in order, so that the last one is the newest.
type link struct {
	host  *Host
	peer  metadata.NodeID
	wake  chan struct{}
	stop  chan struct{}
	level atomic.Bool // of space is to be told

	mu      sync.Mutex
	reports map[transport.GroupID]bool
	ups     map[transport.GroupID]bool
}

func newLink(h *Host, peer metadata.NodeID) *link {
	return &link{host: h, peer: peer, wake: make(chan struct{}, 1), stop: make(chan struct{}),
		reports: map[transport.GroupID]bool{}, ups: map[transport.GroupID]bool{}}
}

// report marks a group's leadership as news for the peer; up its replica here.
func (l *link) report(groups ...transport.GroupID) { l.mark(&l.reports, groups) }
func (l *link) up(groups ...transport.GroupID)     { l.mark(&l.ups, groups) }

func (l *link) mark(set *map[transport.GroupID]bool, groups []transport.GroupID) {
	l.mu.Lock()
	for _, g := range groups {
		(*set)[g] = true
	}
	l.mu.Unlock()
	syncutil.Signal(l.wake)
}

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

// run sends until stop is closed. What cannot be sent because the peer is down
// is dropped: everything is sent anew when it comes back.
func (l *link) run() {
	defer l.host.workers.Done()
	for {
		select {
		case <-l.stop:
			return
		case <-l.host.stop:
			return
		case <-l.wake:
		}
		if l.level.Swap(false) {
			l.sendLevel()
		}
		if ups := l.take(&l.ups); len(ups) > 0 {
			l.sendUps(ups)
		}
		select {
		case <-l.host.stop:
			return
		case <-time.After(gossipDelay):
		}
		if reports := l.take(&l.reports); len(reports) > 0 {
			l.sendReports(reports)
		}
	}
}

func (l *link) call(method transport.Method, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(l.host.context, gossipTimeout)
	defer cancel()
	return l.host.mux.Call(ctx, l.peer, transport.Control, method, body)
}

func (l *link) sendReports(groups []transport.GroupID) {
	var reports []leaderReport
	for _, g := range groups {
		// Only what this node itself says: it leads, or led and stepped down; and what it
		// heard from the peer, which may have started anew and know nothing of it.
		if report, own := l.host.leaders.saidBy(l.host.node.ID(), g); own {
			reports = append(reports, report)
		} else if report, leads := l.host.leaders.heardOf(l.peer, g); leads {
			reports = append(reports, report)
		}
	}
	if _, err := l.call(transport.MethodGossip, encodeReports(reports)); err != nil {
		l.retry(err, func() { l.report(groups...) })
	}
}

func (l *link) sendUps(groups []transport.GroupID) {
	var ups []transport.GroupUp
	for _, g := range groups {
		if p, ok := l.host.Partition(g.Topic, g.Partition); ok {
			if up, running := p.Status(); running {
				ups = append(ups, up)
			}
		}
	}
	ctx, cancel := context.WithTimeout(l.host.context, gossipTimeout)
	defer cancel()
	if err := l.host.router.Announce(ctx, l.peer, ups...); err != nil {
		l.retry(err, func() { l.up(groups...) })
	}
}

// retry marks the groups again if the peer is there; if it is not, its return
// marks everything.
func (l *link) retry(err error, mark func()) {
	if !l.host.mux.Up(l.peer) {
		return
	}
	l.host.logger.Debug("gossip failed", "peer", l.peer, "err", err)
	select {
	case <-l.host.stop:
	case <-time.After(10 * gossipDelay):
		mark()
	}
}

// hearGroupUp takes what a peer's replica says of itself. If that was news the
// peer hears of this node's replica too, since it may have started later; what it
// then says is not news, so this ends.
func (h *Host) hearGroupUp(from metadata.NodeID, up transport.GroupUp) {
	if up.Withholds && up.Leader == "" { // it started without a vote, and leads nobody
		h.detector.deny(up.Group, from, up.Term)
	}
	p, ok := h.Partition(up.Group.Topic, up.Group.Partition)
	if !ok || !p.PeerUp(up) {
		return
	}
	if link := h.linkTo(from); link != nil {
		link.up(up.Group)
	}
}

// handleGossip takes a peer's reports, all of them or none.
func (h *Host) handleGossip(r *transport.Request) {
	reports, err := decodeReports(r.Body)
	for _, report := range reports {
		if !report.mayCome(r.Peer.Node, h.node.ID()) {
			err = fmt.Errorf("%w: node %d says that node %d leads %s", errGossip, r.Peer.Node, report.info.Node, report.group)
		}
	}
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	news := false
	for _, report := range reports {
		switch {
		case h.isDeleted(report.group.Topic): // its leader's last word, after it was forgotten here
		case report.info.Node != h.node.ID():
			if !h.leaders.learn(r.Peer.Node, report) {
				continue
			}
			news = true
			if report.info.Node == raftutil.NoLeader {
				h.detector.deny(report.group, r.Peer.Node, report.info.Term)
			}
		case h.leaders.disown(h.node.ID(), report):
			news = true
			for _, link := range h.allLinks() {
				link.report(report.group)
			}
		}
	}
	if news { // every client that waits for records looks at all its partitions then
		h.notifyLeaders()
	}
	r.Reply()
}

// isDeleted reports whether a topic is being deleted. Before the metadata has caught up, which
// may not even be open then, nothing is known of that, and nothing is forgotten either.
func (h *Host) isDeleted(topic segment.TopicID) bool {
	if !h.caughtUp.Load() {
		return false
	}
	_, deleted := h.meta.View().Deletion(topic)
	return deleted
}

// announce publishes what this node has to say about a partition it leads or
// led: to itself at once, to the others with the next message.
func (h *Host) announce(p *replica.Replica) {
	if !h.announceHere(p) {
		return
	}
	h.notifyLeaders()
	for _, link := range h.allLinks() {
		link.report(p.ID())
	}
}

// announceHere looks at the partition's role and writes it into the table in one
// step: between the two another goroutine might announce that the role was lost,
// and the leadership written after that would stay until somebody else is elected.
func (h *Host) announceHere(p *replica.Replica) bool {
	lock := &h.announcing[(int(p.ID().Partition)+int(p.ID().Topic[0]))%len(h.announcing)]
	lock.Lock()
	defer lock.Unlock()
	l := p.Leadership()
	info := LeaderInfo{Node: h.node.ID(), Term: l.Term}
	switch {
	case l.Ready:
		info.InSync = p.InSyncNodes(h.mux.Up)
	case !l.Leader:
		// Also of a leadership that was never ready, so that no broker has heard of it: the
		// other replicas follow it, and would for as long as raft's time-out.
		info = LeaderInfo{Node: raftutil.NoLeader, Term: p.LastLedTerm()}
		if known, own := h.leaders.saidBy(h.node.ID(), p.ID()); own {
			info.Term = max(info.Term, known.info.Term)
		}
		if info.Term == 0 {
			return false
		}
	default:
		return false
	}
	return h.leaders.announce(h.node.ID(), p.ID(), info)
}

// watchInSync looks at the in-sync sets of the partitions led here.
func (h *Host) watchInSync() {
	defer h.workers.Done()
	tick := time.NewTicker(inSyncInterval)
	defer tick.Stop()
	for {
		select {
		case <-h.stop:
			return
		case <-tick.C:
		}
		for _, p := range h.All() {
			if p.Leadership().Ready {
				h.announce(p)
			}
		}
	}
}
