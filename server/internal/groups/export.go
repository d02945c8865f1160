package groups

import (
	"context"
	"slices"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

// Exported is for package server. It has the groups of one partition of the offsets topic, by id.
type Exported struct {
	// Partition is led by this broker in Term.
	Partition int32
	Term      segment.Term
	// Offsets are those of consumer groups, and Shares the states of share groups.
	Offsets map[string][]CommittedOffset
	Shares  map[string]map[sharegroup.Partition]sharegroup.Snapshot
}

// Export is for package server. It copies the partitions that are loaded, and with confirm only
// those that this broker still leads.
func (c *Coordinator) Export(ctx context.Context, confirm bool) (all []Exported) {
	for s := range c.runtime.All() {
		if !s.Active() {
			continue
		}
		e := Exported{s.Partition(), s.Term(), map[string][]CommittedOffset{}, map[string]map[sharegroup.Partition]sharegroup.Snapshot{}}
		for id, g := range s.groups {
			if g.share != nil {
				e.Shares[id] = g.share.Snapshots()
			} else {
				e.Offsets[id] = s.committedOffsets(id)
			}
		}
		all = append(all, e)
	}
	return slices.DeleteFunc(all, func(e Exported) bool { return confirm && c.cfg.Confirm(ctx, e.Partition, e.Term) != nil })
}
