package testutil

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// StuckReplaced is how soon a leader with a hung disk must be replaced.
const StuckReplaced = 3 * time.Second

// LongTimings are long enough that only requested elections happen
// (docs/internals/transport.md#heartbeats).
var LongTimings = raftutil.Timings{Heartbeat: 5 * time.Second, Commit: 2 * time.Second}

// QuickTimings make elections quick.
var QuickTimings = raftutil.Timings{Heartbeat: 250 * time.Millisecond, Commit: 20 * time.Millisecond}

// SteadyTimings keep the current leader through the pauses of a busy machine.
var SteadyTimings = raftutil.Timings{Heartbeat: LongTimings.Heartbeat, Commit: QuickTimings.Commit}

// PatientTimings never expire within a test, so every election is one that was requested.
var PatientTimings = raftutil.Timings{Heartbeat: 10 * Timeout, Commit: QuickTimings.Commit}

// Pause yields the processor to an election. No test depends on its length.
func Pause() { <-time.After(2 * time.Millisecond) }

// ForgetRegistrations makes a metadata voter respond to a peer's hello as if it had just started
// and did not know which brokers are registered. Nor does it compare histories in new handshakes.
func ForgetRegistrations(mux *transport.Mux, address string) {
	mux.SetKeeper(nil)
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
