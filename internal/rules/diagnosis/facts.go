// Package diagnosis decides what is wrong with a cluster, and what ends it. It does no I/O.
//
//	for _, p := range diagnosis.Problems(facts) {
//		fmt.Println(p, p.Hint)
//	}
//
// server/admin gathers the facts over the Kafka protocol, and the console inside a broker. The
// commands and the console only show the list.
package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules/margin"
)

// Facts is what is known of a cluster at one moment.
type Facts struct {
	// Brokers are sorted by ID.
	Brokers []Broker
	// Leaderless are the partitions without a leader.
	Leaderless []Partition
	// UnderReplicated are the partitions with too few replicas in sync.
	UnderReplicated []Partition
	// Damaged are the partitions with a replica that stays corrupt, sorted.
	Damaged []DamagedPartition
	// Stored are all partitions with their sizes. They are needed only while a disk is full.
	Stored []StoredPartition
	// Warnings are those of the brokers that are up.
	Warnings tags.Problems
	// Metadata is the Raft group of the metadata.
	Metadata Metadata

	// FewReplicas are the topics that have fewer replicas than there are brokers for.
	FewReplicas FewReplicas
	// IdleThrottle is a throttle, in bytes per second, that is set although nothing moves.
	IdleThrottle int64
	// OwnThrottles are the brokers for which one is set singly.
	OwnThrottles []int32
}

// Broker is what is known of one broker.
type Broker struct {
	ID int32
	// Down says that it does not serve, and is missed. Replaced says that it does not serve, and that
	// other brokers have taken its place.
	Down, Replaced bool
	// Answers says that it has told its status, and Heard that the cluster is in touch with it.
	Answers, Heard bool
	// VersionObstacle says what to do if its version cannot serve at the cluster's level.
	VersionObstacle string
	// Unreached are the brokers to which it has no connection.
	Unreached []int32

	// Rack and DataDir are empty if they are unknown.
	Rack, DataDir string
	// Drained says that an operator keeps leaders and new replicas away from it.
	Drained bool
	// Cordoned says that it is drained for its decommission.
	Cordoned bool
	// MostReplicas is how many replicas the widest of its partitions has, or 0 if it holds none.
	MostReplicas int

	// Full says that it rejects records for lack of space. SpaceAdvice may say how to free some.
	Full        bool
	SpaceAdvice string
	// Volume is that of its data directory, of which it keeps Reserve bytes free.
	Volume  tags.Volume
	Reserve int64
	// Receives says that moves in progress are copying replicas to it.
	Receives bool
}

// Serves reports whether the broker is up.
func (b Broker) Serves() bool { return !b.Down && !b.Replaced }

// Partition is a partition with a problem.
type Partition struct {
	Topic  string
	Number int32
	// Leader is the broker that leads it, or -1.
	Leader int32
	// Replicas are the brokers that hold it, and InSync those of them that keep up.
	Replicas, InSync []int32
	// Arriving and Leaving are those of Replicas that a move in progress brings in and takes out.
	Arriving, Leaving []int32
	// Lost are the brokers that run, but have lost the files or the votes of their replica.
	Lost []int32
	// MinInSync is its topic's min.insync.replicas, or 0 if that is unknown.
	MinInSync int
}

// String returns a name such as "orders/3".
func (p Partition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Number) }

// voters returns the brokers that had a vote before any move. An arriving replica gets one only when it
// has caught up, and without a leader nobody can tell whether it has.
func (p Partition) voters() []int32 { return without(p.Replicas, p.Arriving) }

// lacksMinInSync reports whether min.insync.replicas refuses writes that a majority would take.
func (p Partition) lacksMinInSync() bool {
	replicas := len(p.voters())
	needed := margin.WriteNeeds(replicas, p.MinInSync)
	return needed > margin.WriteNeeds(replicas, 0) && len(p.InSync) < needed
}

// namesOf returns partitions as commands name them.
func namesOf(partitions []Partition) (names []tags.PartitionName) {
	for _, p := range partitions {
		names = append(names, tags.PartitionName{Topic: p.Topic, Number: p.Number})
	}
	return names
}

