package groups

// A commit can arrive long after it was sent. A client whose broker falls silent gives
// its connection up after a while and commits elsewhere, but its kernel goes on sending
// what was written to that connection, for minutes. If the broker is back by then and
// coordinates the group (again, or still), such a commit is one of a valid member and
// generation, and would take the position back behind one that was acknowledged later.
//
// The requests of one connection arrive in their order, so a commit can only be late
// where the position came on another one that was accepted after it. That is the rule:
//
//	a commit that takes a position back counts only if its connection is no older
//	than any on which the position came
//
// A position that was read from the log came on a connection that nobody knows any more,
// of this broker or another; all connections count as older that were accepted before
// it was read, which is after this node began to lead. Positions that go forward, nearly
// all, are taken from any connection: so no member notices a change of coordinator by
// this rule.
//
// The rule holds only until the group's next generation. A member's commit names its
// generation, so it was sent after every commit of an earlier one was taken. And a commit
// without a generation that follows those of members comes from another program, such
// as an administrator's, whose connection may be of any age.
//
// A client that means to go back, and has an older connection, is told NOT_COORDINATOR,
// on which every client looks for the coordinator and tries again; and that connection
// ends as soon as what was read from it is answered. So the next try comes on a new one
// and is taken.

// late reports whether one of the positions may have been sent before the one that it
// would take the place of. It notes with the others the newest connection that counts.
func (g *group) late(commits []commit) bool {
	for i := range commits {
		item := &commits[i]
		item.rebalances = g.rebalances
		last, known := g.latest(item.target)
		if !known || last.rebalances < g.rebalances || item.connection >= last.connection {
			continue
		}
		if item.offset < last.offset && item.created == last.created {
			return true
		}
		item.connection = last.connection
	}
	return false
}

// latest is the position that was committed last, whether it is visible yet or not.
func (g *group) latest(target topicPartition) (position, bool) {
	if f, ok := g.inFlight[target]; ok {
		return f.last, true
	}
	p, ok := g.offsets[target]
	return p, ok && !p.damaged
}
