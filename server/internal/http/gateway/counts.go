package gateway

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// CountOffsets returns, by name, how many offsets the topics have from their starts to their ends. It
// sends each leader two requests, and leaves out a topic unless all its partitions have responded.
func (g *Gateway) CountOffsets(ctx context.Context, who acl.Subject, topics []*metadata.Topic) map[string]int64 {
	byLeader := g.partitionsByLeader(topics)
	sums := make(chan map[string]offsetSum, len(byLeader))
	var asking sync.WaitGroup
	for leader, led := range byLeader {
		asking.Go(func() { sums <- caller{g, who, acl.Describe}.sumOffsets(ctx, leader, led) })
	}
	asking.Wait()
	close(sums)

	totals := map[string]offsetSum{}
	for ofLeader := range sums {
		for name, sum := range ofLeader {
			totals[name] = totals[name].plus(sum)
		}
	}

	counts := map[string]int64{}
	for _, t := range topics {
		if total := totals[t.Name]; total.bounds == 2*t.Announced() {
			counts[t.Name] = total.offsets
		}
	}
	return counts
}

// offsetSum is the ends of some partitions minus their starts, and how many of both it has.
type offsetSum struct {
	offsets int64
	bounds  int
}

func (a offsetSum) plus(b offsetSum) offsetSum {
	return offsetSum{a.offsets + b.offsets, a.bounds + b.bounds}
}

// partitionsByLeader returns the numbers of the partitions that each live broker leads, by topic.
func (g *Gateway) partitionsByLeader(topics []*metadata.Topic) map[metadata.NodeID]map[string][]int32 {
	byLeader := map[metadata.NodeID]map[string][]int32{}
	for _, t := range topics {
		for partition := range int32(t.Announced()) {
			leader, known := g.config.Cluster.Leader(t.ID, partition)
			if !known || leader.Node == replication.NoLeader || !g.config.Cluster.Alive(leader.Node) {
				continue
			}

			if byLeader[leader.Node] == nil {
				byLeader[leader.Node] = map[string][]int32{}
			}
			byLeader[leader.Node][t.Name] = append(byLeader[leader.Node][t.Name], partition)
		}
	}
	return byLeader
}

// sumOffsets asks one leader for the starts and then the ends of its partitions.
func (c caller) sumOffsets(ctx context.Context, leader metadata.NodeID, led map[string][]int32) map[string]offsetSum {
	sums := map[string]offsetSum{}
	for _, bound := range []struct{ timestamp, sign int64 }{{earliest, -1}, {latest, 1}} {
		request := offsetsRequest(ops.Lookup{Timestamp: bound.timestamp}, led)
		response, err := c.request(ctx, leader, request, maxResponse)
		if err != nil {
			return nil
		}

		for _, t := range response.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					sums[t.Topic] = sums[t.Topic].plus(offsetSum{bound.sign * p.Offset, 1})
				}
			}
		}
	}
	return sums
}
