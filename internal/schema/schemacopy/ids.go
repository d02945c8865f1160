package schemacopy

import (
	"bytes"
	"maps"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// checkDeletedIDs finds the clashes of ids that the source has deleted permanently. Its records may
// still name them.
func (p *planner) checkDeletedIDs() {
	hasVersion := map[int32]bool{}
	for _, v := range p.source.Versions {
		hasVersion[v.ID] = true
	}

	for _, id := range slices.Sorted(maps.Keys(p.source.Meanings)) {
		inTarget, used := p.target.Meanings[id]
		if hasVersion[id] || !used {
			continue
		}
		if !bytes.Equal(inTarget.Identity, p.source.Meanings[id].Identity) {
			p.clashf("id %d, which the source has deleted, is another schema in the target", id)
		}
	}
}

// planLastID raises the target's counter of ids to a gap above the source's, so that the target gives
// out no id that the source's records may name, now or later.
func (p *planner) planLastID() {
	if p.NewIDs {
		// No record in the target will have an id of the source.
		return
	}
	if p.Added == 0 && !p.isCounterBehind() {
		return
	}
	if p.SameCluster && !p.isCounterBehind() {
		// The target has given out the source's ids itself, and no other cluster goes on from them.
		return
	}

	last := schemas.AfterGap(max(p.source.highestID(), p.source.LastID))
	if p.target.LastID >= last-schemas.IDGap/2 {
		// Half of the gap is still there, as after an earlier copy.
		return
	}

	if last == math.MaxInt32 {
		p.notef("the source's ids reach the end of their range, so no id is left for a new schema; one then needs the mode IMPORT, and a free id of your choice")
	}

	// As the first step, it also protects a copy that is interrupted.
	p.steps = slices.Insert(p.steps, 0, schemas.Entry{LastID: last})
}

// isCounterBehind reports whether the source has ids above the target's counter.
func (p *planner) isCounterBehind() bool {
	if p.MirrorOf == "" {
		return p.source.LastID > p.target.LastID
	}

	// If mirrors in both directions compared their counters, they would raise each other without end.
	return p.source.highestID() > p.target.LastID || p.target.LastID == 0
}
