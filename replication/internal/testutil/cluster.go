package testutil

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/replication/transport/transporttest"
)

// StuckReplaced is how soon a leader with a hung disk must be replaced.
const StuckReplaced = 3 * time.Second

// LongTimings leave elections to those that are asked for (docs/internals/transport.md#heartbeats).
var LongTimings = raftutil.Timings{Heartbeat: 5 * time.Second, Commit: 2 * time.Second}

// QuickTimings make elections quick.
var QuickTimings = raftutil.Timings{Heartbeat: 250 * time.Millisecond, Commit: 20 * time.Millisecond}

// SteadyTimings keep the leader that there is through the pauses of a busy machine.
var SteadyTimings = raftutil.Timings{Heartbeat: LongTimings.Heartbeat, Commit: QuickTimings.Commit}

// PatientTimings are clocks of raft that end no test: an election that comes before
// them is one that somebody asked for.
var PatientTimings = raftutil.Timings{Heartbeat: 10 * Timeout, Commit: QuickTimings.Commit}

// Pause gives an election the processor; nothing depends on how long it is.
func Pause() { <-time.After(2 * time.Millisecond) }

// Forgetful makes a member of the metadata group answer introductions as one that has
// just started does: it does not know who is registered.
func Forgetful(mux *transport.Mux, address string) {
	mux.Handle(transport.MethodFounding, func(r *transport.Request) {
		own, err := json.Marshal(map[string]any{"address": address, "member": true})
		if err != nil {
			r.ReplyError(err)
			return
		}
		r.Reply(own)
	})
}

// CheckCuts verifies that a harness can cut a connection: over a network without faults, tests of
// faults would prove nothing.
func CheckCuts(t *testing.T, network *transporttest.Network, mux *transport.Mux, from, to string, peer metadata.NodeID) {
	Eventually(t, "the connection", func() bool { return mux.Up(peer) })
	network.Cut(transporttest.Host(from), transporttest.Host(to))
	Eventually(t, "the connection to break", func() bool { return !mux.Up(peer) })
	network.RestoreAll()
	Eventually(t, "the connection to come back", func() bool { return mux.Up(peer) })
	network.Cut(transporttest.Host(to), transporttest.Host(from)) // one direction refuses both
	Eventually(t, "the connection to break", func() bool { return !mux.Up(peer) })
	network.RestoreAll()
}
