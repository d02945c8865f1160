package story

import (
	"errors"
	"fmt"
	"slices"
)

// The order of steps. [Parse] also knows the blocks "repeat" and "for each".
const (
	// Meanwhile plays the steps up to End again and again, beside those that follow. Cease lets each
	// such block finish its round, and ends it.
	Meanwhile Kind = "meanwhile"
	End       Kind = "end"
	Cease     Kind = "cease"
	// WaitUpTo draws a time.
	WaitUpTo   Kind = "wait up to {duration}"
	AwaitReady Kind = "wait until brokers {brokers} are ready"
)

// The steps that renumber the brokers, for the rest of the story. The broker that has a role swaps its
// number with the one that is named. All brokers must be alike then, so that it does not matter which.
const (
	LetLead         Kind = "let broker {brokers} be the leader of {topic}/{partition}"
	LetLeadMetadata Kind = "let broker {brokers} be the leader of the metadata"
	LetCoordinate   Kind = "let broker {brokers} be the coordinator of group {group}"
	// LetCommit ends at the moment at which a coordinator confirms a commit to the load of transactions.
	LetCommit Kind = "let broker {brokers} be the next to commit a transaction"
	// Shuffle draws the numbers of some brokers. Only these must be alike.
	Shuffle Kind = "shuffle brokers {brokers}"
)

// Faults of the network and the processors. MendLinks ends those between brokers.
const (
	// RoundTrip and NoDelay come before Begin, and the last of them holds. Other delays add to it.
	RoundTrip Kind = "use links with a round trip of {duration}"
	NoDelay   Kind = "use links without delay"
	CutOneWay Kind = "drop packets from brokers {brokers} to {others}"
	// Jitter varies the delay by half. A lost packet arrives when TCP would have sent it again.
	Jitter Kind = "delay packets between brokers {brokers} and {others} by {duration} with jitter and {number}% loss"
	// FlipBits changes one packet in 500 in a way that TCP does not notice.
	FlipBits Kind = "flip bits between brokers {brokers} and {others}"
	// Unplug makes a machine silent for brokers and clients, while its broker runs.
	Unplug Kind = "unplug brokers {brokers}"
	Plug   Kind = "plug in brokers {brokers}"
	// Impatient has later loads of records give a broker up after a second. With the usual time-outs, a story
	// would measure how long clients wait for a silent broker, and not the failover.
	Impatient Kind = "use loads with short time-outs"
	// BreakReads closes connections between a request and its response, for the rest of the story.
	BreakReads Kind = "break the connections of the loads now and then"
	// ShareCore binds the brokers to one core for good, and waits while the threads compete with them.
	ShareCore Kind = "leave the brokers one core and {number} busy threads for {duration}"
)

// Faults of disks, and an operator's mistakes with them.
const (
	// HangDisk makes each write wait until MendDisk.
	HangDisk Kind = "hang the disks of brokers {brokers}"
	Rot      Kind = "flip a bit at {number}% of each segment of {topic} on brokers {brokers}"
	// Snapshot copies a data directory as of one instant. Unmount does so too, and leaves an empty one.
	Snapshot Kind = "take snapshots of brokers {brokers}"
	Unmount  Kind = "unmount the volumes of brokers {brokers}"
	// Restore gives a stopped broker its snapshot. MountLate mounts that over the directory of a running one.
	Restore   Kind = "restore the snapshots of brokers {brokers}"
	MountLate Kind = "mount the snapshots of brokers {brokers} over their folders"
	// Revive is for a broker that may have exited. StartAlone is Start without --join.
	Revive     Kind = "start brokers {brokers} if they have exited"
	StartAlone Kind = "start brokers {brokers} without --join"
)

// A twin is a second process with a broker's node id. It joins the cluster, unless the step says otherwise.
const (
	StartTwins       Kind = "start twins on the snapshots of brokers {brokers}"
	StartTwinCluster Kind = "start twins on the snapshots of brokers {brokers} that join each other"
	StartEmptyTwins  Kind = "start twins of brokers {brokers} on empty disks"
	// StartStranger starts a cluster of its own where the other brokers expect a stopped one.
	StartStranger Kind = "start a stranger in place of broker {brokers}"
	// KillTwins also kills a stranger.
	KillTwins Kind = "end the twins"
)

