package monitor_test

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/host"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/storage/diskspace"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// atOnce is far less than the time between two rounds.
const atOnce = 10 * time.Millisecond

// startPair returns two voters with a reserve, in a cluster of a level.
func startPair(t *testing.T, level metadata.Level, measure bool) (first, second *hosttest.Node) {
	c := hosttest.NewOnVolumes(t, 1<<20, crashfs.New(1), crashfs.New(2))
	for _, n := range c.Nodes {
		n.FS.SetFree(1 << 30)
		testutil.Must(t, n.TryStart(func(config *host.Config) {
			config.Version = metadata.JoinVersion("test", level)
			if measure {
				config.Responses = func(*metadata.View) policies.Responses { return policies.Responses{} }
			}
		}))
	}
	c.AwaitReady()
	return c.Nodes[0], c.Nodes[1]
}

// setFree changes the free space of a node's volume, and has the node notice.
func setFree(n *hosttest.Node, bytes int64) {
	n.FS.SetFree(bytes)
	n.Host.Space.Refresh()
	time.Sleep(atOnce)
}

// knownSize returns the size that a node without replicas knows of a peer's volume.
func knownSize(n, peer *hosttest.Node) int64 {
	return n.Host.Space.Shares.Of([]metadata.Replica{{Node: peer.ID}})
}

// call returns the response of a peer.
func call(t *testing.T, from, to *hosttest.Node, method transport.Method, request ...byte) []byte {
	t.Helper()
	response, err := from.Host.Mux.Call(t.Context(), to.ID, transport.Control, method, request)
	testutil.Must(t, err)
	return response
}

func TestOneMethodTellsAllAtTheNewestLevel(t *testing.T) {
	for _, measure := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n, peer := startPair(t, metadata.NewestLevel, measure)
			for _, method := range []transport.Method{transport.MethodSpaceLevel, transport.MethodVolumeSize, transport.MethodFacts} {
				peer.Host.Mux.Handle(method, func(r *transport.Request) {
					t.Errorf("measure %t: %v is called", measure, method)
					r.Reply()
				})
			}

			time.Sleep(15 * time.Second)
			if size, want := knownSize(n, peer), peer.Host.Space.Last().Total; size != want || want <= 0 {
				t.Errorf("measure %t: the peer's size is known as %d, and is %d", measure, size, want)
			}
			if _, known := n.Host.Clock.Reached(); !known {
				t.Errorf("measure %t: the clocks were not compared", measure)
			}

			setFree(n, hosttest.DiskReserve)
			if !peer.Host.Space.Low(n.ID) {
				t.Errorf("measure %t: the peer is not told at once of a lack of space", measure)
			}
			time.Sleep(time.Minute)
			if !peer.Host.Space.Low(n.ID) {
				t.Errorf("measure %t: the peer has forgotten a lack of space", measure)
			}
			setFree(n, 1<<30)
			if peer.Host.Space.Low(n.ID) {
				t.Errorf("measure %t: the peer is not told at once of room", measure)
			}
		})
	}
}

func TestIdleNodeThatDoesNotMeasureSendsFewReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, peer := startPair(t, metadata.NewestLevel, false)
		time.Sleep(5 * time.Second)

		var reports atomic.Int32
		peer.Host.Mux.Handle(transport.MethodReports, func(r *transport.Request) {
			reports.Add(1)
			r.Reply(fmt.Appendf(nil, `{"time":{"clock":%d}}`, time.Now().UnixMicro()))
		})
		time.Sleep(time.Minute)

		const clocks, sizes = 6, 1
		if sent := reports.Load(); sent > clocks+sizes {
			t.Errorf("it sends %d reports in a minute", sent)
		}
	})
}

// TestPeerThatKnowsOnlyTheReleasedMethods: the peer answers as 0.5.0 does, or as the releases before it.
func TestPeerThatKnowsOnlyTheReleasedMethods(t *testing.T) {
	const peerSize, peerAhead = 123 << 20, time.Minute

	for _, level := range []metadata.Level{metadata.IdentityLevel - 1, metadata.IdentityLevel} {
		synctest.Test(t, func(t *testing.T) {
			n, old := startPair(t, level, false)
			var told atomic.Uint32
			old.Host.Mux.Handle(transport.MethodReports, nil)
			old.Host.Mux.Handle(transport.MethodSpaceLevel, func(r *transport.Request) {
				told.Store(uint32(r.Body[0]))
				r.Reply()
			})
			old.Host.Mux.Handle(transport.MethodVolumeSize, func(r *transport.Request) {
				r.Reply(binary.BigEndian.AppendUint64(nil, peerSize))
			})
			old.Host.Mux.Handle(transport.MethodFacts, func(r *transport.Request) {
				r.Reply(fmt.Appendf(nil, `{"clock":%d}`, time.Now().Add(peerAhead).UnixMicro()))
			})

			time.Sleep(70 * time.Second)
			size, ahead := knownSize(n, old), n.Host.Clock.Dispute().Ahead.Round(time.Second)
			if level < metadata.IdentityLevel && (size != 0 || ahead != 0) {
				t.Errorf("level %d: a release without those methods was asked for its size or clock", level)
			}
			if level == metadata.IdentityLevel && (size != peerSize || ahead != peerAhead) {
				t.Errorf("level %d: the peer has a size of %d, and is ahead by %v", level, size, ahead)
			}

			setFree(n, hosttest.DiskReserve)
			if told.Load() != diskspace.Low {
				t.Errorf("level %d: the peer was told %d of a lack of space", level, told.Load())
			}
			setFree(n, 1<<30)
			if told.Load() != diskspace.Enough {
				t.Errorf("level %d: the peer was told %d of room", level, told.Load())
			}
		})
	}
}

func TestReleasedMethodsAreAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, old := startPair(t, metadata.IdentityLevel, true)

		size := int64(binary.BigEndian.Uint64(call(t, old, n, transport.MethodVolumeSize)))
		if want := n.Host.Space.Last().Total; size != want {
			t.Errorf("the size is told as %d, and is %d", size, want)
		}

		var facts struct{ Clock int64 }
		testutil.Must(t, json.Unmarshal(call(t, old, n, transport.MethodFacts), &facts))
		if told := time.UnixMicro(facts.Clock); time.Since(told) > atOnce {
			t.Errorf("the time is told as %v", told)
		}

		// The reports that arrive meanwhile have no level, as those of 0.5.0 have none.
		call(t, old, n, transport.MethodSpaceLevel, byte(diskspace.Full))
		time.Sleep(3 * time.Second)
		if level := n.Host.Space.LevelOf(old.ID); level != diskspace.Full {
			t.Errorf("the peer's level is %d", level)
		}
		time.Sleep(3 * time.Second)
		if n.Host.Space.Low(old.ID) {
			t.Error("a level that is not repeated still counts")
		}
	})
}
