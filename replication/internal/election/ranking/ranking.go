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
	return rank
}
