package groups

// Summary is a group in numbers.
type Summary struct {
	// ID is the group's name: any bytes that a client chose.
	ID string
	// Members is how many it has.
	Members int
	// Rebalances is how many generations have begun since this node loaded it.
	Rebalances int64
}

// Summaries are those of the groups that this node coordinates and has loaded, in no order.
// They come from memory, and nobody confirms that it still leads.
func (c *Coordinator) Summaries() (all []Summary) {
	for s := range c.runtime.All() {
		for _, g := range s.groups {
			all = append(all, Summary{g.id, len(g.members), g.rebalances})
		}
	}
	return all
}

// Counts returns the numbers that Config.MaxGroups and Config.MaxCommittedOffsets bound. It takes no
// lock.
func (c *Coordinator) Counts() (groups, offsets int) {
	return int(c.groupCount.Load()), int(c.offsetCount.Load())
}

// UnconfirmedOffsets is Offsets without the question to the other replicas: it never waits, and may
// be out of date. There are none where Offsets would fail.
func (c *Coordinator) UnconfirmedOffsets(group string) []Position {
	s, code := c.runtime.Lock(group)
	if code != codeNone {
		return nil
	}
	defer s.Unlock()
	return s.positions(group)
}
