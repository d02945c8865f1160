package server

import (
	"strconv"

	"github.com/millrace/millrace/replication/metadata"
)

// How fast replicas are copied can be changed while the brokers run, under the names that
// Kafka has for it. There the limits count for the replicas that a topic's configurations
// list, which its own tool sees to; here for all that are new or far behind, and for no
// other.
const (
	leaderRateKey   = "leader.replication.throttled.rate"
	followerRateKey = "follower.replication.throttled.rate"
	// minCopyRate is the least rate in bytes a second: below, a copy of one request would
	// take longer than anybody waits.
	minCopyRate = 64 << 10
)

// copyRates are how many bytes a second a broker gives to replicas that are copied, and
// takes for its own: what the cluster says of it, else what it was started with.
func (s *brokerSettings) copyRates(node metadata.NodeID, view *metadata.View) (give, take int64) {
	rate := func(key string) int64 {
		value, _, altered := view.BrokerConfig(node, key)
		if !altered {
			value = s.set[key]
		}
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			return max(n, minCopyRate)
		}
		return s.seedRate
	}
	return rate(leaderRateKey), rate(followerRateKey)
}
