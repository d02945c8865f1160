package groups

// committer is the sender of an OffsetCommit or a TxnOffsetCommit.
type committer struct {
	memberID      string
	instance      *string
	generation    int32 // or member epoch; negative if the request names none
	version       int16 // of its request
	transactional bool
}

// checkCommitter returns the error code for all of a request's commits. A member of the current
// generation may commit. While the group has no members, so may a client without a generation,
// whatever member or instance id that names.
func (g *group) checkCommitter(who committer, commits []commit) int16 {
	switch {
	case g.deleting:
		return codeNotAvailable
	case who.generation < 0 && g.state == Empty:
		return codeNone
	case who.transactional && who.generation < 0 && who.memberID == "" && who.instance == nil:
		return codeNone // a producer from before KIP-447, which only its epoch can fence
	}
	m, code := g.checkGeneration(who.memberID, who.instance, who.generation)
	if code != codeNone || who.transactional {
		return code
	}
	g.touch(m)
	if g.state == Completing {
		return codeRebalance
	}
	return codeNone
}
