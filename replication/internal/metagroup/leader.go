package metagroup

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const (
	// maxBootstrapInterval replaces timing.Step during bootstrap, which takes several steps in sequence
	// while all brokers wait. One step soon follows another, so after a change the pause starts at
	// minBootstrapInterval and doubles.
	maxBootstrapInterval = 10 * time.Millisecond
	minBootstrapInterval = time.Millisecond
	// defaultVoterPatience is how long a voter may be down or lagging before it loses its
	// vote. It is longer than a reboot takes.
	defaultVoterPatience = 10 * time.Minute
)

// Leads reports whether this node leads the group and has applied all entries of earlier terms.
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

// lead does the leader's work until its term ends. The barrier comes first: the state machine never
// sees Raft's no-op entry, and until it has applied all entries of earlier terms, this leader's
// view lacks acknowledged changes.
func (m *Group) lead(in *instance) {
	term := in.raft.CurrentTerm()
	err := m.becomeReady(in)
	// A hung or full disk may have outlasted the attempt, and no other node will take over.
	for err != nil && in.raft.State() == raft.Leader && in.raft.CurrentTerm() == term && !in.hasResigned() && m.pause(timing.Step) == nil {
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
	leader := &leaderTerm{group: m, in: in, term: segment.Term(term), absences: newAbsences(m.config.Mux.Awake().Elapsed())}
	backoff := syncutil.Backoff{Min: minBootstrapInterval, Max: maxBootstrapInterval}
	for in.leads() {
		if err := leader.step(); err != nil {
			m.logger.Debug("metadata leader", "term", term, "err", err)
		}
		interval := timing.Step
		if m.View().Founders() > 0 {
			interval = backoff.Next()
		}
		select {
		case <-in.stopped:
			return
		case <-changed:
			backoff.Reset()
		case <-time.After(interval):
		}
	}
}

// becomeReady returns when all entries of earlier terms are applied here and the metadata has the
// cluster id. The command that sets the id is of this term, so it serves as a barrier. The id was
// in node.json before the group had a leader, so a crash in between cannot lead to another id. A
// later leader that has not applied anything yet writes it again, which changes nothing.
func (m *Group) becomeReady(in *instance) error {
	if m.View().ClusterID() != "" {
		if err := in.await(m.ctx, in.raft.Barrier(0)); err != nil {
			return err
		}
		return m.setFirstLevel(in)
	}
	identity, err := datadir.ReadIdentity(in.stores)
	if err != nil {
		return fmt.Errorf("read the number of founders: %w", err)
	}
	if err := m.commitOwn(m.ctx, in, &metadata.BootstrapCluster{ClusterID: m.node.ClusterID(), Founders: uint32(identity.Founders)}); err != nil {
		return fmt.Errorf("name the cluster: %w", err)
	}
	return m.setFirstLevel(in)
}

// leaderTerm is the state of the leader's loop during one term. Only that loop uses it.
type leaderTerm struct {
	group    *Group
	in       *instance
	term     segment.Term
	absences absences
}

// step makes the next membership change, if one is due, or else ends the bootstrap if it can.
func (l *leaderTerm) step() error {
	m, in := l.group, l.in
	ctx, cancel := context.WithTimeout(m.ctx, m.disk.stretch(timing.MetadataChange))
	defer cancel()
	future := in.raft.GetConfiguration()
	if err := in.await(ctx, future); err != nil {
		return fmt.Errorf("read the members: %w", err)
	}
	members := membership{
		self: in.id, servers: future.Configuration().Servers, view: m.View(),
		matches: in.transport.Matches(l.term), commit: segment.Index(in.raft.CommitIndex()),
		connected: m.connected, running: m.peers.Has,
		absentTooLong: l.absentTooLong,
	}
	l.absences.update(m.config.Mux.Awake().Elapsed(), &members)
	step := members.next()
	losesVote := step != nil && step.run == nil
	l.offerLeadership(&members, losesVote)

	if step == nil {
		return m.endBootstrap(ctx, in, &members)
	}
	if losesVote {
		return nil // the next leader removes it
	}
	if !m.changes.enter() { // like any other change, it must not overlap a handover
		return nil
	}
	defer m.changes.leave()
	m.logger.Info("metadata group: "+step.what, "server", step.id)
	if err := in.await(ctx, step.run(in.raft, future.Index())); err != nil {
		return fmt.Errorf("%s %s: %w", step.what, step.id, err)
	}
	return nil
}

// absentTooLong reports whether a member should do without a vote. One whose replicas are replaced
// does not keep it for longer than those.
func (l *leaderTerm) absentTooLong(id raft.ServerID) bool {
	config := &l.group.config
	if l.absences.of[id] >= config.VoterPatience {
		return true
	}

	// The verdict lags by a moment, so a broker that has just returned may still count as gone.
	if config.Gone == nil || l.group.connected(id) {
		return false
	}

	node, _, err := raftgroup.ParseServerID(id)
	broker, registered := l.group.View().Broker(node)
	return err == nil && registered && config.Gone(broker)
}

// endBootstrap commits the end of the bootstrap once that is complete.
func (m *Group) endBootstrap(ctx context.Context, in *instance, members *membership) error {
	if !members.bootstrapComplete() {
		return nil
	}
	if done, err := m.bootstrapTogether(ctx, in); !done {
		return err
	}
	if err := m.commitOwn(ctx, in, &metadata.EndBootstrap{}); err != nil {
		return fmt.Errorf("end the founding of the cluster: %w", err)
	}
	m.logger.Info("the cluster is founded", "brokers", m.View().BrokerCount())
	return nil
}
