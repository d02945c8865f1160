package schemacopy

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// planIDs keeps the target from using an id that the source's records may name, now or later.
func (p *planner) planIDs() {
	var highest int32
	listed := map[int32]bool{}
	for _, v := range p.source.Versions {
		highest, listed[v.ID] = max(highest, v.ID), true
	}
	for _, id := range slices.Sorted(maps.Keys(p.source.Meanings)) {
		if there, used := p.target.Meanings[id]; used && !listed[id] && !bytes.Equal(there.Identity, p.source.Meanings[id].Identity) {
			p.clashes = append(p.clashes, fmt.Sprintf("id %d, which the source has deleted, is another schema in the target", id))
		}
		highest = max(highest, id)
	}
	behind := p.source.LastID > p.target.LastID
	if p.MirrorOf != "" { // by the counters, mirrors in both directions would raise each other without end
		behind = highest > p.target.LastID || p.target.LastID == 0
	}
	if last := schemas.AfterGap(max(highest, p.source.LastID)); (p.Added > 0 || behind) && p.target.LastID < last-schemas.IDGap/2 {
		p.steps = slices.Insert(p.steps, 0, schemas.Entry{LastID: last})
	}
}
