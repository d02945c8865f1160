package mirror

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/tools/copier"
)

// heldOffsets are the source's groups at one time, and the high watermarks that were read after
// them. The mirror writes the offsets once the target has reached those: the output that a job wrote
// before it committed its input is then on the target too.
type heldOffsets struct {
	groups map[string]*group
	ends   map[partition]int64
	read   time.Time
	fault  error // why groups are missing
}

// ready reports whether the offsets may be written, and drops the partitions that have stopped.
func (h *heldOffsets) ready(progress map[partition]copier.Progress) bool {
	for p, end := range h.ends {
		switch now, copied := progress[p]; {
		case !copied || now.Stopped != nil || errors.Is(now.Waiting, copier.ErrAlone):
			delete(h.ends, p)
		// Only a later fetch shows that the offsets are not those of a truncated log.
		case now.End < end || now.CaughtUp.Before(h.read):
			return false
		}
	}
	return true
}

// copyOffsets writes the groups' offsets in the partitions of ends, and not beyond those. It lowers an
// offset only if the source's has fallen below the one in seen, which it updates: otherwise the
// group has moved, and has read on at the target.
func (m *Mirror) copyOffsets(ctx context.Context, source map[string]*group, ends map[partition]int64, seen map[string]*group) error {
	target, failure := m.targetGroups(ctx, source)
	before := maps.Clone(seen)
	var mu sync.Mutex
	forEach(sortedKeys(target), func(name string) {
		from, to := source[name], target[name]
		var err error
		if offsets := offsetsToWrite(from, to, cmp.Or(before[name], from), ends); len(offsets) > 0 && !to.active {
			if from.share && len(to.commits) == 0 && m.config.Source != nil {
				m.copyQueueSettings(ctx, name)
			}
			err = m.writeCommits(ctx, name, from.share, offsets)
		}
		mu.Lock()
		defer mu.Unlock()
		if failure = cmp.Or(failure, err); err == nil {
			seen[name] = from
		}
	})
	return failure
}

func offsetsToWrite(source, target, before *group, ends map[partition]int64) (offsets kadm.Offsets) {
	for p, want := range source.commits {
		end, copied := ends[p]
		have, has := target.commits[p]
		fell := want.offset < before.commits[p].offset
		want.offset = min(want.offset, end)
		if copied && (!has || want != have && (want.offset >= have.offset || fell)) {
			// With an epoch of the source, a consumer would wait for the target's leader to reach it.
			offsets.Add(kadm.Offset{Topic: p.Topic, Partition: p.Index, At: want.offset, Metadata: want.metadata, LeaderEpoch: -1})
		}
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

func (g Group) isBehind() bool { return g.State == Behind }

// movedTooEarly returns an error if members on the target keep the group from getting its offsets.
func (g Group) movedTooEarly() *Error {
	if !g.isBehind() || !g.ActiveOnTarget {
		return nil
	}
	return problem("the offsets of group %q are missing or lower on the target, and cannot be copied while it has members there", g.Name).
		advise("stop its consumers on the target until the offsets are copied, or name only the other groups with --groups")
}

// compareGroups compares the offsets in the partitions of ends, as far as those go.
func (m *Mirror) compareGroups(ctx context.Context, source map[string]*group, ends map[partition]int64) ([]Group, error) {
	target, err := m.targetGroups(ctx, source)
	all := []Group{}
	for _, name := range sortedKeys(target) {
		g, missing := Group{Name: name, Share: source[name].share, State: Same, ActiveOnSource: source[name].active}, false
		for p, want := range source[name].commits {
			if end, copied := ends[p]; copied {
				have, has := target[name].commits[p]
				g.Behind += max(min(want.offset, end)-have.offset, 0)
				g.Ahead += max(have.offset-want.offset, 0)
				missing = missing || !has
			}
		}
		switch g.ActiveOnTarget = target[name].active; {
		case g.Behind > 0 || missing:
			g.State = Behind
		case g.ActiveOnTarget:
			g.State = Moved
		case g.Ahead > 0:
			g.State = Ahead
		}
		all = append(all, g)
	}
	return all, err
}
