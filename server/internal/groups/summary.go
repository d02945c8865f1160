package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/consumergroup"
)

// Summary holds a group's figures for metrics.
type Summary struct {
	// ID is the group's name: any bytes that a client chose.
	ID string
	// Members is the number of members.
	Members int
	// Rebalances is the number of generations that have begun since this broker loaded the group.
	// In a consumer group each target assignment counts as one.
	Rebalances int64
}

// Summaries returns a Summary of each group that this broker coordinates and has loaded, in no
// order. It reads memory and does not confirm leadership.
func (c *Coordinator) Summaries() (all []Summary) {
	for s := range c.runtime.All() {
		for _, g := range s.groups {
			summary := Summary{g.id, g.size(), g.rebalances}
			if g.consumer != nil {
				summary.Rebalances += g.consumer.Rebalances()
			}
			all = append(all, summary)
		}
	}
	return all
}

// Counts returns the numbers that Config.MaxGroups and Config.MaxCommittedOffsets bound. It takes
// no lock.
func (c *Coordinator) Counts() (groups, offsets int) {
	return int(c.groupCount.Load()), int(c.offsetCount.Load())
}

// UnconfirmedOffsets is Offsets without the confirmation of leadership: it never waits, and may be
// stale. It returns nil where Offsets would fail.
func (c *Coordinator) UnconfirmedOffsets(group string) []CommittedOffset {
	s, code := c.runtime.Lock(group)
	if code != codeNone {
		return nil
	}
	defer s.Unlock()
	return s.committedOffsets(group)
}

// UnconfirmedAssignment returns the partitions that a group's consumers have, each once. Like
// UnconfirmedOffsets it may be stale. It is empty for a share group.
func (c *Coordinator) UnconfirmedAssignment(group string) kmsg.Assignment {
	assigned, encoded := c.assignments(group)
	if len(encoded) == 0 || !c.servesConsumerGroups() {
		return assigned
	}

	// A client has chosen the size of these, so they are decoded without the lock.
	return consumergroup.AssignedIn(encoded, c.cfg.Consumer.Topics())
}

// assignments returns the partitions of a group of KIP-848, or what a classic group's leader gave each member.
func (c *Coordinator) assignments(group string) (assigned kmsg.Assignment, encoded [][]byte) {
	s, code := c.runtime.Lock(group)
	if code != codeNone {
		return assigned, nil
	}
	defer s.Unlock()

	g := s.group(group, false)
	switch {
	case g == nil:
	case g.consumer != nil:
		assigned = g.consumer.Assigned()
	case g.protocolType == consumergroup.ProtocolType:
		for _, m := range g.members {
			encoded = append(encoded, m.assignment)
		}
	}
	return assigned, encoded
}
