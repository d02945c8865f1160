package admin

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules/diagnosis"
	"github.com/millrace/millrace/internal/versions"
)

// Problem is something that is wrong with a cluster, and what ends it. docs/reference/health.md
// describes the fields.
type Problem = diagnosis.Problem

// survey is what the brokers have answered to the requests of [Service.Health].
type survey struct {
	brokers    brokerList
	controller int32
	listing    *kmsg.MetadataResponse
	partitions []Partition
	moves      reassignments
	// down is Health.BrokersDown.
	down  []int32
	disks diskReport
	// replicas has the sizes of the brokers' replicas, if a disk is full.
	replicas replicaReports
	// minInSync has the topics whose partitions are under-replicated.
	minInSync minInSyncs
	statuses  []*tags.BrokerStatus
	// cordons has a value for each broker that is drained for its decommission.
	cordons map[int32]string
}

// facts puts the answers into the form from which problems are decided.
func (v *survey) facts() diagnosis.Facts {
	f := diagnosis.Facts{
		Brokers:     v.brokerFacts(),
		Damaged:     damagedPartitions(v.listing.Topics, v.disks),
		Stored:      v.storedPartitions(),
		Warnings:    v.currentWarnings(),
		Metadata:    v.metadataFacts(),
		FewReplicas: v.fewReplicas(),
	}

	lost := map[partitionID][]int32{}
	for _, status := range v.statuses {
		for _, replica := range status.Lost {
			id := partitionID{replica.Topic, replica.Partition}
			lost[id] = append(lost[id], status.Node)
		}
	}

	for _, topic := range v.listing.Topics {
		for _, p := range topic.Partitions {
			if p.Leader < 0 {
				partition := partitionFacts(topic, p)
				id := partitionID{partition.Topic, partition.Number}
				partition.Arriving = v.moves[id].AddingReplicas
				partition.Lost = lost[id]
				f.Leaderless = append(f.Leaderless, partition)
			}
		}
	}
	slices.SortFunc(f.Leaderless, byName)

	for _, p := range v.partitions {
		if p.UnderReplicated {
			partition := p.facts()
			partition.MinInSync = v.minInSync[p.Topic]
			f.UnderReplicated = append(f.UnderReplicated, partition)
		}
	}
	return f
}

func (p Partition) facts() diagnosis.Partition {
	return diagnosis.Partition{
		Topic: p.Topic, Number: p.Partition, Leader: p.Leader,
		Replicas: p.Replicas, InSync: p.ISR, Arriving: p.Adding, Leaving: p.Removing,
	}
}

// storedPartitions returns the partitions with the sizes of their replicas, if those were asked for.
func (v *survey) storedPartitions() (all []diagnosis.StoredPartition) {
	if len(v.replicas) == 0 {
		return nil
	}

	for _, p := range v.partitions {
		stored := diagnosis.StoredPartition{Partition: p.facts(), Bytes: map[int32]int64{}}
		for _, broker := range p.Replicas {
			stored.Bytes[broker] = v.replicas[broker][p.id()].size
		}
		all = append(all, stored)
	}
	return all
}

// currentWarnings returns the brokers' warnings, but none that calls a removed broker gone. One that is
// cut off has not heard of the removal, and would advise it again.
func (v *survey) currentWarnings() tags.Problems {
	var current tags.Problems
	for _, w := range warningsOf(v.statuses) {
		_, isRegistered := v.brokers.get(w.Broker)
		if isRegistered || w.Name != tags.GoneWarning {
			current = append(current, w)
		}
	}
	return current
}

// brokerFacts describes the registered brokers, and any other that a partition still names.
func (v *survey) brokerFacts() (all []diagnosis.Broker) {
	ids := slices.Clone(v.down)
	for _, b := range v.brokers {
		ids = append(ids, b.ID)
	}
	for _, disk := range v.disks.Full {
		ids = append(ids, disk.Broker)
	}
	slices.Sort(ids)

	widest := map[int32]int{}
	receives := map[int32]bool{}
	for _, p := range v.partitions {
		staying := without(p.Replicas, p.Removing...)
		for _, id := range p.Replicas {
			widest[id] = max(widest[id], len(staying))
		}

		// Without a leader nothing is copied, and a move cannot be taken back.
		if p.Leader >= 0 {
			for _, id := range p.Adding {
				receives[id] = true
			}
		}
	}

	for _, id := range slices.Compact(ids) {
		b := v.describeBroker(id)
		b.MostReplicas = widest[id]
		b.Receives = receives[id]
		all = append(all, b)
	}
	return all
}

