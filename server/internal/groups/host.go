package groups

import (
	names "github.com/millrace/millrace/internal/protocol" // this package has a type protocol
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/coordinator"
)

// offsetsTopic is the internal topic that holds the state of all groups.
const offsetsTopic = names.OffsetsTopic

// HostConfig returns a Config whose Store, Partitions and Confirm use the host's replicas of
// __consumer_offsets, as a broker's do. The caller calls Lead and Resign as their roles change.
func HostConfig(host *replication.Host) Config {
	store := coordinator.NewTopicStore(coordinator.HostCluster(host), offsetsTopic)
	return Config{Store: store, Partitions: store.Partitions, Confirm: store.Confirm, Clock: host.Clock()}
}
