// Package versions tells from a broker's status whether versions and cluster levels keep a broker from
// serving. Health, doctor and the commands for upgrades all ask here, so they give the same advice.
package versions

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// WaysUp says how a cluster gets to this version if it cannot roll to it.
const WaysUp = "roll all brokers to " + metadata.MinRelease + " and finalize, or stop all brokers and start all with this version"

// IsTooOld reports whether a broker keeps its cluster below the level from which this version serves. A
// broker that is restarted with this version would then wait, and a second one would cost the majority.
func IsTooOld(status *tags.BrokerStatus) bool {
	return status != nil && metadata.Level(status.MaxLevel) < metadata.MinLevel
}

// Obstacle says what to do for a broker whose version cannot serve at the cluster's level, or returns "".
// It goes by another broker's status, since such a broker answers no client.
func Obstacle(status *tags.BrokerStatus, node int32) string {
	i := slices.IndexFunc(status.Brokers, func(p tags.Peer) bool { return p.Node == node })
	if i < 0 {
		return ""
	}

	supports := metadata.Level(status.Brokers[i].MaxLevel)
	level := metadata.Level(status.Level)
	target := metadata.Level(status.TargetLevel)

	switch {
	case supports > metadata.MinLevel && level < metadata.MinLevel:
		return fmt.Sprintf("its version waits for cluster level %d, and the cluster is at level %d: start it with its old version, or do what its log and /readyz say",
			metadata.MinLevel, level)
	case supports > 0 && supports < target:
		return fmt.Sprintf("its version supports only level %d: start it with one that supports level %d", supports, target)
	}
	return ""
}
