package groups

import "github.com/millrace/millrace/server/internal/consumergroup"

// memberEpochVersion is the first version of OffsetCommit and OffsetFetch with member epochs.
const memberEpochVersion = 9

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
	case who.generation < 0 && g.empty():
		return codeNone
	case who.transactional && who.memberID == "" && who.instance == nil && (who.generation == -1 || who.generation < 0 && g.consumer == nil):
		return codeNone // a producer from before KIP-447, which only its epoch can fence
	case g.consumer != nil:
		return g.checkConsumerCommit(who, commits)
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

func (g *group) checkConsumerCommit(who committer, commits []commit) int16 {
	member := consumergroup.Committer{
		Member: who.memberID, Epoch: who.generation, Transactional: who.transactional,
		Old: !who.transactional && who.version < memberEpochVersion,
	}
	return g.consumer.CheckCommit(member, func(yield func(string, int32) bool) {
		for _, item := range commits {
			if !yield(item.target.topic, item.target.partition) {
				return
			}
		}
	})
}

// checkFetcher returns the error code for an OffsetFetch of a version, which names a member of a
// consumer group. Classic groups ignore the member.
func (g *group) checkFetcher(version int16, memberID *string, epoch int32) int16 {
	if g.consumer == nil || version < memberEpochVersion {
		return codeNone
	}
	return g.consumer.CheckFetch(memberID, epoch)
}
