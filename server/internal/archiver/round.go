package archiver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/server/internal/registry"
)

// outcome is what a round has achieved.
type outcome struct {
	// complete is a time of which the archive now has everything, or zero.
	complete time.Time
	problems []string
}

// round writes the next point, if anything has changed. The caller has the turn.
func (c *controller) round(ctx context.Context, confirm bool) (o outcome, err error) {
	began := time.Now()
	view, err := c.latestView(ctx)
	if err != nil {
		return o, err
	}
	if !view.HasArchive() && !c.settings().Backup && len(c.archivedTopics(view)) == 0 {
		return outcome{complete: began}, nil
	}
	if err := view.Require(metadata.ArchiveLevel, "--archive"); err != nil {
		return o, err
	}
	base, err := c.publish(ctx)
	if err != nil {
		return o, err
	}
	w := base.Next(c.chunkBytes())
	if !c.writable {
		if err := w.CheckWritable(ctx); err != nil {
			return o, err
		}
		c.writable = true
	}
	shards := c.offsets.AskAll(ctx, metadataTimeout, confirm)
	fresh := &offsets{at: began, ends: map[transport.GroupID]int64{}}
	if fresh.groups, err = mergeOffsets(view, shards); err != nil {
		o.problems = append(o.problems, err.Error())
	}
	whole := err == nil
	request := uploadRequest{Seen: base.index, Confirm: confirm || len(shards) < view.BrokerCount()}
	scheduleEnds := c.scheduleEnds(ctx, request, view)
	if view, err = c.latestView(ctx); err != nil { // it has every topic to which a job had written
		return o, err
	}
	topics, root := c.archivedTopics(view), base.root
	lost := c.takeLosses(&root)
	if confirm { // a sync must not rest on a root that only the brokers' memory has
		if _, err := base.Root(ctx); err != nil {
			root.StateDigest = ""
		}
	}
	if err := w.SetState(ctx, &root, stateOf(view, c.Configs.At(view), topics, c.Switches())); err != nil {
		return o, err
	}
	request.State, request.Topics, request.Within = root.State, idsOf(topics, false), max(c.settings().Interval, time.Second)
	fresh.await(topics...)
	at := time.Now()
	reports := c.collect(ctx, request, &root, &o)
	next := c.assemble(base, root, topics, reports, at)
	if request.Topics = idsOf(topics, true); len(request.Topics) > 0 {
		request.Until = c.cutSchedules(view, scheduleEnds, next, reports)
		addScheduleReports(reports, c.collect(ctx, request, &root, &o), scheduleEnds)
		next = c.assemble(base, root, topics, reports, at)
	}
	next.orderCopies(lost, reports)
	if missing := len(fresh.ends) - len(reports); missing > 0 && len(o.problems) == 0 {
		o.problems = append(o.problems, fmt.Sprintf("partitions without a leader: %d; the archive keeps older offsets of all groups until they have one, "+
			"or their topics have %s=false", missing, protocol.BackupKey))
	}
	if !whole {
		fresh = nil
	}
	taken, pending := chooseOffsets(c.pending, fresh, next, reports)
	if o.complete = taken.at; !taken.at.IsZero() || next.root.Offsets.Object == "" {
		if err := w.SetOffsets(ctx, &next.root, taken.groups); err != nil {
			return o, err
		}
	}
	if err := c.saveSchemas(ctx, w, &next.root); err != nil {
		return o, err
	}
	if archive.Digest(next.root) != archive.Digest(base.root) {
		if err := c.commit(ctx, w, next, at, cmp.Or(taken.at, base.Complete)); err != nil {
			return o, err
		}
	}
	c.pending = pending
	c.lost.CompareAndSwap(lost, nil)
	return o, nil
}

// saveSchemas comes after the uploads, so that a point has the schema of each of its records.
func (c *controller) saveSchemas(ctx context.Context, w *archive.Writer, root *archive.Root) error {
	view, err := c.latestView(ctx)
	if err != nil {
		return err
	}
	return w.SetSchemas(ctx, root, registry.Dump(view.Registry()))
}

// collect has the brokers upload, and returns each partition's report of the highest term.
func (c *controller) collect(ctx context.Context, request uploadRequest, root *archive.Root, o *outcome) map[transport.GroupID]report {
	reports, responses := map[transport.GroupID]report{}, c.uploads.AskAll(ctx, request.Within+uploadGrace+time.Second, request)
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		response := responses[node]
		problem := fmt.Sprintf("broker %d: %s", node, response.Problem)
		if root.Packs = slices.Concat(root.Packs, response.Packs); response.Problem != "" && !slices.Contains(o.problems, problem) {
			o.problems = append(o.problems, problem)
		}
		for _, r := range response.Reports {
			if r.Term >= reports[r.ID].Term {
				reports[r.ID] = r
			}
		}
	}
	return reports
}

func (c *controller) commit(ctx context.Context, w *archive.Writer, next *published, at, complete time.Time) error {
	point, err := w.Point(ctx, next.root, at, complete)
	if err == nil {
		err = c.change(ctx, &metadata.ProposePoint{Seen: next.index, Content: point.Content()})
	}
	if err == nil {
		_, err = c.publish(ctx)
	}
	if err == nil && point.Number == 1 {
		c.logger.Info("the archive has its first point", "url", c.store.String(), "cluster", point.Cluster)
	}
	return err
}
