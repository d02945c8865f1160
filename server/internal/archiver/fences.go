package archiver

import (
	"slices"

	"github.com/millrace/millrace/replication/metadata"
)

// This file decides whether a fence ends all acknowledgements. Nothing in it does I/O. The argument is
// in docs/internals/archive.md#deleting-a-topic.

// nodeSet is a set of brokers.
type nodeSet map[metadata.NodeID]bool

// brokersWithout returns the brokers that may run a replica of a partition, and are not among the fenced.
func brokersWithout(fenced nodeSet, p metadata.Partition) (nodes []metadata.NodeID) {
	for _, r := range slices.Concat(p.Replicas, p.Leaving) {
		if !fenced[r.Node] && !slices.Contains(nodes, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// toleratedWithoutFence returns how many of a partition's replicas cannot commit a record by themselves.
func toleratedWithoutFence(p metadata.Partition) int {
	// One replica needs another, or else it is the only voter, without which no point is complete.
	const always = 1

	if !p.IsSettled() || p.IsRecovering() {
		// The metadata does not say how many voters the group has.
		return always
	}
	return max(always, (len(p.Replicas)-1)/2)
}

// findUnfencedMajority returns a partition whose replicas without the fence might elect a leader and
// acknowledge records, if there is one.
func findUnfencedMajority(t *metadata.Topic, fenced nodeSet) (partition int, found bool) {
	for i, p := range t.Partitions {
		if len(brokersWithout(fenced, p)) > toleratedWithoutFence(p) {
			return i, true
		}
	}
	return 0, false
}

// sealHolds reports whether a topic is sealed, and has taken no writes since. If the metadata names a broker that
// ignores fences, the topic may have been in use for any time, so its interrupted deletion must not be finished.
func sealHolds(view *metadata.View, t *metadata.Topic) bool {
	if !t.Sealed() {
		return false
	}

	_, ignored := view.FindIgnoringFences(t.SealedStarts())
	return !ignored
}