// describeBroker collects what a broker and its peers have said about it.
func (v *survey) describeBroker(id int32) diagnosis.Broker {
	registered, _ := v.brokers.get(id)
	b := diagnosis.Broker{
		ID:      id,
		Down:    slices.Contains(v.down, id),
		Rack:    registered.Rack,
		DataDir: v.disks.dataDirs[id],
		Drained: v.disks.drained[id] || registered.Drained,
		Volume:  v.disks.volumes[id],
		Reserve: v.disks.reserves[id],
	}
	b.Cordoned = v.cordons[id] != ""
	b.Replaced = !b.Down && !registered.Up
	b.Heard = v.runsAtAnotherAddress(id)

	for _, disk := range v.disks.Full {
		if disk.Broker == id {
			b.Full = true
			b.SpaceAdvice = disk.Advice
		}
	}

	for _, status := range v.statuses {
		b.Answers = b.Answers || status.Node == id
		b.VersionObstacle = cmp.Or(b.VersionObstacle, versions.Obstacle(status, id))
		for _, peer := range status.Brokers {
			if status.Node != id && peer.Node == id && peer.Reached {
				b.Heard = true
			}
			if status.Node == id && peer.Node != id && !peer.Reached {
				b.Unreached = append(b.Unreached, peer.Node)
			}
		}
	}
	return b
}

// runsAtAnotherAddress reports whether a working cluster lists a broker, though no advertised address
// leads to any. This client has then reached it at a bootstrap address only, as through a container's
// mapped port, and has no status that could tell of the broker.
func (v *survey) runsAtAnotherAddress(id int32) bool {
	reachesAny := slices.ContainsFunc(v.brokers, func(b Broker) bool { return b.Up })
	if reachesAny || v.controller < 0 {
		return false
	}
	return slices.ContainsFunc(v.listing.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id })
}

// metadataFacts collects what the brokers have said about the metadata.
func (v *survey) metadataFacts() diagnosis.Metadata {
	m := diagnosis.Metadata{Leaderless: v.controller < 0, Views: map[int32]tags.MetadataGroup{}}
	for _, status := range v.statuses {
		if status.Metadata != nil {
			m.Views[status.Node] = *status.Metadata
		}
	}
	return m
}

// fewReplicas finds the topics that have fewer replicas than there are brokers for.
func (v *survey) fewReplicas() diagnosis.FewReplicas {
	found := diagnosis.FewReplicas{Wanted: min(usualReplicas, len(v.brokers))}
	for _, topic := range v.listing.Topics {
		var few, moving bool
		for _, p := range topic.Partitions {
			move, isMoved := v.moves[partitionID{*topic.Topic, p.Partition}]
			few = few || len(without(p.Replicas, move.RemovingReplicas...)) < found.Wanted
			moving = moving || isMoved
		}

		switch {
		case few && topic.IsInternal:
			found.Internal = true
			found.Growing = found.Growing || moving
		case few && tags.Has(&topic.UnknownTags, tags.DefaultReplicas):
			found.Default = append(found.Default, *topic.Topic)
		case few:
			found.Topics = append(found.Topics, *topic.Topic)
		}
	}

	slices.Sort(found.Topics)
	slices.Sort(found.Default)
	return found
}

// copies returns Health.Copies.
func (v *survey) copies() (all []Move) {
	// Nobody knows what a broker that is down lacks, and it may be back soon. The replicas of one that is
	// gone have to be copied in full. They count before their moves begin, or the sum would rise with each.
	isGone := func(id int32) bool { return conditionOf(Broker{ID: id}, v.statuses).State == tags.Gone }
	awaited := slices.DeleteFunc(slices.Clone(v.down), isGone)

	for _, p := range v.partitions {
		if p.Leader < 0 {
			continue
		}

		skipped := slices.Concat([]int32{p.Leader}, p.ISR, p.Removing, without(awaited, p.Adding...))
		lagging := without(p.Replicas, skipped...)
		if len(lagging) > 0 {
			all = append(all, Move{Topic: p.Topic, Partition: p.Partition, From: []int32{p.Leader}, To: lagging})
		}
	}
	return all
}

func partitionFacts(topic kmsg.MetadataResponseTopic, p kmsg.MetadataResponseTopicPartition) diagnosis.Partition {
	return diagnosis.Partition{Topic: *topic.Topic, Number: p.Partition, Leader: p.Leader, Replicas: p.Replicas, InSync: p.ISR}
}

func byName(a, b diagnosis.Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
}
