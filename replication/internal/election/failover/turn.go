package failover

import (
	"time"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/segment"
)

const (
	// electionCost is how much longer an election may take for each other election in flight,
	// because their votes and first entries wait for the same disks. The second choice waits that
	// much longer. Otherwise it would overtake the election and start it again.
	electionCost = 2 * time.Millisecond
	// electionSyncs is how many syncs of votes an election takes in sequence. Candidate and voters
	// each store a term and a vote, and each of those may wait for other groups' syncs. If a sync
	// takes 200 ms, no election ends within a second, and a timeout that ignored this would
	// interrupt every one.
	electionSyncs = 8
	// slowElectionSyncs replaces electionSyncs where the cluster's disks are known to be slow. The
	// metadata's candidate and its voter take six syncs each, one after the other.
	slowElectionSyncs = 14
	// maxDoublings is how often the step between two candidates doubles after failed elections.
	maxDoublings = 3
)

// slack returns how much longer than usual each of so many concurrent elections may take.
func (d *Detector) slack(elections int) time.Duration {
	onOwnDisk := min(electionSyncs*d.voteLatency(), timing.SlowElection)
	voting := max(onOwnDisk, slowElectionSyncs*d.syncTime())
	return voting + time.Duration(elections-1)*electionCost
}

// A turn is the local replica's place in the order in which a group's replicas campaign. It holds
// no deadline, because the right one depends on how the other groups' elections go.
type turn struct {
	step  time.Duration // between two candidates, until an election has failed
	since time.Time     // when a majority first agreed, or when the replica last campaigned
	// place is the replica's place among the voters that agreed in the last poll with a majority.
	// The first choice has place 0.
	place, voters int
	// splitTerm is the replica's term if that poll has shown a split vote in it, and otherwise 0.
	splitTerm segment.Term

	round int // the one in which a majority first agreed
	// lastElected is when a group of that round or an earlier one was last seen to get its leader.
	lastElected time.Time

	campaigns     int // how many of its elections have begun
	campaignPlace int // the place at the time of the last campaign
	campaignRound int // the round of the last campaign
	// campaignTerm is the term that the last campaign was to end.
	campaignTerm segment.Term
}

func newTurn(step time.Duration, round int) *turn {
	return &turn{step: step, since: time.Now(), round: round}
}

// setPlace records the outcome of a poll. If the replica has fallen behind among the same voters,
// another log grew just after it was polled, and a campaign since then was out of turn. The true
// first choice campaigns too, and they may split the vote. Such a campaign does not use up the
// replica's turn.
func (t *turn) setPlace(place, voters int) {
	if voters == t.voters && place > t.place {
		t.campaigns = 0
	}
	t.place, t.voters = place, voters
}

// due returns when the replica campaigns next. slack is how much longer than usual an election may
// take now.
//
// The first choice campaigns at once. Every other campaign would overtake an election that may only
// be queued behind other groups' elections. It therefore waits until none of those has ended for
// one step per earlier campaign in its group, which also keeps the replicas one step apart.
//
// The step doubles after each of the replica's failed elections. A voter's disk may be slower than
// this node knows, and a group in which every election is interrupted never gets a leader. With a step
// of 300 ms and no slack, two voters campaign at these times:
//
//	place 0:  0     1.0 s   2.2 s
//	place 1:    0.3 s   1.6 s   3.4 s
func (t *turn) due(slack time.Duration) time.Time {
	// The slack protects an election that may yet succeed, and not one whose vote is split. The other
	// replicas keep theirs, so that the first choice's next election has time if the disks stay slow.
	if t.place == 0 && t.followsSplit() {
		slack = 0
	}

	step := t.stepAfter(t.campaigns) + slack
	earlier, wait := t.place, time.Duration(t.place)*step
	if t.campaigns > 0 {
		// With a step for each voter between two campaigns, some election has a whole step to itself.
		lastStep := t.stepAfter(t.campaigns-1) + slack
		retry := max(timing.Election+slack, time.Duration(t.voters)*lastStep)
		earlier += t.voters
		wait += retry - time.Duration(t.campaignPlace)*lastStep
	}

	due := t.since.Add(wait)
	if quiet := t.lastElected.Add(time.Duration(earlier) * (t.step + slack)); quiet.After(due) {
		return quiet
	}
	return due
}

// followsSplit reports whether a vote was split since the replica's last campaign. On a slow disk raft
// shows the old term for a while after a campaign, and that term's split has had its answer.
func (t *turn) followsSplit() bool { return t.splitTerm > t.campaignTerm }

func (t *turn) stepAfter(failures int) time.Duration { return t.step << min(failures, maxDoublings) }
