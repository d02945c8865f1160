package mirror

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/tools/transfer"
)

// This file decides what becomes of a group's offsets on the target. It sends no request.

// noOffset stands for an offset that the mirror has not written.
const noOffset = -1

// checkpoint is what the mirror knows of a group's offset in one partition.
type checkpoint struct {
	// Source is the source's offset that was handled last.
	Source int64 `json:"source"`
	// Target is the offset that the mirror has written, or noOffset.
	Target int64 `json:"target"`
	// Pending is an offset that the mirror is about to write, so that it knows it after a crash.
	Pending *int64 `json:"pending,omitempty"`
	// Kept is true once the operator has chosen the target's offset.
	Kept bool `json:"kept,omitempty"`
	// Provisional is true while the mirror has written only the copy's log start.
	Provisional bool `json:"provisional,omitempty"`
}

func (c checkpoint) wrote(offset int64) bool {
	return offset == c.Target || c.Pending != nil && offset == *c.Pending
}

// action is what becomes of a group's offset in one partition of the target.
type action int

const (
	keep        action = iota
	raise              // write the source's offset, which is no lower
	lower              // write the source's offset, which has fallen
	remove             // delete it, as the source has
	conflict           // leave the group alone until the operator chooses
	provisional        // write the copy's log start, since the source's offset must wait
)

// followedGroup is all that is known of one group.
type followedGroup struct {
	name           string
	source, target *transfer.GroupOffsets
	checkpoints    map[partition]checkpoint
	// ends has the partitions that get offsets, and the highest offset for each.
	ends map[partition]int64
	// histories tell, by topic, whether a mirror may have written offsets that have no checkpoint.
	histories map[string]history
	// extra are the partitions that only the target has.
	extra []partition
}

// partitions returns the copied partitions in which the source has an offset, or has had one.
func (g *followedGroup) partitions() []partition {
	all := map[partition]bool{}
	for p := range g.source.Commits {
		_, all[p] = g.ends[p]
	}
	for p := range g.checkpoints {
		_, all[p] = g.ends[p]
	}
	maps.DeleteFunc(all, func(_ partition, copied bool) bool { return !copied })
	return transfer.SortedPartitions(all)
}

// wanted returns the source's offset, as far as the copy goes.
func (g *followedGroup) wanted(p partition) transfer.Commit {
	want := g.source.Commits[p]
	want.Offset = min(want.Offset, g.ends[p])
	return want
}

// hasRunOnTarget reports whether anybody but a mirror has used the group on the target.
func (g *followedGroup) hasRunOnTarget() bool {
	if g.target.Active || g.target.HadConsumers {
		return true
	}
	return slices.ContainsFunc(g.partitions(), g.hasForeignOffset)
}

// hasForeignOffset reports whether the target has an offset that no mirror has written.
func (g *followedGroup) hasForeignOffset(p partition) bool {
	have, has := g.target.Commits[p]
	if !has {
		return false
	}
	if last, known := g.checkpoints[p]; known {
		return !last.wrote(have.Offset)
	}
	return g.histories[p.Topic] == recorded && have.Offset != g.wanted(p).Offset
}

// actions decides for each partition.
func (g *followedGroup) actions() map[partition]action {
	hasRun := g.hasRunOnTarget()
	all := map[partition]action{}
	for _, p := range g.partitions() {
		all[p] = g.decide(p, hasRun)
	}
	return all
}

func (g *followedGroup) decide(p partition, hasRun bool) action {
	source, onSource := g.source.Commits[p]
	have, onTarget := g.target.Commits[p]
	last, known := g.checkpoints[p]
	want := g.wanted(p)

	// A share group without lag skips nothing. Kafka reports its start too low, and promote corrects that.
	isAhead := have.Offset > source.Offset && !g.source.Drained(p)

	switch {
	case !onSource && onTarget && !hasRun:
		return remove
	case !onSource:
		return keep
	case !onTarget:
		return raise
	case last.Kept, have == want:
		return keep
	case isAhead && !hasRun:
		return lower
	case isAhead && known && source.Offset < last.Source:
		// The source was rewound, and the group has a position of its own on the target.
		return conflict
	case have.Offset > want.Offset:
		// The group has moved, and has read on at the target.
		return keep
	case known && have.Offset < min(last.Target, want.Offset) && !last.wrote(have.Offset):
		// Somebody has rewound the group on the target.
		return conflict
	case g.mayBeRewound(p):
		return conflict
	}
	return raise
}

