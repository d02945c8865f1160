package leaders

import (
	"testing"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// fakeReplica is the only replica of partition 0, on node 1.
type fakeReplica struct {
	leadership replica.Leadership
	lastLed    segment.Term
	// afterRead, if set, runs once, after Leadership has read the role and before it returns.
	afterRead func()
}

func (p *fakeReplica) ID() transport.GroupID     { return transport.GroupID{} }
func (p *fakeReplica) LastLedTerm() segment.Term { return p.lastLed }

func (p *fakeReplica) Leadership() replica.Leadership {
	l := p.leadership
	if f := p.afterRead; f != nil {
		p.afterRead = nil
		f()
	}
	return l
}

func (p *fakeReplica) InSyncNodes(func(metadata.NodeID) bool) []metadata.NodeID {
	return []metadata.NodeID{1}
}

func (p *fakeReplica) Voters() []metadata.Replica { return []metadata.Replica{{Node: 1}} }

// noPeers is a network without other brokers.
type noPeers struct{ Peers }

func (noPeers) Handle(transport.Method, transport.Handler) {}
func (noPeers) Up(metadata.NodeID) bool                    { return false }

// A leader that does not yet know what was acknowledged before its term would reject the clients
// that are sent to it (docs/internals/metadata.md).
func TestOnlyReadyLeadersArePublished(t *testing.T) {
	tracker := New(Config{Node: 1, Peers: noPeers{}})
	for _, step := range []struct {
		name     string
		role     replica.Leadership
		lastLed  segment.Term
		changed  bool
		wantTerm segment.Term
		wantLed  bool
	}{
		{"never led", replica.Leadership{}, 0, false, 0, false},
		{"ready", replica.Leadership{Leader: true, Ready: true, Term: 2}, 2, true, 2, true},
		{"elected again", replica.Leadership{Leader: true, Term: 7}, 7, false, 2, true},
		{"ready again", replica.Leadership{Leader: true, Ready: true, Term: 7}, 7, true, 7, true},
		{"deposed before it was ready", replica.Leadership{}, 9, true, 9, false},
	} {
		changed := tracker.recordRole(&fakeReplica{leadership: step.role, lastLed: step.lastLed})
		if info, led := tracker.Leader(segment.TopicID{}, 0); changed != step.changed || info.Term != step.wantTerm || led != step.wantLed {
			t.Errorf("%s: changed %v, led %v, %+v", step.name, changed, led, info)
		}
	}
}

// The replica loses its leadership just after a goroutine that is about to publish it has read the
// role. The loss must be the last thing published.
func TestLostLeadershipIsNotOverwritten(t *testing.T) {
	tracker := New(Config{Node: 1, Peers: noPeers{}})
	p := &fakeReplica{leadership: replica.Leadership{Leader: true, Ready: true, Term: 3}, lastLed: 3}
	blocked := false
	p.afterRead = func() {
		p.leadership = replica.Leadership{}
		// Publish the loss as early as a second goroutine could: now, unless the lock is held.
		lock := tracker.publishLock(p.ID())
		if blocked = !lock.TryLock(); !blocked {
			lock.Unlock()
			tracker.recordRole(p)
		}
	}
	tracker.recordRole(p)
	if blocked {
		tracker.recordRole(p)
	}
	if info, _ := tracker.table.get(p.ID()); info.Node != raftutil.NoLeader {
		t.Errorf("node %d is published as the leader after it lost the leadership", info.Node)
	}
}

func TestLeaderReportsItsVoters(t *testing.T) {
	tracker := New(Config{Node: 1, Peers: noPeers{}})
	p := &fakeReplica{leadership: replica.Leadership{Leader: true, Ready: true, Term: 3}}
	tracker.recordRole(p)

	if info, _ := tracker.table.get(p.ID()); len(info.Voters) == 0 {
		t.Errorf("the report has no voters: %+v", info)
	}
}
