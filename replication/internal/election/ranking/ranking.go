package ranking

import "github.com/millrace/millrace/replication/metadata"

// Fit is the rank of a broker against which nothing speaks.
const Fit = 0

// These are the reasons, of which a rank is a set.
const (
	lowOnSpace = 1 << iota
	drained
	missesBrokers // it counts only for the metadata
	impaired
	belowFloor // it counts only for the metadata
)

// Health is the node's verdict on the brokers. *monitor.Monitor implements it.
type Health interface {
	Avoids(metadata.NodeID) bool
	ReachesAll(metadata.NodeID) bool
}

// Ranking ranks brokers by what this node knows now. Its methods take no lock, and do not block.
type Ranking struct {
	View       func() *metadata.View
	Health     Health
	LowOnSpace func(metadata.NodeID) bool
}

// Of returns a broker's rank as the leader of a partition.
func (r *Ranking) Of(node metadata.NodeID) int {
	rank := Fit
	if r.LowOnSpace(node) {
		rank |= lowOnSpace
	}
	if r.Health.Avoids(node) {
		rank |= impaired
	}
	if r.View().Drained(node) {
		rank |= drained
	}
	return rank
}

// ForMetadata returns a broker's rank as the leader of the metadata group. That leader must also reach
// every broker, since one that it misses learns of no change.
func (r *Ranking) ForMetadata(node metadata.NodeID) int {
	rank := r.Of(node)
	if !r.Health.ReachesAll(node) {
		rank |= missesBrokers
	}
	if waitsForFloor(r.View(), node) {
		rank |= belowFloor
	}
	return rank
}

// waitsForFloor reports whether a broker serves nothing until the cluster has a higher level. As the
// leader it would be the controller that no client reaches, while the older brokers still serve.
func waitsForFloor(view *metadata.View, node metadata.NodeID) bool {
	b, registered := view.Broker(node)
	if !registered || view.TargetLevel() >= metadata.MinLevel {
		return false
	}

	_, supports := metadata.SplitVersion(b.Version)
	return supports > metadata.MinLevel
}
