package raftgroup

import (
	"testing"
	"time"
)

func TestExpeditedFollowerGetsEntriesAndCommitsAtOnce(t *testing.T) {
	withBusyGroup(t, func(t *testing.T, g *busyGroup) {
		g.members[0].facade.Expedite(3, time.Second)
		<-time.After(4 * farDelay)
		before := g.requests[2].Load()
		for range 100 {
			if applied := g.members[2].machine.count(); applied != g.written {
				t.Fatalf("node 3 has applied %d records of %d", applied, g.written)
			}
			g.write(1)
		}
		if got := g.requests[2].Load() - before; got > 150 {
			t.Errorf("the other follower got %d requests for 100 records", got)
		}

		g.write(100) // beyond the second
		before = g.requests[3].Load()
		if g.write(100); g.requests[3].Load()-before > 25 {
			t.Error("node 3 is still expedited")
		}
	})
}

func TestExpeditedFollowerThatMakesTheMajorityHearsOfTheCommit(t *testing.T) {
	withBusyGroup(t, func(t *testing.T, g *busyGroup) {
		if match := g.members[0].facade.Expedite(2, time.Second); uint64(match) != uint64(g.members[0].log.last()) {
			t.Errorf("node 2 has acknowledged entry %d of %d", match, g.members[0].log.last())
		}
		for range 20 {
			if g.write(1); g.members[1].machine.count() != g.written {
				t.Fatalf("node 2 has not applied record %d", g.written)
			}
		}
	})
}
