package console

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/lag"
)

// stableOffsets are last stable offsets, by topic and partition.
type stableOffsets map[string]map[int32]int64

// stableOffsets asks about the partitions in which consumer groups lag. The page does without those
// that take long.
func (p *page) stableOffsets(groups ...*group) stableOffsets {
	ctx, cancel := context.WithTimeout(p.ctx, time.Second)
	defer cancel()
	lagging, all := map[string][]int32{}, stableOffsets{}
	for _, g := range groups {
		for _, l := range g.partitions {
			if l.Records > 0 {
				lagging[l.Topic] = append(lagging[l.Topic], l.Partition)
			}
		}
	}
	for name, partitions := range lagging {
		if topic, err := p.Open(acl.Describe, name); err == nil && ctx.Err() == nil {
			slices.Sort(partitions)
			all[name] = topic.StableOffsets(ctx, slices.Compact(partitions))
		}
	}
	return all
}

// note says how much of a lag the command line does not count, or is empty.
func (s stableOffsets) note(partitions ...lag.Lag) string {
	var withheld int64
	for _, l := range partitions {
		if stable, known := s[l.Topic][l.Partition]; known {
			withheld += rules.Bounds{End: stable, High: l.Next + l.Records}.Withheld(l.Next)
		}
	}
	if withheld == 0 {
		return ""
	}
	return count(withheld) + " behind an open transaction"
}
