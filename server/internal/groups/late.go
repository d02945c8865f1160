package groups

// A commit can arrive long after it was sent. A client whose broker falls silent gives up its
// connection after a while and commits elsewhere, but its kernel keeps sending what was written to
// that connection, for minutes. If the broker is back by then and coordinates the group (again, or
// still), that commit has a valid member and generation, and would replace an offset that was
// acknowledged later.
//
// The requests of one connection arrive in order, so a commit can be late only if the current
// offset came on another connection that was accepted after the commit's. Hence the rule:
//
//	a commit that moves an offset back is accepted only if its connection is no older
//	than any on which that offset was committed
//
// An offset that was loaded from the log came on an unknown connection, of this broker or another.
// Every connection that was accepted before the load, which is after this broker began to lead,
// counts as older. Commits that move forward, which is nearly all, are accepted from any
// connection, so this rule lets no member notice a change of coordinator.
//
// The rule holds only until the group's next generation. A member's commit names its generation, so
// it was sent after every commit of an earlier generation was accepted. And a commit without a
// generation that follows those of members comes from another program, such as an administrator's,
// whose connection may be of any age.
//
// Commits in transactions follow the same rule, and their offsets count from when they are queued.
//
// A member that means to go back, and has an older connection, gets NOT_COORDINATOR, on which it
// looks for the coordinator and retries. The broker closes that connection once it has responded
// to all requests read from it. So the retry comes on a new connection and is accepted. For an admin
// client, which may not retry, the broker does so itself (server/internal/api/08_offset_commit.go).

// late reports whether one of the commits may have been sent before the offset that it would
// replace. In the other commits it records the newest connection that counts for the rule.
func (g *group) late(commits []commit) bool {
	for i := range commits {
		item := &commits[i]
		item.rebalances = g.rebalances
		own := item.connection
		mayPrecede := func(last offsetEntry) bool {
			if last.rebalances < g.rebalances || own >= last.connection {
				return false
			}
			item.connection = max(item.connection, last.connection)
			return item.offset < last.offset && item.created == last.created
		}
		if last, known := g.latest(item.target); known && mayPrecede(last) {
			return true
		}
		for _, p := range g.transactional()[item.target] {
			if !p.superseded && mayPrecede(p.offsetEntry) {
				return true
			}
		}
	}
	return false
}

// latest returns the offset that was committed last, whether or not it is visible yet.
func (g *group) latest(target topicPartition) (offsetEntry, bool) {
	if f, ok := g.inFlight[target]; ok {
		return f.last, true
	}
	p, ok := g.offsets[target]
	return p, ok && !p.corrupt
}