// StoredPartition is a partition with the size of its replica on each broker that has told it.
type StoredPartition struct {
	Partition
	Bytes map[int32]int64
}

type partitionID struct {
	topic  string
	number int32
}

func (p Partition) id() partitionID { return partitionID{p.Topic, p.Number} }

// DamagedPartition is a partition with a replica that stays corrupt.
type DamagedPartition struct {
	Partition
	// Stalled says that it has no leader, and that a replica is too corrupt to be opened.
	Stalled bool
	// Sound are the brokers that report no corruption of their replica, and Silent those that did not
	// respond. Both are sorted.
	Sound, Silent []int32
	// Corrupt has the data directory of each broker whose replica is corrupt.
	Corrupt map[int32]string
}

// ClassifyReplicas sorts the replicas of a damaged partition by their state. unhealed has the corrupt
// ones by broker, and dataDirs the data directory of each broker that has responded.
func ClassifyReplicas(p Partition, unhealed map[int32]tags.UnhealedReplica, dataDirs map[int32]string) DamagedPartition {
	damaged := DamagedPartition{Partition: p, Corrupt: map[int32]string{}}
	for _, replica := range unhealed {
		damaged.Stalled = damaged.Stalled || replica.Stopped && p.Leader < 0
	}

	for _, broker := range slices.Sorted(slices.Values(p.Replicas)) {
		dataDir, responded := dataDirs[broker]
		_, isCorrupt := unhealed[broker]
		switch {
		case !responded:
			damaged.Silent = append(damaged.Silent, broker)
		case isCorrupt:
			damaged.Corrupt[broker] = dataDir
		default:
			damaged.Sound = append(damaged.Sound, broker)
		}
	}
	return damaged
}

// FewReplicas tells of the topics that have fewer replicas than there are brokers for.
type FewReplicas struct {
	// Wanted is how many replicas they could have.
	Wanted int
	// Topics are those of the users that keep their number. Default are the others, which the cluster
	// gives more by itself.
	Topics, Default []string
	// Internal says that one of the cluster's own topics has too few, and Growing that it gets more.
	Internal, Growing bool
}

// broker returns what is known of a broker, which may be nothing.
func (f *Facts) broker(id int32) Broker {
	i := slices.IndexFunc(f.Brokers, func(b Broker) bool { return b.ID == id })
	if i < 0 {
		return Broker{ID: id}
	}
	return f.Brokers[i]
}

// down returns those of some brokers that are down, sorted.
func (f *Facts) down(ids []int32) (down []int32) {
	for _, b := range f.Brokers {
		if b.Down && slices.Contains(ids, b.ID) {
			down = append(down, b.ID)
		}
	}
	return down
}

// holdsLeaderless reports whether a broker has a replica of a partition without a leader.
func (f *Facts) holdsLeaderless(id int32) bool {
	return slices.ContainsFunc(f.Leaderless, func(p Partition) bool { return slices.Contains(p.Replicas, id) })
}

// brokerIDs returns the IDs of all brokers, sorted.
func (f *Facts) brokerIDs() (ids []int32) {
	for _, b := range f.Brokers {
		ids = append(ids, b.ID)
	}
	return ids
}

// warningAbout returns the first warning about a broker that has one of the names, and a remedy.
func (f *Facts) warningAbout(broker int32, names ...string) (_ tags.Problem, found bool) {
	for _, w := range f.Warnings {
		if w.Broker == broker && w.Remedy != nil && slices.Contains(names, w.Name) {
			return w, true
		}
	}
	return tags.Problem{}, false
}

// brokenLink returns two of the brokers, of which one does not reach the other although that serves.
func (f *Facts) brokenLink(ids []int32) (ends [2]int32, found bool) {
	for _, id := range ids {
		for _, other := range f.broker(id).Unreached {
			if slices.Contains(ids, other) && f.broker(other).Serves() {
				return [2]int32{min(id, other), max(id, other)}, true
			}
		}
	}
	return ends, false
}

// without returns the brokers that are not among others.
func without(brokers, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(brokers), func(id int32) bool { return slices.Contains(others, id) })
}

func sortedKeys[V any](byBroker map[int32]V) []int32 { return slices.Sorted(maps.Keys(byBroker)) }
