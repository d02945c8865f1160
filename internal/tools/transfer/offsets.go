package transfer

import (
	"cmp"
	"context"
	"maps"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
)

// OffsetCopy is the offsets of some groups, to be written to a target.
type OffsetCopy struct {
	// Groups are the source's.
	Groups map[string]*GroupOffsets
	// Ends has the partitions that get offsets, and the highest offset for each.
	Ends map[partition]int64
	// Seen has the source's offsets that were handled last, and is updated. It may be nil.
	Seen map[string]*GroupOffsets
	// BeforeNewShareGroup is called before a share group gets its first offsets. It may be nil.
	BeforeNewShareGroup func(ctx context.Context, name string)
}

// WriteOffsets writes the offsets of the groups that have no members here. It lowers an offset only if
// the source's has fallen below the one in Seen: otherwise the group has moved, and has read on at the
// target. One group's failure does not keep the others from their offsets.
func (c *Cluster) WriteOffsets(ctx context.Context, o OffsetCopy) error {
	target, failure := c.counterparts(ctx, o.Groups)
	before := maps.Clone(o.Seen)

	var mu sync.Mutex
	ForEach(sortedKeys(target), func(name string) {
		err := c.writeGroup(ctx, o, name, target[name], before[name])

		mu.Lock()
		defer mu.Unlock()
		failure = cmp.Or(failure, err)
		if err == nil && o.Seen != nil {
			o.Seen[name] = o.Groups[name]
		}
	})
	return failure
}

// writeGroup writes the offsets that one group lacks. before is nil if none of its offsets were seen.
func (c *Cluster) writeGroup(ctx context.Context, o OffsetCopy, name string, target, before *GroupOffsets) error {
	source := o.Groups[name]
	offsets := offsetsToWrite(source, target, cmp.Or(before, source), o.Ends)
	if len(offsets) == 0 || target.Active {
		return nil
	}

	if source.Share && len(target.Commits) == 0 && o.BeforeNewShareGroup != nil {
		o.BeforeNewShareGroup(ctx, name)
	}
	return c.writeCommits(ctx, name, source.Share, offsets)
}

// offsetsToWrite returns the source's offsets that the target is to get, none of them beyond ends.
func offsetsToWrite(source, target, before *GroupOffsets, ends map[partition]int64) (offsets kadm.Offsets) {
	for p, want := range source.Commits {
		end, copied := ends[p]
		if !copied {
			continue
		}
		sourceFell := want.Offset < before.Commits[p].Offset
		want.Offset = min(want.Offset, end)

		have, has := target.Commits[p]
		if has && have == want {
			continue
		}
		if has && have.Offset > want.Offset && !sourceFell {
			// The group has read on at the target.
			continue
		}

		// With an epoch of the source, a consumer would wait for the target's leader to reach it.
		offsets.Add(kadm.Offset{Topic: p.Topic, Partition: p.Index, At: want.Offset, Metadata: want.Metadata, LeaderEpoch: -1})
	}
	return offsets
}

// GroupState says how a group's offsets on the target relate to those on the source.
type GroupState string

// The states of a group.
const (
	Same   GroupState = "same"
	Behind GroupState = "behind" // in some partition, or the target has no offset there
	Ahead  GroupState = "ahead"
	Moved  GroupState = "moved" // it has members on the target, and is not behind
)

// Group compares a group on both sides.
type Group struct {
	Name  string     `json:"name"`
	Share bool       `json:"share"`
	State GroupState `json:"state"`
	// Behind and Ahead add up by how much the target's offsets are lower and higher.
	Behind int64 `json:"behind"`
	Ahead  int64 `json:"ahead"`
	// ActiveOnSource and ActiveOnTarget are true while it has members there.
	ActiveOnSource bool `json:"active_on_source"`
	ActiveOnTarget bool `json:"active_on_target"`
}

// IsBehind reports whether the target lacks some of the group's offsets.
func (g Group) IsBehind() bool { return g.State == Behind }

// MovedTooEarly reports whether members on the target keep the group from getting its offsets.
func (g Group) MovedTooEarly() bool { return g.IsBehind() && g.ActiveOnTarget }

// CompareGroups compares the source's offsets with this cluster's, in the partitions of ends and as far
// as those go. With an error it returns the groups that it could read.
func (c *Cluster) CompareGroups(ctx context.Context, source map[string]*GroupOffsets, ends map[partition]int64) ([]Group, error) {
	target, err := c.counterparts(ctx, source)
	all := []Group{}
	for _, name := range sortedKeys(target) {
		all = append(all, compareGroup(name, source[name], target[name], ends))
	}
	return all, err
}

func compareGroup(name string, source, target *GroupOffsets, ends map[partition]int64) Group {
	g := Group{Name: name, Share: source.Share, ActiveOnSource: source.Active, ActiveOnTarget: target.Active}
	missing := false
	for p, want := range source.Commits {
		end, copied := ends[p]
		if !copied {
			continue
		}
		have, has := target.Commits[p]
		g.Behind += max(min(want.Offset, end)-have.Offset, 0)
		g.Ahead += max(have.Offset-want.Offset, 0)
		missing = missing || !has
	}

	switch {
	case g.Behind > 0 || missing:
		g.State = Behind
	case g.ActiveOnTarget:
		g.State = Moved
	case g.Ahead > 0:
		g.State = Ahead
	default:
		g.State = Same
	}
	return g
}
