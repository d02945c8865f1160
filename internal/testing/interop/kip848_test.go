package interop

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
)

// The kinds of a group's members, as ConsumerGroupDescribe shows them.
const (
	classic   = "classic"
	byName    = "consumer"
	byPattern = "consumer with a pattern"
)

// rebalances848: a member that subscribes with a pattern is joined by one that names the topic, and
// leaves. Between them they read every record once.
func rebalances848(t *testing.T, s *stage, c client) string {
	name := s.create(t, c.name+".rebalance-848")
	s.create(t, name+".not-matched")
	c = c.with(kip848)
	first := c.start(t, "group", s.brokers, "^"+regexp.QuoteMeta(c.name)+`\.rebalance-[0-9]+$`, name)
	s.reconciled(t, name, byPattern)
	all := s.share(t, name, nil, first)
	second := c.start(t, "group", s.brokers, name, name)
	s.reconciled(t, name, byName, byPattern)
	all = s.share(t, name, all, first, second)
	ofFirst := first.finish(t)
	s.reconciled(t, name, byName)
	all = s.share(t, name, all, second)
	c.hasRead(t, all, ofFirst, second.finish(t))
	return "ok"
}

// rolls: a group that keeps running changes from the classic protocol to KIP-848 and back, one
// member at a time. Between them they read every record once.
func rolls(t *testing.T, s *stage, c client) string {
	name := s.create(t, c.name+".roll")
	first := c.start(t, "group", s.brokers, name, name)
	s.balanced(t, name, 1)
	all := s.share(t, name, nil, first)
	second := c.with(kip848).start(t, "group", s.brokers, name, name)
	s.reconciled(t, name, classic, byName)
	all = s.share(t, name, all, first, second)
	ofFirst := first.finish(t)
	s.reconciled(t, name, byName)
	third := c.start(t, "group", s.brokers, name, name)
	s.reconciled(t, name, classic, byName)
	ofSecond := second.finish(t)
	s.balanced(t, name, 1)
	all = s.share(t, name, all, third)
	c.hasRead(t, all, ofFirst, ofSecond, third.finish(t))
	return "ok"
}

// copies848 is copies with both groups under KIP-848.
func (k *killing) copies848(t *testing.T, s *stage, c client, ready, busy func()) string {
	return k.copies(t, s, c.with(kip848), ready, busy)
}

// reconciled waits until a group of KIP-848 has members of these kinds, in sorted order, that share
// the partitions of the topic of its name and have no others.
func (s *stage) reconciled(t *testing.T, group string, want ...string) {
	t.Helper()
	eventually(t, func() error {
		described, err := s.admin.DescribeConsumerGroups(t.Context(), group)
		g, assigned := described[group], 0
		var kinds []string
		for _, m := range g.Members {
			kind := byName
			switch {
			case len(m.Assignment) != 1 || len(m.Assignment[group]) == 0:
				kind = fmt.Sprint("assigned ", m.Assignment)
			case m.MemberType == 0:
				kind = classic
			case m.SubscribedTopicRegex != nil && *m.SubscribedTopicRegex != "":
				kind = byPattern
			}
			kinds, assigned = append(kinds, kind), assigned+len(m.Assignment[group])
		}
		if slices.Sort(kinds); err == nil && (g.State != "Stable" || !slices.Equal(kinds, want) || assigned != partitions) {
			return fmt.Errorf("group %s is %s (%v), its members %q have %d partitions; want %q", group, g.State, g.Err, kinds, assigned, want)
		}
		return err
	})
}