// What an operator or a client does, and which must succeed. In quotes, $FOUND is what the last pattern
// has matched, $DIR is the data directory of the step's broker, and $TWIN is the last twin's address.
const (
	// Configure comes before Begin. AddFlags takes effect at the next start.
	Configure Kind = `give the brokers the setting "{text}"`
	AddFlags  Kind = `give brokers {brokers} the flags "{text}"`
	Command   Kind = `run "{text}"`
	CommandOn Kind = `run "{text}" on brokers {brokers}`
	// Reassign gives each partition so many of the brokers, and each another first one. It ends when the
	// cluster has accepted that.
	Reassign Kind = "reassign {topic} to {replicas} of brokers {brokers}"
	// Elect asks once. Lead reassigns a topic to all brokers, and elects until one leads each partition.
	Lead  Kind = "have broker {brokers} lead {topic}"
	Elect Kind = "elect the preferred leaders of {topic}"
	// CreateAside creates a topic whose records only the story's expectations judge. A restore may lose them.
	CreateAside Kind = "create the side topic {topic} with {count} partitions and {replicas} replicas"
	// WriteAside sends records to such a topic, and notes them.
	WriteAside Kind = "write the records {label} to {topic}/{partition} for {duration}"
	// Overfeed sends batches with acks=0 to one broker, until it has them all or closes the connection.
	Overfeed Kind = "send {number} batches for each partition of {topic} to broker {brokers} without waiting"
)

// renumberings are the kinds of steps that renumber the brokers.
var renumberings = []Kind{LetLead, LetLeadMetadata, LetCoordinate, LetCommit, Shuffle}

// FaultKinds lists the kinds of this file. No seed draws them.
var FaultKinds = slices.Concat(renumberings, []Kind{
	Meanwhile, End, Cease, WaitUpTo, AwaitReady,
	RoundTrip, NoDelay, CutOneWay, Jitter, FlipBits, Unplug, Plug, Impatient, BreakReads, ShareCore,
	HangDisk, Rot, Snapshot, Unmount, Restore, MountLate, Revive, StartAlone,
	StartTwins, StartTwinCluster, StartEmptyTwins, StartStranger, KillTwins,
	Configure, AddFlags, Command, CommandOn, Reassign, Lead, Elect, CreateAside, WriteAside, Overfeed,
})

// needSnapshots are the kinds of steps whose brokers must have a copy.
var needSnapshots = []Kind{Restore, MountLate, StartTwins, StartTwinCluster, ExpectUntouched}

// checkFault returns why a step of this file is not possible now, or nil. Its brokers exist.
func (now *Situation) checkFault(step Step) error {
	lacksCopy := func(id int) bool { return !now.Brokers[id].Copied }
	renumbers := slices.Contains(renumberings, step.Kind)

	switch {
	case slices.Contains(needSnapshots, step.Kind) && slices.ContainsFunc(step.Brokers, lacksCopy):
		return errors.New("there is no snapshot")
	case step.Kind == Reassign && step.Replicas > len(step.Brokers):
		return errors.New("there are more replicas than brokers")
	case now.isInMeanwhile && (renumbers || step.Kind == Meanwhile || step.Kind == Cease || step.Kind.IsExpectation()):
		return errors.New("that cannot be done meanwhile")
	case step.Kind == LetCommit && !now.has(StartTransactions, StartFavoring):
		return errors.New("no load of transactions runs")
	case (step.Kind == ExpectCommits || step.Kind == NoteGap) && !now.has(StartRecords):
		return errors.New("no load of records runs")
	case step.Kind == End && !now.isInMeanwhile:
		return errors.New("no block has begun")
	case step.Kind == Shuffle:
		return now.checkAlike(step.Brokers)
	case renumbers && len(step.Brokers) > 1:
		return errors.New("only one broker has that role")
	case renumbers:
		return now.checkAlike(now.In(Running, Frozen, Down, Gone))
	}
	return nil
}

// checkAlike returns an error unless the steps so far have left some brokers the same.
func (now *Situation) checkAlike(ids []int) error {
	for _, id := range ids {
		if *now.Brokers[id] != *now.Brokers[ids[0]] {
			return fmt.Errorf("brokers %d and %d are not alike", ids[0], id)
		}
	}
	return nil
}

// changeOrder notes which blocks of Meanwhile are open, and whether any goes on.
func (now *Situation) changeOrder(step Step) {
	switch step.Kind {
	case Meanwhile:
		now.isInMeanwhile = true
		now.needsCease = true
	case End:
		now.isInMeanwhile = false
	case Cease:
		now.needsCease = false
	}
}
