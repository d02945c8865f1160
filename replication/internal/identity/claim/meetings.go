package claim

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// Runs implements history.Keeper.
func (g *Guard) Runs() bool { return g.config.Runs() }

// Removed implements history.Keeper.
func (g *Guard) Removed(incarnation metadata.Incarnation) bool {
	return g.config.View().Retired(incarnation)
}

// Met implements history.Keeper.
func (g *Guard) Met(meeting history.Meeting) {
	switch meeting.Kind {
	case history.SecondProcess:
		if g.outsiders.note(meeting.Node, Copy, meeting.Host) {
			g.noteCopied(meeting.Node)
		}

	case history.OtherCluster:
		g.noteOtherCluster(meeting)

	case history.Compared:
		if meeting.Own != g.Report().Disk {
			// The handshake began before this node drew a new incarnation, and says nothing about that one.
			return
		}

		if meeting.Finding.Outcome == history.Agree {
			g.noteHandshake(meeting.Report)
			g.learn(meeting.Report)
			g.outsiders.forget(meeting.Node)
		}
		g.noteFinding(meeting.Node, meeting.Host, meeting.Finding)
	}
}

// noteFinding draws the consequences of comparing histories with a peer at an address. None of them
// changes the disk, and a registered process whose cluster works only reports.
func (g *Guard) noteFinding(peer metadata.NodeID, address string, finding history.Finding) {
	switch finding.Outcome {
	case history.Agree:
		return

	case history.PeerIsOld:
		g.outsiders.note(peer, OldCopy, address)
		return

	case history.OwnIsOld:
		g.settle(Standing{OldCopy, sawLater(peer)})
		g.config.OnOldCopy()

	case history.OwnIsForgotten:
		g.stopIfLeaderless(fmt.Sprintf("node %d, on %s: %s", peer, address, finding))
	}

	g.outsiders.note(peer, OtherHistory, address)

	// A start that has addresses to ask goes by their answers instead.
	if !g.config.HasJoin || g.Standing().State == Registered {
		g.stopIfLone(fmt.Sprintf("node %d, on %s, knows this broker from a disk of which this one is a copy", peer, address))
	}
}

// stopIfLeaderless takes a broker out of service that its peers have forgotten, unless it has a leader
// without them. Its partitions would go on acknowledging records that the cluster never gets.
func (g *Guard) stopIfLeaderless(evidence string) {
	if !g.config.Leaderless() {
		return
	}

	g.settle(Standing{OtherHistory, evidence})
	if g.Standing().State == Registered {
		g.stopWith(fmt.Errorf("%w: %s", ErrKeptOut, otherHistoryReason(evidence, g.config.DataDir)))
	}
}

// CheckView rejects a view of another history, and the peers that the view shows to be of one,
// before any replica can act on it.
func (g *Guard) CheckView(view *metadata.View) error {
	node, agrees := g.observe(view)
	if !agrees {
		evidence := fmt.Sprintf("it has gone on with a copy of node %d's disk, and this broker knew the original", node)
		return fmt.Errorf("%w: %s", ErrKeptOut, otherHistoryReason(evidence, g.config.DataDir))
	}

	for _, peer := range g.takeMisjudged() {
		g.mux.CompareAgain(peer)
	}
	return nil
}

// Introduce returns a hello with what the Guard knows of this process, and of the receiver.
func (g *Guard) Introduce(to metadata.NodeID, incarnation metadata.Incarnation) Hello {
	own := Hello{Member: g.node.IsMember(), Receiver: g.registrationOf(to, incarnation), History: g.Report().Encode(), Owner: g.ownerOf(to)}
	if state := g.Standing().State; state != Registered {
		own.Doubt = state
	}
	return own
}

// Hear compares histories with the sender of a hello. It reports whether that is another broker of this
// cluster against which nothing is known.
func (g *Guard) Hear(peer transport.Peer, theirs Hello) (finding history.Finding, trusted bool) {
	g.noteNewcomer(peer, theirs)

	if !g.isPeer(peer) || g.Removed(peer.Incarnation) || theirs.Doubt == Copy { // a copy may remember a rehearsal
		return history.Finding{Outcome: history.Agree}, false
	}

	finding = g.compareWith(peer, theirs)
	g.noteFinding(peer.Node, cmp.Or(theirs.Address, g.node.SavedAddress(peer.Node)), finding)
	return finding, finding.Outcome == history.Agree && theirs.Doubt == Starting
}

// isPeer reports whether a node is another broker of this cluster.
func (g *Guard) isPeer(peer transport.Peer) bool {
	own := g.node.Identity()
	return peer.Cluster != "" && peer.Cluster == own.Cluster && peer.Node != own.Node
}

// compareWith compares this node's history with the one in a peer's hello.
func (g *Guard) compareWith(peer transport.Peer, theirs Hello) history.Finding {
	own := g.Report()
	report, err := history.DecodeReport(theirs.History)
	if err == nil && !planted.RestoreUnnoticed {
		return history.Compare(own, report)
	}

	// A peer without a history tells only the last registration that it knows of this node. Its own start is
	// unknown, so its report claims no value that anybody can have seen.
	report = history.Report{Disk: history.Disk{Node: peer.Node, Incarnation: peer.Incarnation}, First: math.MaxUint64}
	known := theirs.Receiver
	if known == nil || metadata.Incarnation(known.Incarnation) != own.Disk.Incarnation {
		return history.Finding{Outcome: history.Agree}
	}

	// Without a session the registration may be any of this disk's, and this one's once it was offered.
	if known.Session == 0 && (known.Starts < own.First || !g.node.State().StartUnused) {
		return history.Finding{Outcome: history.Agree}
	}

	report.Seen = history.History{{Disk: own.Disk, Session: uint64(known.Session), First: known.Starts, Last: known.Starts}}
	return history.Compare(own, report)
}

// registrationOf returns what this node knows of a broker's registration, from its view and from
// node.json. It needs both because the view is stale just after a start.
func (g *Guard) registrationOf(node metadata.NodeID, incarnation metadata.Incarnation) *knownRegistration {
	view := g.config.View()
	var known *knownRegistration
	if b, ok := view.Broker(node); ok {
		known = &knownRegistration{datadir.HexNumber(b.Incarnation), b.Start, slices.Contains(b.Retired, incarnation) || view.Retired(incarnation), datadir.HexNumber(b.Session)}
	} else if view.Retired(incarnation) {
		return &knownRegistration{Replaced: true}
	}
	for _, p := range g.node.KnownPeers() {
		switch {
		case p.Node != node:
		case known == nil:
			known = &knownRegistration{Incarnation: datadir.HexNumber(p.Incarnation), Starts: p.Starts, Session: datadir.HexNumber(p.Session)}
		case known.Incarnation == datadir.HexNumber(p.Incarnation) && known.Starts < p.Starts:
			known.Starts, known.Session = p.Starts, datadir.HexNumber(p.Session)
		}
	}
	return known
}

// Believes reports whether a probe has the address of the broker that its sender claims to be.
func (g *Guard) Believes(a Probe) bool {
	agrees := a.Err == nil && a.Finding.Outcome == history.Agree && a.Hello.Doubt == Starting
	if !agrees || a.Hello.Address == "" || !g.isPeer(a.Peer) {
		return false
	}

	// The metadata may have given the node id to another disk.
	view := g.config.View()
	if known, registered := view.Broker(a.Peer.Node); registered {
		return known.Incarnation == a.Peer.Incarnation
	}
	return !view.Retired(a.Peer.Incarnation)
}
