package groups

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/consumergroup"
	"github.com/millrace/millrace/server/internal/wire"
)

// A consumer group (KIP-848) is a group whose field consumer is set. Package consumergroup has its
// members; here it stays Empty, and keeps its committed offsets through every change of kind.

// newConsumerBroker returns what the coordinator's consumer groups share.
func newConsumerBroker(cfg *Config) *consumergroup.Broker {
	return consumergroup.NewBroker(consumergroup.Config{
		Settings: cfg.Consumer, Now: cfg.Now, Date: cfg.date, CatchUp: cfg.CatchUp,
		MaxStateBytes: cfg.MaxGroupStateBytes, MaxWriteBytes: cfg.MaxAppendBytes, MaxClassicSize: cfg.MaxGroupSize,
	})
}

// servesConsumerGroups reports whether the coordinator is configured for consumer groups. If not, it
// skips their records as unknown.
func (c *Coordinator) servesConsumerGroups() bool { return c.cfg.Consumer.Topics != nil }

// size returns the number of members, in any kind of group.
func (g *group) size() int {
	if g.consumer != nil {
		return g.consumer.Len()
	}
	if g.share != nil {
		return g.share.Len()
	}
	return len(g.members)
}

// empty reports whether the group is in the state Empty, in any kind.
func (g *group) empty() bool { return g.state == Empty && g.size() == 0 }

// owner implements consumergroup.Owner and sharegroup.Owner.
type owner struct{ g *group }

func (o owner) Affords(more, size int, known bool) bool { return o.g.affords(more, size, known) }
func (o owner) Charge(bytes int)                        { o.g.s.c.footprints.bytes.Add(int64(bytes)) }
func (o owner) Warn(message string, args ...any)        { o.g.s.warn(o.g.id, message, args...) }

// Emptied ends the rule of late.go, which a new epoch does not: a member may commit with an old one.
func (o owner) Emptied() {
	o.g.setState(Empty)
	o.g.rebalances++
}

func (o owner) Downgraded(v kmsg.GroupMetadataValue, generations map[string]int32) {
	g := o.g
	g.s.Logger().Info("consumer group becomes a classic group", "group", g.id, "members", len(v.Members))
	g.detachConsumer()
	g.restore(v)
	for id, generation := range generations {
		g.members[id].formerGeneration = generation
	}
}

// detachConsumer makes the group a classic one, once its consumer group is closed.
func (g *group) detachConsumer() {
	g.rebalances += g.consumer.Rebalances()
	g.consumer = nil
}

// dissolveConsumer turns a consumer group without members into a classic group. It reports false if
// the shard cannot queue the write now.
func (g *group) dissolveConsumer() bool {
	if g.consumer != nil && !g.s.QueueFull() {
		g.consumer.Dissolve()
		g.detachConsumer()
	}
	return g.consumer == nil
}

// restoreConsumer sets the group's state from the records of a consumer group.
func (g *group) restoreConsumer(stored *consumergroup.Stored) {
	g.protocolType, g.consumer = consumerType, g.s.consumers.Restore(g.id, stored, owner{g})
	if stored.Changed.Before(g.since) { // a future time is from another broker's clock
		g.since = stored.Changed
	}
}

// joinAsConsumer handles a heartbeat that joins a classic group. The group changes its kind only if
// the heartbeat is accepted.
func (g *group) joinAsConsumer(h *consumergroup.Heartbeat, reply chan<- consumergroup.Result) *apierror.Error {
	var next *consumergroup.Group
	if len(g.members) == 0 {
		next = g.s.consumers.NewGroup(g.id, owner{g}, g.protocolType != "")
	} else {
		var failure *apierror.Error
		if next, failure = g.s.consumers.Upgrade(g.id, g.classic(), owner{g}); failure != nil {
			return failure
		}
	}
	if !next.Heartbeat(h, reply) {
		next.Close(codeNone)
		return nil
	}
	if len(g.members) > 0 {
		g.s.Logger().Info("classic group becomes a consumer group", "group", g.id, "members", len(g.members))
	}
	g.dismiss(codeRebalance)
	clear(g.members)
	clear(g.static)
	clear(g.pendingSync)
	g.protocolType, g.protocol, g.leader, g.generation = consumerType, "", "", 0
	g.collecting, g.storing, g.consumer = false, false, next
	g.setState(Empty)
	return nil
}

// classic describes the group for its conversion. It leaves out the members that wait for their
// first generation: they own nothing, and may not know their ids.
func (g *group) classic() consumergroup.ClassicGroup {
	c := consumergroup.ClassicGroup{ProtocolType: g.protocolType, Protocol: g.protocol, Generation: g.generation}
	for _, m := range g.ordered() {
		if m.isNew {
			continue
		}
		c.Members = append(c.Members, consumergroup.AssignedMember{
			ClassicMember: consumergroup.ClassicMember{
				ID: m.id, Instance: wire.Text(m.instance), Client: consumergroup.Client{ID: m.clientID, Host: m.host},
				Session: m.session, Rebalance: m.rebalance, Protocols: consumerProtocols(m.protocols),
			},
			Generation: cmp.Or(m.formerGeneration, g.generation), Assignment: m.assignment,
		})
	}
	return c
}

func consumerProtocols(protocols []protocol) []consumergroup.Protocol {
	out := make([]consumergroup.Protocol, len(protocols))
	for i, p := range protocols {
		out[i] = consumergroup.Protocol{Name: p.name, Metadata: p.metadata}
	}
	return out
}

// joinConsumerGroup handles a JoinGroup request for a consumer group with members.
func (g *group) joinConsumerGroup(j joinRequest) {
	m := consumergroup.ClassicMember{
		ID: j.memberID, Instance: wire.Text(j.instance), Client: consumergroup.Client{ID: j.client.ID, Host: j.client.Host},
		Session: j.session, Rebalance: j.rebalance, Protocols: consumerProtocols(j.protocols),
	}
	if !g.consumer.CanOffer(j.protocolType, m.Protocols) {
		j.reply <- joinResult{code: codeInconsistent, memberID: j.memberID, generation: -1}
		return
	}
	if m.ID == "" {
		if m.ID = newMemberID(cmp.Or(m.Instance, m.Client.ID)); j.needID {
			j.reply <- joinResult{code: codeMemberIDRequired, memberID: m.ID, generation: -1}
			return
		}
	}
	g.consumer.Join(m, j.memberID == "", func(r consumergroup.JoinResult) {
		if r.Code != codeNone {
			j.reply <- joinResult{code: r.Code, memberID: j.memberID, generation: -1}
			return
		}
		j.reply <- joinResult{memberID: m.ID, generation: r.Generation, protocolType: consumerType, protocol: r.Protocol}
	})
}

// errNoGroup is for a request that names a group that does not exist, or is not of the wanted type.
func errNoGroup(id string, g *group, wanted string) *apierror.Error {
	if g == nil {
		return apierror.New(kerr.GroupIDNotFound, "Group "+id+" not found.")
	}
	return apierror.New(kerr.GroupIDNotFound, "Group "+id+" is a "+g.kind().groupType+" group, not a "+wanted+" group.")
}
