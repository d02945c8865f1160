package host

import (
	"time"

	"github.com/millrace/millrace/replication/internal/diskspace"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
)

// What groups do about members that are short of space; space.go has the levels.
//
// A trim stands behind records in the log, so a majority must be able to take every record that
// a leader has accepted. Therefore nodes tell each other that they are low, a leader refuses
// records unless a majority has room, and followers go on into their reserve for what was under
// way. One that is low alone holds nobody up: at half of its reserve it stops taking records,
// keeps its vote, and frees what its leader has trimmed (shed.go).
//
// None of this bears on safety: a refusal comes before raft has seen anything.

// spaceLoop measures the volume, and tells the log and the peers, until the host stops.
func (h *Host) spaceLoop() {
	tick := time.NewTicker(diskspace.Interval)
	defer tick.Stop()
	for wasLow := false; ; {
		d := h.space.Refresh()
		switch {
		case d.Low && !wasLow:
			h.logger.Warn("the data volume is down to its reserve, and records are refused: "+diskspace.Advice, "dir", h.config.DataDir, "free", d.Free, "reserve", d.Reserve)
			syncutil.Signal(h.vacate)
		case !d.Low && wasLow:
			h.logger.Info("the data volume has room again, and records are taken", "dir", h.config.DataDir, "free", d.Free, "reserve", d.Reserve)
			syncutil.Signal(h.poke)
		}
		if d.Low || wasLow {
			h.leaders.TellSpaceLevel()
		}
		wasLow = d.Low
		select {
		case <-h.stop:
			return
		case <-tick.C:
		case <-h.space.Changed():
			for _, p := range h.All() {
				h.askAgain(p)
			}
		}
	}
}

// askAgain has the leader of a replica that has refused entries send them once more.
func (h *Host) askAgain(p *replica.Replica) {
	if p.ClearStarved() {
		h.leaders.TellPeers(p)
	}
}

// LowOnSpace reports whether a broker refuses records for lack of space, as far as known here.
func (h *Host) LowOnSpace(node metadata.NodeID) bool { return h.space.Low(node) }
