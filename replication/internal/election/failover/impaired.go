package failover

import (
	"slices"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// Impaired names the brokers that run but should not lead. *monitor.Monitor implements it.
//
// Such a broker may be too sick to hand over. The detector therefore suspects it as it does a dead
// one, and where the other voters are a majority, they elect one of themselves. It is still polled
// about other leaders, and still votes.
type Impaired interface {
	// Overdue returns the impaired brokers that have had their time to hand over.
	Overdue() []metadata.NodeID
	// Watch signals about once a second while a broker is impaired.
	Watch(ch chan<- struct{}) (cancel func())
}

// noneImpaired is the default of Config.Impaired.
type noneImpaired struct{}

func (noneImpaired) Overdue() []metadata.NodeID            { return nil }
func (noneImpaired) Watch(chan<- struct{}) (cancel func()) { return func() {} }

// suspects reports whether the leaders on a node are to be replaced.
func (d *Detector) suspects(node metadata.NodeID) bool {
	return d.peers.Liveness(node) != transport.Present || slices.Contains(d.impaired.Overdue(), node)
}
