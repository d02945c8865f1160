package metagroup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

const (
	// maxVoters is how many brokers vote in the metadata group; all others follow.
	maxVoters = 5
	// leaderInterval is how often the leader looks at its members, beside when the
	// view or a peer changed.
	leaderInterval = 100 * time.Millisecond
	// maxBootstrapInterval is the same while the cluster is being founded, which needs
	// several steps one after the other, and everybody waits for them. After a change the
	// next one is near, so the pause then begins at minBootstrapInterval and doubles.
	maxBootstrapInterval = 10 * time.Millisecond
	minBootstrapInterval = time.Millisecond
	// memberTimeout bounds one change of the members.
	memberTimeout = 5 * time.Second
	// defaultVoterPatience is how long a voter may be away, or behind, before its vote is
	// given to somebody else: longer than a restart of its machine takes.
	defaultVoterPatience = 10 * time.Minute
	// maxAbsence is the most that one look adds to the absence of a voter. After a pause
	// of the leader's own process everybody would seem to have been away.
	maxAbsence = time.Second
	// handOverTimeout bounds the search for a successor at a stop.
	handOverTimeout = 500 * time.Millisecond
	// handOverPause is the time between two attempts of a leader that should not vote: each
	// holds changes.
	handOverPause = 5 * time.Second
)

// Leads reports whether this node leads the group, and is ready to.
func (m *Group) Leads() bool {
	in := m.current()
	return in != nil && in.leads()
}

// watchLeadership does the leader's work whenever this instance leads.
func (m *Group) watchLeadership(in *instance) {
	for {
		select {
		case <-in.stopped:
			return
		case leads := <-in.raft.LeaderCh():
			if leads {
				m.lead(in)
			}
		}
	}
}

// lead works until the leadership of this term ends. The barrier comes first: the
// state machine never sees raft's no-op, and until it has applied everything of
// earlier terms this leader knows less than was acknowledged.
func (m *Group) lead(in *instance) {
	term := in.raft.CurrentTerm()
	err := m.becomeReady(in)
	// A disk that hung, or had no space, may have outlasted the try, and nobody else will lead.
	for err != nil && in.raft.State() == raft.Leader && in.raft.CurrentTerm() == term && !in.hasResigned() && m.pause(leaderInterval) == nil {
		err = m.becomeReady(in)
	}
	if err != nil || in.raft.CurrentTerm() != term {
		m.logger.Debug("metadata leader", "term", term, "err", err)
		return
	}
	in.readyTerm.Store(term)
	defer in.readyTerm.CompareAndSwap(term, 0)
	m.logger.Info("this node leads the metadata group", "term", term)
	m.notifyLeaderChange()
	changed := make(chan struct{}, 1)
	defer m.Watch(changed)()
	defer m.config.Mux.WatchPeers(changed)()
	away := absences{last: time.Now(), of: map[raft.ServerID]time.Duration{}}
	for pause := minBootstrapInterval; in.leads(); {
		if err := m.leadOnce(in, term, &away); err != nil {
			m.logger.Debug("metadata leader", "term", term, "err", err)
		}
		interval := leaderInterval
		if m.View().Founders() > 0 {
			interval, pause = pause, min(2*pause, maxBootstrapInterval)
		}
		select {
		case <-in.stopped:
			return
		case <-changed:
			pause = minBootstrapInterval
		case <-time.After(interval):
		}
	}
}

// becomeReady returns when everything of earlier terms is applied here, and the
// cluster has its name. The name is a command of this term, so it is as good as a
// barrier; it was in node.json before this group had a leader, so a crash in
// between names no other cluster. A later leader that has not applied anything yet
// writes it once more, which changes nothing.
func (m *Group) becomeReady(in *instance) error {
	if m.View().ClusterID() != "" {
		if err := in.await(m.ctx, in.raft.Barrier(0)); err != nil {
			return err
		}
		return m.bootstrapAlone(in)
	}
	identity, err := datadir.ReadIdentity(in.stores)
	if err != nil {
		return fmt.Errorf("read the number of founders: %w", err)
	}
	command, err := m.View().EncodeCommand(metadata.Origin{}, &metadata.Found{ClusterID: m.node.ClusterID(), Founders: uint32(identity.Founders)})
	if err != nil {
		return err
	}
	result, err := m.apply(m.ctx, in, command)
	if err != nil {
		return fmt.Errorf("name the cluster: %w", err)
	}
	if err := result.Err(); err != nil {
		return err
	}
	return m.bootstrapAlone(in)
}

