package mirror

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/copier"
)

// Restore carries a plan out. After a failure, a new plan goes on where this one ended.
//
// The ACLs come before the records that they guard. Quotas and users come last, so that no quota
// slows the restore, and no consumer logs in before it has its offsets.
func (m *Mirror) Restore(ctx context.Context, r *Restore, work *Work) error {
	for _, step := range []func() error{
		func() error { return m.addSettings(ctx, client.ClusterResource(), r.Settings) },
		func() error { return m.applyAccess(ctx, &Access{Create: r.ACLs}) },
		func() error { return m.target.aboutSchemas(r.Schemas.Apply(ctx, m.target.registry())) },
		func() error { return m.createRestored(ctx, r, false) },
		func() error { return m.restoreRecords(ctx, r, work) },
		func() error { return m.restoreGroups(ctx, r) },
		func() error { return m.applyAccess(ctx, &Access{Quotas: r.Quotas}) },
		func() error { return m.restoreUsers(ctx, r.users) },
		func() error { return m.promoteRestored(ctx, r) },
	} {
		if err := step(); err != nil {
			return ofOneCluster(err, restoreRights)
		}
	}
	return nil
}

func (m *Mirror) createRestored(ctx context.Context, r *Restore, validate bool) error {
	var jobs []func(context.Context) error
	for _, t := range r.Topics {
		if t.State == Missing {
			jobs = append(jobs, func(ctx context.Context) error { return m.create(ctx, t.CopyOf, &t.Topic, validate) })
		}
	}
	return runAll(ctx, jobs)
}

func (m *Mirror) restoreRecords(ctx context.Context, r *Restore, work *Work) error {
	var jobs, schedules []func(context.Context) error
	for _, t := range r.Topics {
		for i, log := range t.logs {
			p := partition{Topic: t.Name, Index: int32(i)}
			to := &copier.Importer{Client: m.target.Kgo(), Partition: p, Source: t.CopyOf, Start: r.starts[p]}
			reached := work.track(span{to.Start, log.End})
			job := func(ctx context.Context) error { return m.restorePartition(ctx, r, log, to, reached) }
			if t.isSchedule() {
				schedules = append(schedules, job)
			} else {
				jobs = append(jobs, job)
			}
		}
	}
	if err := runAll(ctx, jobs); err != nil {
		return err
	}
	if err := runAll(ctx, schedules); err != nil { // last, since an unfinished restore can be promoted
		return err
	}
	starts, err := m.target.offsets(ctx, logStart, sortedPartitions(r.starts)...)
	for _, p := range sortedPartitions(starts) {
		if starts[p] > r.starts[p] {
			m.notef("%s lacks %s, which its retention has removed", p, span{r.starts[p], starts[p]})
		}
	}
	return err
}

func (m *Mirror) restorePartition(ctx context.Context, r *Restore, log archive.Partition, to *copier.Importer, reached func(int64)) error {
	write := func(page copier.Page) error {
		defer func() { reached(to.End) }()
		return m.target.persist(ctx, "write "+to.Partition.String(), func(ctx context.Context) error { return to.Write(ctx, page) })
	}
	skipTo := func(offset int64) error { return write(copier.Page{Start: offset, Stable: offset}) }
	if err := skipTo(to.Start); err != nil {
		return err
	}
	return r.Point.Records(ctx, log, to.End, func(piece archive.Piece) error {
		if piece.Corrupt == nil {
			if err := write(copier.PageOf(piece)); err != nil {
				return err
			}
			return skipTo(piece.End)
		}
		piece.Start = max(piece.Start, to.End)
		gap := piece.Gap(to.Partition.Topic, to.Partition.Index)
		if !r.options.AcceptLoss {
			return problem("%s", gap).advise("replace the object from another copy and repeat the command, or go on without these records with --accept-data-loss")
		}
		m.notef("lost %s", gap)
		r.mu.Lock()
		r.Gaps = append(r.Gaps, gap)
		r.mu.Unlock()
		return skipTo(piece.End)
	})
}

func (m *Mirror) restoreGroups(ctx context.Context, r *Restore) error {
	for _, name := range sortedKeys(r.snapshot.GroupSettings) {
		if r.whole || r.groups[name] != nil {
			if err := m.addSettings(ctx, client.GroupResource(name), r.snapshot.GroupSettings[name]); err != nil {
				return err
			}
		}
	}
	if err := m.copyOffsets(ctx, r.groups, r.ends, map[string]*group{}); err != nil {
		return err
	}
	groups, err := m.compareGroups(ctx, r.groups, r.ends)
	for _, g := range groups {
		if g.isBehind() {
			return groupInUse(g)
		} else if g.Ahead > 0 {
			m.notef("group %q has run during the restore, and keeps its offsets, which are %d beyond the backup's; "+
				"if it began at the end, move it back with: millrace group seek", g.Name, g.Ahead)
		}
	}
	return err
}

// promoteRestored ignores an interrupt, since a later run cannot tell a promoted topic from another.
func (m *Mirror) promoteRestored(ctx context.Context, r *Restore) error {
	var topics []*Topic
	for _, t := range r.Topics {
		topics = append(topics, &t.Topic)
	}
	for _, t := range schedulesFirst(topics) {
		changes := map[string]*string{protocol.ImportSourceKey: nil}
		if t.isSchedule() { // somebody may have enabled it since its creation
			changes[protocol.SchedulePausedKey] = new("true")
		}
		if err := m.target.alter(context.WithoutCancel(ctx), t.Name, changes); err != nil {
			return asError(err).advise(fmt.Sprintf("all is restored, but the topics from %s on are read-only (schedules come first); repeat the command with --exclude for the others", t.Name))
		}
		t.State, t.Lag = Writable, 0
	}
	return nil
}
