package raftgroup

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

const nearDelay, farDelay = time.Millisecond, 2500 * time.Microsecond

// busyGroup is led by node 1, which has deferred node 3. All times are those of a synctest bubble.
type busyGroup struct {
	*group
	delays, requests [4]atomic.Int64 // by node
	written          int
}

func withBusyGroup(t *testing.T, test func(*testing.T, *busyGroup)) {
	synctest.Test(t, func(t *testing.T) {
		g := &busyGroup{group: newGroup(t)}
		defer g.stop()
		g.elect(0)
		g.setDelays(nearDelay, farDelay)
		g.network.mu.Lock()
		g.network.deliveries = func(_, to metadata.NodeID, _ transport.Method) []time.Duration {
			g.requests[to].Add(1)
			return []time.Duration{time.Duration(g.delays[to].Load())}
		}
		g.network.mu.Unlock()
		if g.write(2 * busyRounds); g.lag() == 0 {
			t.Fatal("node 3 is not deferred")
		}
		test(t, g)
	})
}

func (g *busyGroup) setDelays(second, third time.Duration) {
	g.delays[2].Store(int64(second))
	g.delays[3].Store(int64(third))
}

// write commits records one by one, and returns the longest time that one took.
func (g *busyGroup) write(records int) (longest time.Duration) {
	for range records {
		began := time.Now()
		g.members[0].propose(g.written, 1)
		g.written, longest = g.written+1, max(longest, time.Since(began))
		<-time.After(2 * farDelay)
	}
	return longest
}

func (g *busyGroup) lag() int { return int(g.members[0].log.last() - g.members[2].log.last()) }

func TestDeferredFollowerGetsEverythingInFewRounds(t *testing.T) {
	withBusyGroup(t, func(t *testing.T, g *busyGroup) {
		if took := g.write(500); took != nearDelay {
			t.Errorf("a commit took %v", took)
		}
		if near, far := g.requests[2].Load(), g.requests[3].Load(); far > near/4 {
			t.Errorf("the followers got %d and %d requests", near, far)
		}
		if <-time.After(maxDeferral); g.lag() > 0 {
			t.Errorf("node 3 still lacks %d entries", g.lag())
		}
		g.level(g.written, time.Second)
		g.same()
	})
}

func TestDeferredFollowerReplacesOneThatFails(t *testing.T) {
	for name, fail := range map[string]func(*busyGroup){
		"paused": func(g *busyGroup) { g.setDelays(time.Second, farDelay) },
		"dead":   func(g *busyGroup) { g.network.isolate(2, false) },
	} {
		withBusyGroup(t, func(t *testing.T, g *busyGroup) {
			fail(g)
			// Raft may first send the follower what was deferred, and then the new entry.
			if first, later := g.write(1), g.write(50); first > minSlow+2*farDelay || later != farDelay {
				t.Errorf("%s: the first commit took %v, and later ones %v", name, first, later)
			}
		})
	}
}

func TestQuickerFollowerDoesNotStayDeferred(t *testing.T) {
	withBusyGroup(t, func(t *testing.T, g *busyGroup) {
		g.setDelays(farDelay, nearDelay)
		g.write(100)
		if took := g.write(100); took != nearDelay {
			t.Errorf("a commit took %v", took)
		}
	})
}

func TestDeferralEndsEarly(t *testing.T) {
	for name, cause := range map[string]func(*member){
		"transfer":      func(leader *member) { leader.facade.ResumeFollowers() },
		"configuration": func(leader *member) { leader.raft.RemoveServer(testID(2), 0, 0) },
		"full round":    func(leader *member) { leader.propose(1000, fullRoundEntries-busyRounds/2) },
	} {
		withBusyGroup(t, func(t *testing.T, g *busyGroup) {
			deferred := g.members[0].log.last()
			cause(g.members[0])
			if <-time.After(4 * farDelay); g.members[2].log.last() < deferred {
				t.Errorf("%s: node 3 is still deferred", name)
			}
		})
	}
}

func TestLeaderCrashesDuringADeferral(t *testing.T) {
	withBusyGroup(t, func(t *testing.T, g *busyGroup) {
		g.network.isolate(1, false)
		if err := g.members[2].facade.Campaign(t.Context()); err != nil { // it must lose
			t.Fatal(err)
		}
		eventually(t, time.Minute, "node 3 has applied all that was committed", func() bool {
			return g.members[2].machine.count() == g.written
		})
	})
}