// leadOnce takes the next step, if there is one.
func (m *Group) leadOnce(in *instance, term uint64, away *absences) error {
	ctx, cancel := context.WithTimeout(m.ctx, memberTimeout)
	defer cancel()
	future := in.raft.GetConfiguration()
	if err := in.await(ctx, future); err != nil {
		return fmt.Errorf("read the members: %w", err)
	}
	members := membership{
		self: in.id, servers: future.Configuration().Servers, view: m.View(), matches: in.transport.Matches(segment.Term(term)),
		commit: segment.Index(in.raft.CommitIndex()), connected: m.connected, running: m.peers.Has,
	}
	away.update(time.Now(), &members)
	members.absentTooLong = func(id raft.ServerID) bool { return away.of[id] >= m.config.VoterPatience }
	step := members.next()
	if step == nil {
		return m.endBootstrap(ctx, in, &members)
	}
	if step.run == nil {
		if now := time.Now(); now.Sub(away.handedOver) > handOverPause {
			away.handedOver = now
			m.handOver()
		}
		return nil
	}
	m.changesInFlight.Add(1) // it is a change as any other: not while the leadership is handed over
	defer m.changesInFlight.Add(-1)
	if m.changesPaused.Load() {
		return nil
	}
	m.logger.Info("metadata group: "+step.what, "server", step.id)
	if err := in.await(ctx, step.run(in.raft, future.Index())); err != nil {
		return fmt.Errorf("%s %s: %w", step.what, step.id, err)
	}
	return nil
}

// endBootstrap says that the cluster is founded, when it is.
func (m *Group) endBootstrap(ctx context.Context, in *instance, members *membership) error {
	if !members.bootstrapComplete() {
		return nil
	}
	if done, err := m.bootstrapTogether(ctx, in); !done {
		return err
	}
	command, err := m.View().EncodeCommand(metadata.Origin{}, &metadata.EndFounding{})
	if err != nil {
		return err
	}
	result, err := m.apply(ctx, in, command)
	if err == nil {
		err = result.Err()
	}
	if err != nil {
		return fmt.Errorf("end the founding of the cluster: %w", err)
	}
	m.logger.Info("the cluster is founded", "brokers", m.View().BrokerCount())
	return nil
}

// connected reports whether this very incarnation of a broker is connected.
func (m *Group) connected(id raft.ServerID) bool {
	node, incarnation, err := transport.ParseServerID(id)
	if err != nil {
		return false
	}
	if node == m.node.ID() {
		return metadata.Incarnation(incarnation) == m.node.Incarnation()
	}
	status, ok := m.config.Mux.Status(node)
	return ok && status.Up && uint64(status.Peer.Incarnation) == incarnation
}

// membership is what the leader decides the next change of the members by. The
// raft configuration is the fact, the registered brokers are the intent; one
// change at a time leads from one to the other, and each can be repeated.
type membership struct {
	self          raft.ServerID
	servers       []raft.Server // in order of the configuration
	view          *metadata.View
	matches       map[raft.ServerID]transport.Match
	commit        segment.Index
	connected     func(raft.ServerID) bool // this incarnation of the broker is connected
	running       func(raft.ServerID) bool // and has said that its replica of the group runs
	absentTooLong func(raft.ServerID) bool // it has been away, or behind, for longer than is waited for
}

// memberStep is one change. Without run it is no change of the members: the leadership
// goes to another voter, who takes the next step.
type memberStep struct {
	what string
	id   raft.ServerID
	run  func(r *raft.Raft, previous uint64) raft.IndexFuture
}

// caughtUp: the server answers and holds all that is committed.
func (g *membership) caughtUp(id raft.ServerID) bool {
	if id == g.self {
		return true
	}
	match, ok := g.matches[id]
	return ok && match.Index >= g.commit && g.connected(id)
}