// partitionsTo returns the partitions that have one of some actions.
func partitionsTo(actions map[partition]action, wanted ...action) []partition {
	return slices.DeleteFunc(transfer.SortedPartitions(actions), func(p partition) bool { return !slices.Contains(wanted, actions[p]) })
}

// checkpointsBefore returns what the journal must have before the actions are carried out.
func (g *followedGroup) checkpointsBefore(actions map[partition]action) map[partition]checkpoint {
	all := maps.Clone(g.checkpoints)
	for p, action := range actions {
		source, onSource := g.source.Commits[p]
		have, onTarget := g.target.Commits[p]
		want := g.wanted(p).Offset

		next, known := all[p]
		if !known {
			next = checkpoint{Source: source.Offset, Target: noOffset}
		}
		if !known && onTarget && !g.hasForeignOffset(p) && !g.target.HadConsumers {
			// A mirror without a journal has written it.
			next.Target = have.Offset
		}
		if onTarget && next.wrote(have.Offset) {
			// A pending offset may have arrived.
			next.Target = have.Offset
		}

		switch {
		case !onSource && !onTarget:
			delete(all, p)
			continue
		case action == raise, action == lower:
			next.Pending = &want
		case action == provisional:
			next.Pending = &want
			next.Provisional = true
		case action == keep && onSource && have.Offset == want:
			next = checkpoint{Source: source.Offset, Target: want, Kept: next.Kept}
		case action == keep && onSource:
			next.Source = source.Offset
		}
		all[p] = next
	}
	return all
}

// checkpointsAfter returns the checkpoints once the actions have succeeded.
func (g *followedGroup) checkpointsAfter(actions map[partition]action) map[partition]checkpoint {
	all := g.checkpointsBefore(actions)
	for _, p := range partitionsTo(actions, raise, lower) {
		all[p] = checkpoint{Source: g.source.Commits[p].Offset, Target: g.wanted(p).Offset}
	}
	for _, p := range partitionsTo(actions, provisional) {
		all[p] = checkpoint{Source: g.source.Commits[p].Offset, Target: g.wanted(p).Offset, Provisional: true}
	}
	for _, p := range partitionsTo(actions, remove) {
		delete(all, p)
	}
	return all
}

// keptPartitions returns those in which the operator has chosen the target's offset.
func (g *followedGroup) keptPartitions() []partition {
	return slices.DeleteFunc(g.partitions(), func(p partition) bool {
		_, onTarget := g.target.Commits[p]
		return !onTarget || !g.checkpoints[p].Kept
	})
}

// compare returns the group's state.
func (g *followedGroup) compare(actions map[partition]action) transfer.Group {
	kept := g.keptPartitions()
	followed := *g.source
	followed.Commits = maps.Clone(g.source.Commits)
	for _, p := range kept {
		delete(followed.Commits, p)
	}

	result := transfer.CompareGroup(g.name, &followed, g.target, g.ends)
	result.Stale = len(partitionsTo(actions, lower, remove)) > 0
	switch {
	case len(partitionsTo(actions, conflict)) > 0:
		result.State = transfer.Conflict
	case result.State != transfer.Same:
	case result.Stale:
		// The source has deleted the offsets.
		result.State = transfer.Ahead
	case len(kept) > 0:
		result.State = transfer.Moved
	case slices.ContainsFunc(g.partitions(), g.hasProvisionalOffset):
		// The copy may be so short that its log start is as far as it goes.
		result.State = transfer.Behind
	case g.readsStoppedPartition():
		result.State = transfer.Unknown
	}
	return result
}

func (g *followedGroup) readsStoppedPartition() bool {
	for p := range g.source.Commits {
		if _, copied := g.ends[p]; !copied {
			return true
		}
	}
	return false
}
