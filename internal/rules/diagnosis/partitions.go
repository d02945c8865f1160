package diagnosis

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// reason is why a partition is in trouble. Partitions with the same reason make one problem.
type reason struct {
	// cause is set if the trouble ends with another problem.
	cause *Problem
	// missing lists the brokers without which the partition has no majority.
	missing string
	// full lists the brokers that would complete a majority without the missing ones, if they had room.
	full string
	// weakened says that a replica is lost, although the others should be able to elect a leader.
	weakened bool
	// destroyed says that too many replicas are lost for an election, although their brokers are up.
	destroyed bool
	// link has the ends of a broken link, if isCut is set.
	link  [2]int32
	isCut bool
}

// group is the partitions that share a reason.
type group struct {
	reason
	partitions []Partition
}

// groupBy sorts partitions by their reasons, in the order in which those first appear.
func groupBy(partitions []Partition, reasonOf func(Partition) reason) (groups []group) {
	index := map[reason]int{}
	for _, p := range partitions {
		r := reasonOf(p)
		i, found := index[r]
		if !found {
			i = len(groups)
			index[r] = i
			groups = append(groups, group{reason: r})
		}
		groups[i].partitions = append(groups[i].partitions, p)
	}
	return groups
}

// leaderless returns the problems of the partitions without a leader: of those whose majority is
// down, and of the others.
func (d *diagnosis) leaderless(damage damageReport) (lostMajorities, others []Problem) {
	reasonOf := func(p Partition) reason { return d.whyLeaderless(p, damage) }
	for _, g := range groupBy(d.Leaderless, reasonOf) {
		p := fault(Leaderless, describe("without a leader", g.partitions))
		switch {
		case g.full != "":
			lostMajorities = append(lostMajorities, d.blockedByFullDisks(p, g.partitions))
		case g.missing != "":
			lostMajorities = append(lostMajorities, p.withRemedy(d.regainPartitions(g.partitions)))
		case g.destroyed:
			p.Message += "; too many replicas have lost their files or their votes"
			lostMajorities = append(lostMajorities, p.withRemedy(d.recoverFromWhatIsLeft(g.partitions)))
		default:
			others = append(others, g.explain(p, d.waitForElection(g)))
		}
	}
	return lostMajorities, others
}

// whyLeaderless finds out why a partition has no leader. The zero reason is an election that goes on.
func (d *diagnosis) whyLeaderless(p Partition, damage damageReport) reason {
	voters := p.voters()
	down := d.down(voters)
	stopped := slices.DeleteFunc(slices.Clone(down), d.isKnownToRun)
	running := without(down, stopped)

	up := without(voters, down)
	voting := without(up, p.Lost)
	canElect := isMajority(len(voting), len(voters))

	// A new leader serves only once a majority has stored its whole log.
	full := d.lackingRoom(voting)
	canCommit := isMajority(len(voting)-len(full), len(voters))

	switch {
	case d.metadata != nil && len(down) > 0:
		return reason{cause: d.metadata}
	case len(running) > 0:
		return reason{cause: d.obstacleOn(running)}
	case !isMajority(len(up), len(voters)):
		return reason{missing: tags.BrokerList(down)}
	case damage.problemOf(p) != nil:
		return reason{cause: damage.problemOf(p)}
	case canElect && !canCommit && len(down) > 0:
		return reason{missing: tags.BrokerList(down), full: tags.BrokerList(full)}
	case canElect:
		return d.obstacleToElection(p)
	}

	// Where a broker's whole disk has changed, its own warning has the command.
	for i, cause := range d.causes {
		if cause.Name == tags.OfflineWarning && slices.Contains(p.Lost, *cause.Broker) {
			return reason{cause: &d.causes[i]}
		}
	}
	if len(down) > 0 {
		return reason{missing: tags.BrokerList(down)}
	}
	return reason{destroyed: true}
}

// obstacleToElection looks for what keeps a majority that is up from electing a leader.
func (d *diagnosis) obstacleToElection(p Partition) reason {
	// An arriving replica may have got its vote already, so it is the second place to look.
	for _, brokers := range [][]int32{p.voters(), p.Replicas} {
		found := d.obstacleAmong(brokers, brokers)
		if found != (reason{}) {
			return found
		}
	}
	return reason{weakened: len(p.Lost) > 0}
}

// waitForElection returns the remedy for partitions that nothing known keeps from electing a leader.
// Health does not see all that can, such as probation, so the wait has an end.
func (d *diagnosis) waitForElection(g group) tags.Remedy {
	wait := tags.Wait("the replicas have elected one")
	if g.weakened {
		return wait.Or(tags.IfItLasts, d.recoverFromWhatIsLeft(g.partitions))
	}
	return wait.Or(tags.IfItLasts, showReplicas(g.partitions[0]))
}

// showReplicas returns the remedy that shows the state of each replica, and what a recovery would do.
func showReplicas(p Partition) tags.Remedy {
	return tags.Run("see what each replica has", tags.RecoverPartition(p.Topic, p.Number, "--dry-run"))
}

