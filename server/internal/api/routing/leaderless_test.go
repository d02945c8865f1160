package routing_test

import (
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

func (c *countedCluster) Leader(topic segment.TopicID, number int32) (replication.LeaderInfo, bool) {
	c.asked.Add(1)
	return c.Cluster.Leader(topic, number)
}
