package claim

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// A process that has yielded its node id to a running broker never takes that id, since it may be a
// stranger. But it may also be a replacement that was started too early. So it asks for a restart once
// the owner has been away for longer than the two have run side by side. A replacement overlaps its
// predecessor briefly and outlasts it. A stranger that has waited for a day is not restarted when the
// owner's machine reboots.

// minOwnerAbsence is how long the owner has to be away in any case. Most restarts take less.
const minOwnerAbsence = 30 * time.Second

// ownerState is what a member knows of the broker that is registered under a node id. The values are
// sent in hellos.
type ownerState string

const (
	ownerUnknown ownerState = ""
	ownerRuns    ownerState = "runs"
	ownerAway    ownerState = "away"
)

// ownerAccordingTo returns what a round of probes says about the owner of this node's id. One member
// that reaches the owner is enough.
func ownerAccordingTo(results []Probe) ownerState {
	state := ownerUnknown
	for _, a := range results {
		switch a.owner() {
		case ownerRuns:
			return ownerRuns
		case ownerAway:
			state = ownerAway
		}
	}
	return state
}

// owner returns what one probe says about the owner of this node's id.
func (a Probe) owner() ownerState {
	refused, isRefusal := errors.AsType[*transport.RefusedError](a.Err)
	switch {
	case a.Err == nil:
		return a.Hello.Owner
	case isRefusal && refused.Reason == transport.RefusedRunning:
		return ownerRuns
	case isRefusal && refused.Reason == transport.RefusedSecond && !refused.ByPeer:
		// A copy breaks off the handshake itself, but only after the peer has had no objection.
		return ownerAway
	}
	return ownerUnknown
}

// ownerWatch follows the owner of this node's id. The zero value is ready.
type ownerWatch struct {
	// began is the time of the first observation.
	began time.Time
	// awaySince is zero unless the last observation found the owner away.
	awaySince time.Time
}

// observe records the owner's state.
func (w *ownerWatch) observe(state ownerState, now time.Time) {
	if w.began.IsZero() {
		w.began = now
	}

	switch {
	case state != ownerAway:
		w.awaySince = time.Time{}
	case w.awaySince.IsZero():
		w.awaySince = now
	}
}

// isOutlasted reports whether the owner has been away for so long that this process should be restarted.
func (w *ownerWatch) isOutlasted(now time.Time) bool {
	if w.awaySince.IsZero() {
		return false
	}

	sideBySide := w.awaySince.Sub(w.began)
	return now.Sub(w.awaySince) > max(sideBySide, minOwnerAbsence)
}

// ownerOf returns the state of the broker that is registered under a node id.
func (g *Guard) ownerOf(node metadata.NodeID) ownerState {
	owner, registered := g.config.View().Broker(node)
	switch {
	case node == raftutil.NoLeader:
		// The hello is for whoever answers at an address.
		return ownerUnknown
	case registered && g.config.Connected(owner):
		return ownerRuns
	case !g.Runs() || g.config.Leaderless():
		// This node may be the one that is cut off.
		return ownerUnknown
	}
	return ownerAway
}

// WatchOwner takes in a round of probes of a process in a final state. Only one goroutine may call it.
func (g *Guard) WatchOwner(results []Probe) {
	now := time.Now()
	g.owner.observe(ownerAccordingTo(results), now)
	g.outlasted.Store(g.owner.isOutlasted(now))
}

// RestartReason says in one line why only a restart can help this process, or returns "".
func (g *Guard) RestartReason() string {
	if !g.outlasted.Load() {
		return ""
	}
	return fmt.Sprintf("this process was kept out because broker %d was running, and that one has stopped since: "+
		"restart this one if it is to take its place", g.node.ID())
}
