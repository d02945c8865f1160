package failover

import (
	"slices"

	"github.com/millrace/millrace/replication/internal/election/priority"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
)

// Thousands of groups may lose their leader together. A probe takes on the urgent ones at once, and
// the others in the node's order, as fast as elections end.

// An affectedGroup is one that may have lost its leader by a probe's cause.
type affectedGroup struct {
	group     transport.GroupID
	candidate Candidate
}

// chooseGroups starts a round. It returns the groups to poll about, in order: the urgent ones, those
// with a turn, and as many others as may get one.
func (q *probe) chooseGroups() (chosen []transport.GroupID) {
	order := q.detector.order
	if !q.backlogged || q.rescan {
		// All nodes take the groups on in the same order.
		q.affected = q.cause.affected()
		slices.SortFunc(q.affected, func(a, b affectedGroup) int { return raftutil.CompareGroups(a.group, b.group) })
		q.rescan = false
	}
	priority.Sort(order, q.affected, func(g affectedGroup) transport.GroupID { return g.group })

	// Groups without a majority use no room, so each round looks twice as far beyond them.
	room := q.updateWindow() + 2*q.refused
	q.polls = map[transport.GroupID]*groupPoll{}
	q.backlogged = false

	kept := q.affected[:0]
	for _, g := range q.affected {
		needsRoom := q.turns[g.group] == nil && !order.Urgent(g.group)
		if needsRoom && room <= 0 {
			q.backlogged = true
			kept = append(kept, g)
			continue
		}

		poll, needed := q.preparePoll(g.candidate)
		if !needed {
			continue
		}
		if q.turns[g.group] == nil {
			room--
		}
		q.polls[g.group] = poll
		chosen = append(chosen, g.group)
		kept = append(kept, g)
	}
	q.affected = kept

	q.endTurns(func(group transport.GroupID) bool { return q.polls[group] == nil })
	return chosen
}

// preparePoll returns a replica's part of a poll, if the probe's cause applies to it.
func (q *probe) preparePoll(c Candidate) (poll *groupPoll, needed bool) {
	st, votes := c.VoterState()
	if !votes {
		return nil, false
	}
	leader, applies := q.cause.applies(st)
	if !applies {
		return nil, false
	}
	return newGroupPoll(c, st, leader), true
}

// updateWindow counts out the turns that have ended, and returns how many groups that are not
// urgent may get a turn now.
func (q *probe) updateWindow() int {
	q.window.Update(func(group transport.GroupID) bool { return q.turns[group] == nil })
	return q.window.Room()
}

// admit gives a turn to a group in which a majority agrees. It returns nil if the group has to wait.
func (q *probe) admit(group transport.GroupID) *turn {
	if q.window.Room() == 0 && !q.detector.order.Urgent(group) {
		q.backlogged = true
		return nil
	}

	q.window.Add(group)
	q.turns[group] = newTurn(q.cause.step(), q.rounds)
	return q.turns[group]
}
