package replication

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/transport"
)

// electors are the replicas of this node as the failure detector sees them.
func (h *Host) electors(group *transport.GroupID) []elector {
	switch {
	case group == nil:
		h.mu.RLock()
		defer h.mu.RUnlock()
		all := make([]elector, 0, len(h.partitions)+1)
		for _, p := range h.partitions {
			all = append(all, p)
		}
		return append(all, h.meta)
	case *group == transport.GroupID{}:
		return []elector{h.meta}
	}
	if p, ok := h.Partition(group.Topic, group.Partition); ok {
		return []elector{p}
	}
	return nil
}

// standing implements elector. The replica of a node that stops votes and agrees, and does not
// stand: with the end of its log it could be the first choice, for which all others wait.
func (p *Partition) standing() (standing, bool) {
	in := p.current()
	up, running := p.status()
	if in == nil || !running || !in.facade.MayVote() {
		return standing{}, false
	}
	if p.isRetired() {
		up.LastTerm, up.LastIndex = 0, 0
	}
	voters := voterIDs(in.raft.GetConfiguration().Configuration().Servers)
	preferredFirst(voters, serverIDs(p.assigned()))
	return standing{up, voters, in.facade.LastLeader()}, true
}

// preferredFirst brings voters into an order of preference, which spreads what a dead broker
// led over the others. Those that it does not name come last.
func preferredFirst(voters, preference []raft.ServerID) {
	rank := func(id raft.ServerID) int {
		if i := slices.Index(preference, id); i >= 0 {
			return i
		}
		return len(preference)
	}
	slices.SortStableFunc(voters, func(a, b raft.ServerID) int { return rank(a) - rank(b) })
}

// orphaned implements elector.
func (p *Partition) orphaned() (group transport.GroupID, alone bool) {
	in := p.current()
	if in == nil {
		return p.group, false
	}
	_, leader := in.raft.LeaderWithID()
	return p.group, leader == ""
}

// stand implements elector.
func (p *Partition) stand(begun func()) {
	if in := p.current(); in == nil || !p.startCampaign(in, begun) {
		begun()
	}
}

// standing implements elector. A node that is stopping does not stand, see
// campaignIfFirst.
func (m *MetaGroup) standing() (standing, bool) {
	m.mu.Lock()
	in, closed := m.instance, m.closed
	m.mu.Unlock()
	if in == nil || closed || !in.facade.MayVote() {
		return standing{}, false
	}
	up, err := in.up()
	if err != nil {
		return standing{}, false
	}
	return standing{up, voterIDs(in.raft.GetConfiguration().Configuration().Servers), in.facade.LastLeader()}, true
}

// orphaned implements elector. Raft itself is as quick in the metadata group, unless its
// time-outs were made longer.
func (m *MetaGroup) orphaned() (group transport.GroupID, alone bool) {
	in := m.current()
	if in == nil || m.config.Timings.Election <= orphanPatience {
		return group, false
	}
	_, leader := in.raft.LeaderWithID()
	return group, leader == ""
}

// stand implements elector.
func (m *MetaGroup) stand(begun func()) {
	in := m.current()
	if in == nil {
		begun()
		return
	}
	in.gate.Lock()
	defer in.gate.Unlock()
	if in.closing || !in.campaigning.CompareAndSwap(false, true) {
		begun()
		return
	}
	in.work.Go(func() {
		defer begun()
		defer in.campaigning.Store(false)
		m.campaign(in)
	})
}

// campaign asks raft for an election and returns when it has begun.
func (m *MetaGroup) campaign(in *metaInstance) {
	ctx, cancel := context.WithTimeout(m.ctx, campaignTimeout)
	defer cancel()
	if err := in.facade.Campaign(ctx); err != nil {
		m.logger.Debug("no election of the metadata leader started", "err", err)
	}
}
