package metagroup

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/segment"
)

// changeGate lets a handover pause the leader's changes and wait for those in flight. enter counts
// a change before it reads paused, and handOver sets paused before it reads the count, so one of
// the two always sees the other.
type changeGate struct {
	inFlight atomic.Int64
	paused   atomic.Bool
	// offered is when offerLeadership last ended a pause, in whichever term.
	offered atomic.Pointer[time.Time]
}

// enter reports whether a change may start. If so, the caller must call leave when it has ended.
func (g *changeGate) enter() bool {
	g.inFlight.Add(1)
	if g.paused.Load() {
		g.leave()
		return false
	}
	return true
}

func (g *changeGate) leave() { g.inFlight.Add(-1) }

func (g *changeGate) idle() bool { return g.inFlight.Load() == 0 }

// offerLeadership hands over to a voter that is caught up and ranks before this broker. A leader that
// should lose its vote also takes one of its own rank, but no worse one, which would hand straight back.
func (l *leaderTerm) offerLeadership(members *membership, losesVote bool) {
	m := l.group
	if tried := m.changes.offered.Load(); tried != nil && time.Since(*tried) < timing.Leave {
		return
	}

	own := m.config.Rank.Of(l.in.id)
	candidates := slices.DeleteFunc(m.successors(l.in), func(id raft.ServerID) bool {
		rank := m.config.Rank.Of(id)
		qualifies := rank < own || rank == own && losesVote
		return !qualifies || !members.caughtUp(id)
	})
	if len(candidates) > 0 {
		m.handOver(l.in, candidates)
		m.changes.offered.Store(new(time.Now()))
	}
}

// successors returns the other voters that are connected, the best first.
func (m *Group) successors(in *instance) []raft.ServerID {
	voters := raftutil.VoterIDs(in.raft.GetConfiguration().Configuration().Servers)
	others := slices.DeleteFunc(voters, func(id raft.ServerID) bool { return id == in.id || !m.connected(id) })
	m.config.Rank.Sort(others)
	return others
}

// handOver transfers this node's leadership, if it has it, to a candidate that holds the whole log.
// Changes are paused meanwhile: an entry appended after the successor was chosen would keep it from
// winning the election.
func (m *Group) handOver(in *instance, candidates []raft.ServerID) {
	if in.raft.State() != raft.Leader {
		return
	}

	ctx, cancel := context.WithTimeout(m.ctx, timing.Yield)
	defer cancel()
	m.changes.paused.Store(true)
	defer m.changes.paused.Store(false)
	if err := syncutil.Poll(ctx, raftutil.TransferPoll, m.changes.idle); err != nil {
		m.logger.Debug("metadata leadership stays: changes are under way", "err", err)
		return
	}

	term, last := segment.Term(in.raft.CurrentTerm()), segment.Index(in.raft.LastIndex())
	holdsAll := func(id raft.ServerID) bool { return in.transport.Matches(term)[id].InSyncForHandover(last) }
	for len(candidates) > 0 {
		// The first to catch up is asked, so that a voter that lags does not use up the time.
		var ready int
		err := syncutil.Poll(ctx, raftutil.TransferPoll, func() bool {
			ready = slices.IndexFunc(candidates, holdsAll)
			return ready >= 0
		})
		if err != nil {
			m.logger.Debug("metadata leadership stays: no voter has caught up", "err", err)
			return
		}

		err = in.yieldTo(ctx, candidates[ready], term)
		if err == nil {
			return
		}
		m.logger.Debug("metadata leadership stays", "successor", candidates[ready], "err", err)
		candidates = slices.Delete(candidates, ready, ready+1)
	}
}

// yieldTo asks a voter to campaign, and waits until this leader is deposed.
func (in *instance) yieldTo(ctx context.Context, successor raft.ServerID, term segment.Term) error {
	if err := in.transport.RequestCampaign(ctx, successor, term); err != nil {
		return err
	}
	return syncutil.Poll(ctx, raftutil.TransferPoll, func() bool { return in.raft.State() != raft.Leader })
}
