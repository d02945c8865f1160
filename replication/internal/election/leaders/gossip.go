package leaders

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
)

// HandleGroupUp passes a peer's group-up message to the local replica. If the message was new, it
// responds with the local replica's own, because the peer's replica may have started later. The
// peer's next message is then not new, which ends the exchange.
func (t *Tracker) HandleGroupUp(from metadata.NodeID, up raftgroup.GroupUp) {
	if up.Withholds && up.Leader == "" { // it started without a vote, so it does not lead
		t.config.NotLeader(up.Group, from, up.Term)
	}

	p, ok := t.config.Replicas.Get(up.Group)
	if !ok {
		if up.Leader == "" {
			t.config.Order.Await(up.Group)
		}
		return
	}

	// A member's last entry comes from the leader of its term. A replica that a forced recovery has
	// left out says nothing about this group's terms.
	member, shared := p.ReplicaOn(from)
	if shared && raftgroup.ServerID(member.Node, member.Incarnation) == up.Replica {
		t.config.Elected(up.Group, up.LastTerm)
	}

	if !p.PeerUp(up) {
		return
	}
	if link := t.linkTo(from); link != nil {
		link.queueGroupUps(up.Group)
	}
}

// handleGossip applies a peer's reports. One invalid report rejects the whole message. The
// response lists the echoed claims that no longer hold.
func (t *Tracker) handleGossip(r *transport.Request) {
	self := t.config.Node
	reports, err := decodeReports(r.Body)
	for _, report := range reports {
		if !report.allowed(r.Peer.Node, self) {
			err = fmt.Errorf("%w: node %d says that node %d leads %s", errGossip, r.Peer.Node, report.info.Node, report.group)
		}
	}
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	changed := false
	for _, report := range reports {
		switch {
		case t.config.Deleted(report.group.Topic): // a late report, after the topic was forgotten
		case report.info.Node != self:
			if !t.table.learn(r.Peer.Node, report) {
				continue
			}
			changed = true
			t.config.Elected(report.group, report.info.Term)
			if report.info.Node == raftutil.NoLeader {
				t.config.NotLeader(report.group, r.Peer.Node, report.info.Term)
			}
		case t.table.retract(self, report):
			changed = true
			t.broadcast(report.group)
		}
	}
	if changed { // a notification makes every waiting fetch check all its partitions
		t.watchers.Notify()
	}
	denied := slices.DeleteFunc(reports, func(echo report) bool {
		own, leads := t.table.claimBy(self, echo.group)
		return echo.info.Node != self || leads && own.info.Term == echo.info.Term
	})
	r.Reply(encodeReports(denied))
}
