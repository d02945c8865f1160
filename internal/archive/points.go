package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/archive/store"
)

// Point is a state of a cluster that can be restored.
type Point struct {
	Cluster string    `json:"cluster"`
	Number  int64     `json:"number"`
	Time    time.Time `json:"time"`

	store store.Store
	root  Ref
}

// ID tells the point from all others, also from those at other locations.
func (p Point) ID() string { return strings.TrimSuffix(p.root.Object, ".root") }

// Points returns the points of one cluster, or with "" of all, by cluster and oldest first. It fails
// if there is none.
func Points(ctx context.Context, s store.Store, cluster string) (all []Point, err error) {
	dirs, err := s.List(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		if id, isDir := strings.CutSuffix(dir.Name, "/"); isDir && cmp.Or(cluster, id) == id {
			points, err := pointsOf(ctx, s, id)
			if err != nil {
				return nil, err
			}
			all = append(all, points...)
		}
	}
	switch {
	case len(all) > 0:
		slices.SortFunc(all, func(a, b Point) int {
			return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Number, b.Number))
		})
		return all, nil
	case len(dirs) == 0:
		return nil, fmt.Errorf("%s is empty or does not exist; name the URL that the backup was given", s)
	case cluster != "":
		return nil, fmt.Errorf("%s has no backup of cluster %q; millrace archive list shows the clusters", s, cluster)
	}
	return nil, fmt.Errorf("%s has %q, but no finished backup: it was interrupted, or was given a URL above or below this one", s, dirs[len(dirs)-1].Name)
}

func pointsOf(ctx context.Context, s store.Store, cluster string) (all []Point, err error) {
	entries, err := s.List(ctx, cluster+"/points/")
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		number, err := strconv.ParseInt(e.Name, 10, 64)
		if err != nil {
			continue
		}
		var d pointDocument
		name := cluster + "/points/" + e.Name
		data, err := s.GetRange(ctx, name, 0, min(max(e.Size, 1), 1<<20))
		if err == nil {
			err = decode(data, &d)
		}
		if err != nil {
			return nil, about(s, name, err)
		}
		all = append(all, Point{cluster, number, d.Time, s, d.Root})
	}
	return all, nil
}

// Snapshot is the content of a point.
type Snapshot struct {
	Point
	State
	Groups []Group
	// LostGroups is nil, or wraps ErrCorrupt. The records can be restored without the groups.
	LostGroups error
}

// Open reads the newest point that is not after a time, which may be zero. cluster may be "" if the
// store has only one.
func Open(ctx context.Context, s store.Store, cluster string, at time.Time) (*Snapshot, error) {
	points, err := Points(ctx, s, cluster)
	if err != nil {
		return nil, err
	}
	if first, last := points[0].Cluster, points[len(points)-1].Cluster; first != last {
		return nil, fmt.Errorf("%s has several clusters, such as %s and %s; choose one with --cluster", s, first, last)
	}
	for _, p := range slices.Backward(points) {
		if at.IsZero() || !p.Time.After(at) {
			return p.Read(ctx)
		}
	}
	return nil, fmt.Errorf("%s has no point up to %s; its oldest is of %s", s, at.UTC().Format(time.RFC3339), points[0].Time.Format(time.RFC3339))
}

// Read reads all of the point but its records.
func (p Point) Read(ctx context.Context) (*Snapshot, error) {
	var root rootDocument
	if err := p.document(ctx, p.root, &root); err != nil {
		return nil, err
	}
	s := &Snapshot{Point: p}
	if s.LostGroups = p.document(ctx, root.Offsets, &s.Groups); s.LostGroups != nil && !errors.Is(s.LostGroups, ErrCorrupt) {
		return nil, s.LostGroups
	}
	if err := p.document(ctx, root.State, &s.State); err != nil {
		return nil, err
	}
	if len(root.Partitions) != len(s.Topics) {
		return nil, p.about(p.root, errInconsistent)
	}
	for i, partitions := range root.Partitions {
		if slices.ContainsFunc(partitions, func(l Partition) bool { return !cover(l.Pages, l.Start, l.End) }) {
			return nil, p.about(p.root, errInconsistent)
		}
		s.Topics[i].Partitions = partitions
	}
	return s, nil
}

var (
	errInconsistent = errors.New("it contradicts the object that refers to it")
	objectName      = regexp.MustCompile(`^\d+-\w+\.\w+$`)
)

// valid keeps an archive from naming a file outside it, or any amount of memory.
func (r Ref) valid() bool {
	return objectName.MatchString(r.Object) && r.Position >= 0 && r.Size > 0 && r.Size <= maxRead
}

// cover reports whether the extents have each offset of a range once.
func cover(extents []Extent, start, end int64) bool {
	for _, e := range extents {
		if e.Start != start || e.End <= start || !e.valid() {
			return false
		}
		start = e.End
	}
	return start == end
}

func (p Point) path(r Ref) string { return p.Cluster + "/data/" + r.Object }

func (p Point) document(ctx context.Context, r Ref, v any) error {
	if !r.valid() {
		return p.about(r, errInconsistent)
	}
	data, err := p.store.GetRange(ctx, p.path(r), r.Position, r.Size)
	if err == nil && checksum(data) != r.CRC {
		err = errChecksum
	} else if err == nil {
		err = decode(data, v)
	}
	return p.about(r, err)
}

func (p Point) about(r Ref, err error) error { return about(p.store, p.path(r), err) }

// about makes ErrCorrupt of the errors that prove damage. Others, and nil, stay as they are.
func about(s store.Store, name string, err error) error {
	for _, proof := range []error{store.ErrNotFound, store.ErrShort, errChecksum, errInconsistent} {
		if errors.Is(err, proof) {
			return fmt.Errorf("%w: %s/%s: %v", ErrCorrupt, s, name, err)
		}
	}
	return err
}