// blockedByFullDisks completes the problem of partitions whose majority needs either the same brokers
// that are down, or the same that have no room to catch up.
func (d *diagnosis) blockedByFullDisks(p Problem, partitions []Partition) Problem {
	first := partitions[0]
	down := d.down(first.voters())
	full := d.lackingRoom(without(first.voters(), slices.Concat(down, first.Lost)))
	p.Message += fmt.Sprintf("; a majority needs %s (down) or %s (no room to catch up)", tags.NameBrokers(down), tags.NameBrokers(full))

	choices := []tags.Remedy{tags.StartBrokers(down...)}
	for _, id := range full {
		choices = append(choices, freeSpaceWithoutLeader(d.broker(id)))
	}
	return p.withRemedy(tags.FirstOf(choices...).Or(tags.IfItLasts, showReplicas(first)))
}

// recoverFromWhatIsLeft returns the remedy that gives up the replicas that are lost or down.
func (f *Facts) recoverFromWhatIsLeft(partitions []Partition) tags.Remedy {
	// An arriving replica is given up too, since it may have a vote.
	var holders []int32
	for _, p := range partitions {
		holders = append(holders, p.Replicas...)
	}
	return tags.GoOnWithWhatIsLeft(tags.RecoverFromAnything(namesOf(partitions), f.down(holders)))
}

// regainPartitions returns the remedy for partitions whose majority is on the same brokers that are down.
func (d *diagnosis) regainPartitions(partitions []Partition) tags.Remedy {
	remedy := bringBack(d.down(partitions[0].voters())...)

	// A recovery needs one of the brokers, if only on an empty disk.
	hasNoSurvivor := func(p Partition) bool { return len(d.down(p.Replicas)) == len(p.Replicas) }
	recoverable := slices.DeleteFunc(slices.Clone(partitions), hasNoSurvivor)
	if len(recoverable) == 0 {
		return remedy
	}
	return remedy.Or(tags.IfGoneForGood, d.recoverFromWhatIsLeft(recoverable))
}

// underReplicated returns the problems of the partitions that have a leader, and too few replicas in sync.
func (d *diagnosis) underReplicated(damage damageReport) (all []Problem) {
	leaderless := map[partitionID]bool{}
	for _, p := range d.Leaderless {
		leaderless[p.id()] = true
	}
	led := slices.DeleteFunc(slices.Clone(d.UnderReplicated), func(p Partition) bool { return leaderless[p.id()] })

	var refusing, writable []Partition
	for _, p := range led {
		if p.lacksMinInSync() {
			refusing = append(refusing, p)
		} else {
			writable = append(writable, p)
		}
	}

	add := func(partitions []Partition, severity Severity, state string) {
		reasonOf := func(p Partition) reason { return d.whyUnderReplicated(p, damage) }
		for _, g := range groupBy(partitions, reasonOf) {
			p := fault(UnderReplicated, describe(state, g.partitions))
			p.Severity = severity
			all = append(all, g.explain(p, tags.Wait("the replicas have caught up")))
		}
	}
	add(refusing, Failure, "refusing writes, with fewer replicas in sync than "+protocol.MinInSyncKey)
	add(writable, Warning, "with too few replicas in sync")
	return all
}

// whyUnderReplicated finds out why replicas lag. The zero reason is that they are catching up.
func (d *diagnosis) whyUnderReplicated(p Partition, damage damageReport) reason {
	// An arriving replica that still copies is not what the partition lacks.
	lagging := without(p.voters(), p.InSync)
	if len(d.down(lagging)) == 0 && damage.problemOf(p) != nil {
		return reason{cause: damage.problemOf(p)}
	}
	return d.obstacleAmong(lagging, append(lagging, p.Leader))
}

// obstacleAmong looks for a problem of one of some brokers, and then for a broken link between peers.
func (d *diagnosis) obstacleAmong(brokers, peers []int32) reason {
	cause := d.obstacleOn(brokers)
	if cause != nil {
		return reason{cause: cause}
	}

	link, isCut := d.brokenLink(peers)
	return reason{link: link, isCut: isCut}
}

// explain returns a problem with the remedy for this reason. Without a reason that is wait.
func (r reason) explain(p Problem, wait tags.Remedy) Problem {
	switch {
	case r.cause != nil && r.cause.Broker != nil:
		p.Message += fmt.Sprintf(", because of broker %d", *r.cause.Broker)
		return p.symptomOf(r.cause)
	case r.cause != nil:
		return p.symptomOf(r.cause)
	case r.isCut:
		return p.withRemedy(tags.Fix(tags.CauseLink, "check the network between the two").On(r.link[:]...))
	}
	return p.withRemedy(wait)
}

// describe returns words such as "3 partitions without a leader, such as orders/0".
func describe(state string, partitions []Partition) string {
	if len(partitions) == 1 {
		return fmt.Sprintf("1 partition %s: %s", state, partitions[0])
	}
	return fmt.Sprintf("%d partitions %s, such as %s", len(partitions), state, partitions[0])
}
