package raftgroup

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/metadata"
)

const (
	// The backlog of these tests is 20 MiB. Each of its records makes a request.
	backlogRecords    = 330
	backlogRecordSize = 66000
	backlogRequests   = backlogRecords
	// catchupRequests of them are sent before the follower is close.
	catchupRequests = (backlogRecords*backlogRecordSize - progress.CloseBehind) / backlogRecordSize

	longRoundTrip = 40 * time.Millisecond
)

// withBacklog runs a test on a group whose node 3 is cut off, and lacks the backlog.
func withBacklog(t *testing.T, peerMemory int64, test func(*testing.T, *distantGroup)) {
	synctest.Test(t, func(t *testing.T) {
		g := newDistantGroup(t, pipeline.NewLinks(peerMemory), 0, longRoundTrip)
		defer wait(time.Minute) // for the calls that still travel
		defer g.stop()

		g.onlySecond()
		g.write(backlogRecords, backlogRecordSize, 0)
		test(t, g)
	})
}

// catchUp connects node 3, and returns how long it takes to get all entries.
func (g *distantGroup) catchUp() time.Duration {
	g.t.Helper()
	g.network.isolate(3, true)
	took := eventually(g.t, 10*time.Minute, "node 3 has all entries", func() bool {
		return g.members[2].log.last() == g.members[0].log.last()
	})

	g.converge()
	return took
}

func TestCatchupKeepsAWindowInFlight(t *testing.T) {
	withBacklog(t, transport.DefaultPeerMemory, func(t *testing.T, g *distantGroup) {
		took := g.catchUp()

		perRoundTrip := backlogRequests * float64(longRoundTrip) / float64(took)
		if perRoundTrip < 0.7*pipeline.MaxRequests {
			t.Errorf("%.1f requests in a round trip, want nearly %d", perRoundTrip, pipeline.MaxRequests)
		}
	})
}

func TestCatchupWindowIsWithinThePeersMemory(t *testing.T) {
	const windowRequests = 4
	withBacklog(t, 4*windowRequests*(backlogRecordSize+1000), func(t *testing.T, g *distantGroup) {
		took := g.catchUp()

		least := catchupRequests / windowRequests * longRoundTrip
		if took < least || took > least*3/2 {
			t.Errorf("it took %v, want a little over %v", took, least)
		}
		wantEmptyWindow(t, g)
	})
}

// wantEmptyWindow fails the test unless all room of the leader's window to node 3 was given back.
func wantEmptyWindow(t *testing.T, g *distantGroup) {
	t.Helper()
	wait(time.Minute)

	room := g.members[0].catchup.windows[3].room
	if _, isEmpty := room.TryAcquire(math.MaxInt64 / 2); !isEmpty { // only an empty window admits that much
		t.Fatal("a part of the window is still taken")
	}
	room.Release(math.MaxInt64 / 2)
}

func TestPipelinedCatchupKeepsToItsRate(t *testing.T) {
	withBacklog(t, transport.DefaultPeerMemory, func(t *testing.T, g *distantGroup) {
		const requestsPerSecond = 50
		g.budget.SetLimit(requestsPerSecond * backlogRecordSize)
		took := g.catchUp()

		want := catchupRequests * time.Second / requestsPerSecond
		if took < want || took > want*11/10 {
			t.Errorf("it took %v, want a little over %v", took, want)
		}
	})
}

func TestCatchupKeepsToTheFollowersRate(t *testing.T) {
	withBacklog(t, transport.DefaultPeerMemory, func(t *testing.T, g *distantGroup) {
		const requestsPerSecond = 50
		g.members[2].catchupIn.SetLimit(requestsPerSecond * backlogRecordSize)

		// Producers write twice that rate meanwhile, which does not count against it.
		want := catchupRequests * time.Second / requestsPerSecond
		interval := time.Second / (2 * requestsPerSecond)
		g.network.isolate(3, true)
		g.write(int(want/interval)/2, backlogRecordSize, interval)
		took := want/2 + g.catchUp()

		if took < want*95/100 || took > want*11/10 {
			t.Errorf("it took %v, want about %v", took, want)
		}
	})
}

// TestCatchupPausesForDiskTime uses a disk so slow that a window takes several seconds to store.
func TestCatchupPausesForDiskTime(t *testing.T) {
	withBacklog(t, transport.DefaultPeerMemory, func(t *testing.T, g *distantGroup) {
		const syncTime = 100 * time.Millisecond
		g.members[2].disk.syncTime.Store(int64(syncTime))
		took := g.catchUp()

		want := (catchupRequests + backlogRequests) * syncTime
		if took < want || took > want*11/10 {
			t.Errorf("it took %v, want a little over %v", took, want)
		}

		var sent int64
		g.leader.change(func() { sent = g.leader.sentBytes[3] })
		if sent > backlogRecords*backlogRecordSize*105/100 {
			t.Errorf("%d bytes were sent, so requests were repeated", sent)
		}
	})
}

func TestCatchupSurvivesLostRequests(t *testing.T) {
	withBacklog(t, transport.DefaultPeerMemory, func(t *testing.T, g *distantGroup) {
		g.setFault(func(_ metadata.NodeID, number int, send sendCall) ([]byte, error) {
			if number%37 == 0 {
				return nil, transport.ErrConnectionLost
			}
			return send()
		})

		g.catchUp()
		wantEmptyWindow(t, g)
	})
}