// hasQuorum: with these voters, a majority is there and caught up.
func (g *membership) hasQuorum(voters []raft.ServerID) bool {
	ready := 0
	for _, id := range voters {
		if g.caughtUp(id) {
			ready++
		}
	}
	return ready > len(voters)/2
}

// next is the change to make now, nil for none:
// a broker that is no member becomes one without a vote, once its replica runs; a
// member whose disk was replaced goes, when its successor is caught up, and one that
// was unregistered when a quorum is there without it; a voter that the others are
// safer without loses its vote; members that are caught up get a vote, up to maxVoters.
func (g *membership) next() *memberStep {
	present := map[raft.ServerID]bool{}
	var voters []raft.ServerID
	for _, s := range g.servers {
		present[s.ID] = true
		if s.Suffrage == raft.Voter {
			voters = append(voters, s.ID)
		}
	}
	for b := range g.view.Brokers() {
		if id := brokerID(b); !present[id] && g.running(id) && g.connected(id) {
			return &memberStep{"taking in", id, func(r *raft.Raft, previous uint64) raft.IndexFuture {
				return r.AddNonvoter(id, raft.ServerAddress(id), previous, memberTimeout)
			}}
		}
	}
	if step := g.removal(voters); step != nil {
		return step
	}
	if step := g.demotion(voters); step != nil {
		return step
	}
	return g.promotion(voters)
}

// bootstrapComplete: the cluster is still being founded, and need not be any more. All its
// founders have registered, and as many vote, so that the loss of any minority of
// them leaves a quorum from the first acknowledgement on.
func (g *membership) bootstrapComplete() bool {
	founders, voters := g.view.Founders(), 0
	for _, s := range g.servers {
		if s.Suffrage == raft.Voter && g.registered(s.ID) {
			voters++
		}
	}
	return founders > 0 && g.view.BrokerCount() >= founders && voters >= min(founders, maxVoters)
}

func (g *membership) removal(voters []raft.ServerID) *memberStep {
	for _, s := range g.servers {
		node, incarnation, err := transport.ParseServerID(s.ID)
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
			return r.RemoveServer(id, previous, memberTimeout)
		}}
	}
	return nil
}

// brokerID is a broker as a member of the metadata group, which is its incarnation.
func brokerID(b *metadata.Broker) raft.ServerID {
	return transport.ServerID(b.Node, uint64(b.Incarnation))
}

func (g *membership) registered(id raft.ServerID) bool {
	node, _, err := transport.ParseServerID(id)
	b, ok := g.view.Broker(node)
	return err == nil && ok && brokerID(b) == id
}

// handOver moves the leadership to a voter that holds everything, so that a rolling restart
// costs no election time-out. Changes are held meanwhile: one that came into the log after
// the successor was found would keep that from being elected.
func (m *Group) handOver() {
	in := m.current()
	if in == nil || in.raft.State() != raft.Leader {
		return
	}
	ctx, cancel := context.WithTimeout(m.ctx, handOverTimeout)
	defer cancel()
	m.changesPaused.Store(true)
	defer m.changesPaused.Store(false)
	if err := syncutil.Poll(ctx, raftutil.TransferPoll, func() bool { return m.changesInFlight.Load() == 0 }); err != nil {
		m.logger.Debug("metadata leadership stays: changes are under way", "err", err)
		return
	}
	term, last := segment.Term(in.raft.CurrentTerm()), segment.Index(in.raft.LastIndex())
	for _, s := range in.raft.GetConfiguration().Configuration().Servers {
		if s.ID == in.id || s.Suffrage != raft.Voter || !m.connected(s.ID) {
			continue
		}
		err := syncutil.Poll(ctx, raftutil.TransferPoll, func() bool { return in.transport.Matches(term)[s.ID].Index >= last })
		if err == nil {
			err = in.transport.RequestCampaign(ctx, s.ID, term)
		}
		if err == nil {
			err = syncutil.Poll(ctx, raftutil.TransferPoll, func() bool { return in.raft.State() != raft.Leader })
		}
		if err == nil {
			return
		}
		m.logger.Debug("metadata leadership stays", "successor", s.ID, "err", err)
	}
}

var errNoLeader = errors.New("the metadata group has no leader that this node knows")
