package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// choosePoint returns the point of an unfinished restore, since a running cluster's archive and a
// relative time have moved on. Otherwise, for deleted topics, it returns the last point with them.
func (m *Mirror) choosePoint(ctx context.Context, s *archive.Snapshot, o RestoreOptions, target listing) (*archive.Snapshot, error) {
	number := int64(0)
	for _, name := range sortedKeys(target.topics) {
		cluster, _, point := protocol.SplitImportSource(target.topics[name].values[protocol.ImportSourceKey])
		if cluster == s.Cluster && point != "" && (o.renamesTo(name) || o.As == "" && m.selects(name)) {
			number = archive.Ref{Object: point}.Round()
		}
	}
	resumed := number > 0
	if !resumed && !o.Exact {
		var err error
		if number, err = m.lastPointOfDeleted(s); err != nil {
			return nil, err
		}
	}
	if number == 0 || number == s.Number {
		return s, nil
	}
	point, err := s.Other(ctx, number)
	switch {
	case err != nil && resumed:
		return nil, asError(err).advise("an unfinished restore began from that point; if it is gone, delete the restore's topics to begin anew")
	case err != nil:
		return nil, err
	case o.Exact:
		return nil, problem("an unfinished restore began from the point of %s", point.Time.Format(time.RFC3339Nano)).
			advise("repeat the command without --at, to go on with it; or delete its topics, to begin anew")
	}
	return point.Open(ctx)
}

// lastPointOfDeleted returns 0 unless a pattern matches only deleted topics. A schedule comes from
// the point of its topic, whether or not it was deleted too.
func (m *Mirror) lastPointOfDeleted(s *archive.Snapshot) (int64, error) {
	var present []string
	for _, t := range s.Topics {
		if m.matches(t.Name) {
			present = append(present, t.Name)
		}
	}
	points := map[string]int64{}
	for _, d := range s.Deleted { // oldest first
		if m.matches(d.Topic) {
			points[d.Topic] = d.Point
		}
	}
	if len(points) == 0 || len(m.topics.unused(present)) == 0 {
		return 0, nil
	}
	for _, name := range present {
		points[name] = s.Number
	}
	numbers := slices.Compact(slices.Sorted(maps.Values(points)))
	if len(numbers) > 1 {
		return 0, problem("the newest records of %s are in different points, since some were deleted", some(sortedKeys(points))).
			advise("restore them one by one, or choose a point with --at; millrace archive list shows the times")
	}
	return numbers[0], nil
}

// canTier reports whether the target takes the point's tiered topics as such.
func (m *Mirror) canTier(ctx context.Context, s *archive.Snapshot) (can bool, err error) {
	if !slices.ContainsFunc(s.Topics, func(t archive.Topic) bool { return t.Settings[protocol.TieredKey] != "" }) {
		return false, nil
	}
	err = m.target.do(ctx, "ask for the archive", func(ctx context.Context) error {
		_, err := ops.ArchiveStatus(ctx, m.target.Kgo())
		if can = !errors.Is(err, ops.ErrNoArchive); !can || errors.Is(err, kerr.ClusterAuthorizationFailed) { // the creation then tells
			return nil
		}
		return err
	})
	return can, err
}

// noteLacking says where the point has less of the named topics than its time suggests.
func (r *Restore) noteLacking(names []string, selects func(string) bool) {
	const shown = 10
	s, lagging := r.snapshot, 0
	for _, t := range s.Topics {
		if !slices.Contains(names, t.Name) {
			continue
		}
		if rules.IsBeingRestored(t.Settings) {
			r.notef("%s was itself an unfinished restore at that time", t.Name)
		}
		for i, p := range t.Partitions {
			if text := p.Lagging(); text != "" {
				if lagging++; lagging <= shown {
					r.notef("%s-%d %s", t.Name, i, text)
				}
			}
		}
	}
	if lagging > shown {
		r.notef("%d more partitions lag", lagging-shown)
	}
	if r.options.As == "" && !s.Complete.IsZero() && s.Time.Sub(s.Complete) > 10*time.Second {
		r.notef("the groups' offsets are of %s, so later work is done again", s.Complete.Format(time.RFC3339))
	} else if r.options.As == "" && s.Complete.IsZero() && lagging > 0 {
		r.notef("the point has no offsets of groups yet")
	}
	deleted := slices.DeleteFunc(slices.Clone(s.Deleted), func(d archive.Deleted) bool { return !selects(d.Topic) })
	for _, d := range deleted[max(len(deleted)-shown, 0):] {
		r.notef("an earlier topic %s was deleted, and is not restored; for that one: --topics %[1]s --at %s", d.Topic, d.Time.Format(time.RFC3339Nano))
	}
}
