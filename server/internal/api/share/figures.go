package share

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/queue/sharerpc"
)

// figuresWait bounds the wait for the leaders of a group's partitions.
const figuresWait = 2 * time.Second

// Standing is where a share group stands in one partition.
type Standing struct {
	Group     string
	Topic     *metadata.Topic
	Partition int32
	tags.QueueFigures
	// Current says that the partition's leader has responded. Otherwise only Start and Dead are known.
	Current bool
	// Corrupt says that the stored state cannot be read, so nothing is known.
	Corrupt bool

	snapshot sharegroup.Snapshot
}

// Standings describes share groups that this broker coordinates, in the order of the ids and then by topic
// and partition. It leaves out the groups that fail, and asks each leader once.
func (h *Handler) Standings(ctx context.Context, ids []string) (all []Standing, failures map[string]*apierror.Error) {
	ctx, cancel := context.WithTimeout(ctx, figuresWait)
	defer cancel()
	view := h.deps.Router.View()
	failures = map[string]*apierror.Error{}
	for i, g := range h.snapshots(ctx, ids) {
		id := ids[i]
		if g.failure != nil {
			failures[id] = g.failure
			continue
		}
		first := len(all)
		for p, snapshot := range g.states {
			if topic, exists := view.Topic(p.Topic); exists {
				all = append(all, Standing{Group: id, Topic: topic, Partition: p.Number, snapshot: snapshot})
			}
		}
		slices.SortFunc(all[first:], func(a, b Standing) int {
			return cmp.Or(cmp.Compare(a.Topic.Name, b.Topic.Name), cmp.Compare(a.Partition, b.Partition))
		})
	}
	states := make([]sharerpc.State, len(all))
	for i, s := range all {
		states[i] = sharerpc.State{Group: []byte(s.Group), Partition: sharegroup.Partition{Topic: s.Topic.ID, Number: s.Partition}, Writer: s.snapshot.Writer}
	}
	for i, figures := range h.rpc.Figures(ctx, states) {
		all[i].fill(figures)
	}
	return all, failures
}

// fill takes the figures of the leader, or those of the stored state if the leader has not opened that.
func (s *Standing) fill(leader *sharerpc.Figures) {
	if s.Current = leader != nil; s.Current && leader.Open {
		s.QueueFigures = leader.QueueFigures
		return
	}
	leader = cmp.Or(leader, &sharerpc.Figures{})
	var err error
	if s.QueueFigures, err = s.snapshot.Figures(time.Now(), leader.Start, leader.End); err != nil {
		s.Corrupt, s.Current = true, false
	}
}

type groupSnapshot struct {
	states  map[sharegroup.Partition]sharegroup.Snapshot
	failure *apierror.Error
}

// snapshots copies the groups' states concurrently, since each copy waits for the writes in flight.
func (h *Handler) snapshots(ctx context.Context, ids []string) []groupSnapshot {
	all := make([]groupSnapshot, len(ids))
	var copying errgroup.Group
	copying.SetLimit(256)
	for i, id := range ids {
		copying.Go(func() error {
			all[i].failure = h.deps.Groups.WithShareGroup(ctx, id, false, func(g *sharegroup.Group) *apierror.Error {
				all[i].states = g.Snapshots()
				return nil
			})
			return nil
		})
	}
	_ = copying.Wait() // the failures are in all
	return all
}

// Groups returns the share groups that this broker coordinates, in no order.
func (h *Handler) Groups() (all []groups.Summary) {
	for id, g := range h.deps.Groups.ShareGroups {
		all = append(all, groups.Summary{ID: id, Members: g.Len()})
	}
	return all
}
