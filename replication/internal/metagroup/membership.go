package metagroup

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/progress"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// membership is the input from which the leader plans the next membership change. Raft's
// configuration is the actual state and the registered brokers are the desired state. One change at
// a time leads from one to the other, and each can be repeated.
type membership struct {
	self          raft.ServerID
	servers       []raft.Server // in order of the configuration
	view          *metadata.View
	matches       map[raft.ServerID]progress.Match
	commit        segment.Index
	connected     func(raft.ServerID) bool // this incarnation of the broker is connected
	running       func(raft.ServerID) bool // it has announced that its replica of the group runs
	absentTooLong func(raft.ServerID) bool // down or lagging for Config.VoterPatience, or gone
}

// memberStep is one membership change. If run is nil, the leader instead hands over to another
// voter, which takes the next step.
type memberStep struct {
	what string
	id   raft.ServerID
	run  func(r *raft.Raft, previous uint64) raft.IndexFuture
}

// caughtUp reports whether a server is connected and holds all committed entries.
func (g *membership) caughtUp(id raft.ServerID) bool {
	if id == g.self {
		return true
	}
	return g.matches[id].InSyncForMetadata(g.commit) && g.connected(id)
}

// hasQuorum reports whether a majority of these voters is connected and caught up.
func (g *membership) hasQuorum(voters []raft.ServerID) bool {
	ready := 0
	for _, id := range voters {
		if g.caughtUp(id) {
			ready++
		}
	}
	return ready > len(voters)/2
}

// next returns the change to make now, or nil. In order of priority:
//
//   - A broker that is not a member is added as a non-voter, once its replica runs.
//   - A member is removed if its disk was replaced and the successor is caught up, or if it was
//     unregistered and the others have a quorum.
//   - A vote is given or taken, toward wantedVoters.
func (g *membership) next() *memberStep {
	voters := raftutil.VoterIDs(g.servers)
	for b := range g.view.Brokers() {
		if id := brokerID(b); !isMember(g.servers, id) && g.running(id) && g.connected(id) {
			return &memberStep{"taking in", id, func(r *raft.Raft, previous uint64) raft.IndexFuture {
				return r.AddNonvoter(id, raft.ServerAddress(id), previous, timing.MetadataChange)
			}}
		}
	}
	if step := g.removal(voters); step != nil {
		return step
	}
	return g.voteStep(voters)
}

// bootstrapComplete reports whether a bootstrap is in progress and can end. All initial brokers
// must have registered and the votes must be given out, so that from the first acknowledgment on the
// loss of any minority of them leaves a quorum.
func (g *membership) bootstrapComplete() bool {
	founders := g.view.Founders()
	if founders == 0 || g.view.BrokerCount() < founders || len(g.candidates()) < min(founders, maxVoters) {
		return false
	}

	voters := raftutil.VoterIDs(g.servers)
	return !slices.ContainsFunc(g.wantedVoters(), func(id raft.ServerID) bool {
		return !slices.Contains(voters, id) || !g.registered(id)
	})
}

// removal returns the step that removes a replaced or unregistered member, or nil.
func (g *membership) removal(voters []raft.ServerID) *memberStep {
	for _, s := range g.servers {
		node, incarnation, err := raftgroup.ParseServerID(s.ID)
		if err != nil || s.ID == g.self {
			continue
		}
		successor, registered := g.view.Broker(node)
		replaced := registered && uint64(successor.Incarnation) != incarnation
		unregistered := g.view.Retired(metadata.Incarnation(incarnation))
		if !replaced && !unregistered {
			continue
		}
		rest := raftutil.Without(voters, s.ID)
		if s.Suffrage == raft.Voter && (replaced && !g.caughtUp(brokerID(successor)) || !g.hasQuorum(rest)) {
			continue
		}
		id, what := s.ID, "removing the replaced disk"
		if unregistered {
			what = "removing the unregistered broker"
		}
		return &memberStep{what, id, func(r *raft.Raft, previous uint64) raft.IndexFuture {
			return r.RemoveServer(id, previous, timing.MetadataChange)
		}}
	}
	return nil
}

// brokerID returns the Raft id of a broker's registered incarnation.
func brokerID(b *metadata.Broker) raft.ServerID {
	return raftgroup.ServerID(b.Node, uint64(b.Incarnation))
}

func (g *membership) registered(id raft.ServerID) bool {
	node, _, err := raftgroup.ParseServerID(id)
	b, ok := g.view.Broker(node)
	return err == nil && ok && brokerID(b) == id
}
