package claim

import (
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/metadata"
)

// Process is what this process knows of itself: its standing, and its history of all brokers' disks. All
// methods may be called concurrently.
type Process struct {
	told chan struct{} // capacity 1

	mu       sync.Mutex
	standing Standing
	report   history.Report
	// observed has the index of each broker's last registration that report has.
	observed map[metadata.NodeID]uint64
	// met has the last report with which each peer has passed a handshake before this process was Registered.
	met map[metadata.NodeID]history.Report
}

// Begin starts over from node.json, at a start and for each new incarnation.
func (p *Process) Begin(node *datadir.Node, session uint64) {
	disk := history.Disk{Node: node.ID(), Incarnation: node.Incarnation()}
	report := history.Report{Disk: disk, Session: session, First: node.Starts(), Seen: node.History(), Roster: node.Roster()}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.standing, p.report = Standing{State: Starting}, report
	p.observed = map[metadata.NodeID]uint64{}
	p.met = map[metadata.NodeID]history.Report{}
}

// Report returns what this process tells its peers.
func (p *Process) Report() history.Report {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.report
}

// Told is signaled when a peer has added to the report, which is then to be saved.
func (p *Process) Told() <-chan struct{} { return p.told }

// Standing returns where this process stands.
func (p *Process) Standing() Standing {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.standing
}

// settle moves to the standing that a probe or a peer has spoken for, if the present one allows that.
func (p *Process) settle(next Standing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.standing = p.standing.after(next)
}

// observe adds the registrations of a view that is about to be published. If one contradicts what this
// node has seen, the view is of another history, and observe returns that broker's id and false.
func (p *Process) observe(view *metadata.View) (metadata.NodeID, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for b := range view.Brokers() {
		if p.observed[b.Node] == b.Index {
			continue
		}

		disk := history.Disk{Node: b.Node, Incarnation: b.Incarnation}
		run := history.Run{Disk: disk, Session: b.Session, First: b.Start, Last: b.Start}
		if p.report.Seen.Contradicts(run) && !planted.RestoreUnnoticed {
			return b.Node, false
		}
		p.observed[b.Node] = b.Index
		p.report.Seen = p.report.Seen.With(run)

		if disk == p.report.Disk && b.Session == p.report.Session {
			p.standing = Standing{State: Registered}
		}
	}

	p.report.Seen = p.report.Seen.Without(func(disk history.Disk) bool { return isRetired(view, disk) })
	if p.standing.State == Registered {
		p.report.Roster = rosterOf(view)
	}
	return 0, true
}

// rosterOf returns the registrations in a view.
func rosterOf(view *metadata.View) history.Roster {
	var roster history.Roster
	for b := range view.Brokers() {
		disk := history.Disk{Node: b.Node, Incarnation: b.Incarnation}
		roster = append(roster, history.Registration{Disk: disk, Session: b.Session})
	}
	return roster
}

// noteHandshake keeps the report of a peer that was let in, for takeMisjudged.
func (p *Process) noteHandshake(theirs history.Report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.standing.State != Registered {
		p.met[theirs.Disk.Node] = theirs
	}
}

// takeMisjudged returns the peers that were let in while this process started, and that its registration
// shows to be of another history. It returns each only once.
func (p *Process) takeMisjudged() []metadata.NodeID {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.standing.State != Registered {
		return nil
	}

	var nodes []metadata.NodeID
	for node, theirs := range p.met {
		if history.Compare(p.report, theirs).Outcome != history.Agree {
			nodes = append(nodes, node)
		}
	}
	clear(p.met)
	return nodes
}

// isRetired reports whether a disk was replaced, or its broker unregistered.
func isRetired(view *metadata.View, disk history.Disk) bool {
	b, registered := view.Broker(disk.Node)
	return view.Retired(disk.Incarnation) || registered && slices.Contains(b.Retired, disk.Incarnation)
}

// raised records that this process has durably raised its counter.
func (p *Process) raised(counter uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()

	own := &p.report
	own.Seen = own.Seen.With(history.Run{Disk: own.Disk, Session: own.Session, First: own.First, Last: counter})
}

// learn adds what a peer has seen, unless its report contradicts this node's.
func (p *Process) learn(theirs history.Report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if history.Compare(p.report, theirs).Outcome != history.Agree {
		return
	}

	before := p.report.Seen
	for _, run := range theirs.Seen {
		p.report.Seen = p.report.Seen.With(run)
	}
	if !slices.Equal(before, p.report.Seen) {
		syncutil.Signal(p.told)
	}
}
