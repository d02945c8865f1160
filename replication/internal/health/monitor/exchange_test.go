package monitor_test

import (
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

// startPair returns two voters with a reserve.
func startPair(t *testing.T, measure bool) (first, second *hosttest.Node) {
	c := hosttest.NewOnVolumes(t, 1<<20, crashfs.New(1), crashfs.New(2))
	for _, n := range c.Nodes {
		n.FS.SetFree(1 << 30)
		testutil.Must(t, n.TryStart(func(config *host.Config) {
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

func TestReportsTellSizeClockAndSpace(t *testing.T) {
	for _, measure := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			n, peer := startPair(t, measure)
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
		_, peer := startPair(t, false)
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

func TestLackOfSpaceCountsOnlyWhileItIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, peer := startPair(t, true)

		// The reports that arrive meanwhile have no level.
		report := fmt.Appendf(nil, `{"level":%d}`, diskspace.Full)
		_, err := peer.Host.Mux.Call(t.Context(), n.ID, transport.Control, transport.MethodReports, report)
		testutil.Must(t, err)
		time.Sleep(3 * time.Second)
		if level := n.Host.Space.LevelOf(peer.ID); level != diskspace.Full {
			t.Errorf("the peer's level is %d", level)
		}

		time.Sleep(3 * time.Second)
		if n.Host.Space.Low(peer.ID) {
			t.Error("a level that is not repeated still counts")
		}
	})
}
