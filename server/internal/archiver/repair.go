package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// runSweeps deletes garbage and looks for lost objects, every tenth of the time that points are kept.
func (c *controller) runSweeps() {
	keep := c.settings().Keep
	for wait := min(keep/10, time.Hour); await(c.stopping, nil, wait); {
		wait = min(keep/10, time.Hour)
		now, steady := c.clock()
		root, err := c.catalog.current()
		if !steady || !c.leads() || err != nil || root == nil || root.Number == 0 || len(c.view().Archive().Proposed) > 0 {
			continue
		}
		lost, err := root.Sweep(c.stopping, now.Add(-keep))
		problem := ""
		switch {
		case len(lost) > 0:
			problem = root.describeLosses(lost)
			if err != nil {
				problem += "; meanwhile old objects are not deleted"
			}
			c.lost.Store(&lost)
		case err != nil:
			problem = "old objects are not deleted: " + err.Error()
		default:
			wait = keep / 10
		}
		if problem != "" {
			c.warnLimited("a sweep of the archive has found a problem", "err", problem)
		}
		c.mu.Lock()
		c.swept = problem
		c.mu.Unlock()
	}
}

func (c *controller) sweepProblem() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.leads() {
		c.swept = ""
	}
	return c.swept
}

func (p *published) describeLosses(lost []archive.Loss) string {
	first := lost[0].Err.Error()
	if i := slices.IndexFunc(p.root.Topics, func(t archive.Name) bool { return t.ID == lost[0].TopicID }); i >= 0 {
		first = archive.Piece{Extent: lost[0].Extent, Corrupt: lost[0].Err}.Gap(p.root.Topics[i].Topic, lost[0].Partition).String()
	}
	return fmt.Sprintf("%s (lost objects: %d); the brokers upload again what they still have, and millrace topic trim passes the rest", first, len(lost))
}

// takeLosses makes a round write the state and offsets again if anything was lost.
func (c *controller) takeLosses(root *archive.Root) *[]archive.Loss {
	lost := c.lost.Load()
	if lost != nil {
		root.StateDigest, root.OffsetsDigest, root.SchemasDigest = "", "", ""
	}
	return lost
}

// orderCopies marks the partitions of a new root that need a lost object, and still have its records.
func (p *published) orderCopies(lost *[]archive.Loss, reports map[transport.GroupID]report) {
	var newestPack int64
	for _, l := range *cmp.Or(lost, new([]archive.Loss)) {
		id, _ := segment.ParseTopicID(l.TopicID) // a pack has none
		local := reports[transport.GroupID{Topic: id, Partition: l.Partition}].Local
		if all := p.topics[l.TopicID]; int(l.Partition) < len(all) && l.End > local {
			all[l.Partition].NeedsCopy = true
		} else if slices.Contains(p.root.Packs, l.Ref) {
			newestPack = max(newestPack, l.Round())
		}
	}
	for _, all := range p.root.Partitions {
		for i := range all {
			if packed := &all[i].Packed; packed.Round > 0 && packed.Round <= newestPack {
				packed.Since = 1 // so old that its leader writes chunks
			}
		}
	}
}

// adopt makes the cluster go on from what its store has, and returns a description of that.
func (c *controller) adopt(ctx context.Context, dryRun bool) (plan string, err error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-time.After(syncWait):
		return "", errors.New("a round is running; see millrace archive status, and try again")
	}
	view, err := c.latestView(ctx)
	if err != nil {
		return "", err
	}
	plan, cmd := "end the archive, since the metadata leader has no --archive; nothing is deleted", &metadata.PublishPoint{Seen: view.Archive().Index, End: true}
	if c.store != nil {
		plan, cmd, err = c.adoptStore(ctx, view, dryRun)
	} else {
		err = view.Try(cmd)
	}
	if err != nil || dryRun {
		return plan, err
	}
	if err := c.change(ctx, cmd); err != nil {
		return "", err
	}
	c.logger.Warn("an operator has adopted the archive", "plan", plan)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending, c.writable, c.problems, c.swept = nil, false, nil, ""
	c.wanted, c.wantedUntil = time.Now(), time.Now().Add(syncWait)
	return plan, nil
}

// adoptStore writes a point after the store's last, so that a copy of the cluster that still runs
// stops. It has the newest readable root, with a full copy ordered for each partition.
func (c *controller) adoptStore(ctx context.Context, view *metadata.View, dryRun bool) (string, *metadata.PublishPoint, error) {
	seen := view.Archive().Index
	anew := fmt.Sprintf("begin anew in %s, which has no readable point of this cluster; tiered records that have left the disks are lost", c.store)
	last, _ := archive.PointOf(c.store, c.Host.ClusterID(), 0, nil) // there is nothing to decode
	numbers, err := last.Numbers(ctx)
	if err = cmp.Or(view.Require(metadata.ArchiveLevel, "--archive"), err); err != nil || len(numbers) == 0 {
		return anew, &metadata.PublishPoint{Seen: seen}, err
	}
	var found archive.Point
	var root archive.Root
	for _, number := range slices.Backward(numbers) {
		if found, err = last.Other(ctx, number); err == nil {
			root, err = found.Root(ctx)
		}
		if !errors.Is(err, archive.ErrCorrupt) {
			break
		}
	}
	plan := fmt.Sprintf("replace what %s has by what the disks have, except for tiered records that have left the disks; "+
		"this cluster is at point %d, and the store at %d; records and topics that only the store has are deleted after %s, "+
		"and until then come back with: millrace restore URL --at %s --topics NAME --as OTHER",
		c.store, view.Archive().Point, found.Number, time.Now().Add(c.settings().Keep).UTC().Format(time.RFC3339), found.Time.Format(time.RFC3339Nano))
	if errors.Is(err, archive.ErrCorrupt) {
		plan, root, err = anew, archive.Root{}, nil
	}
	if err != nil || dryRun {
		return plan, nil, err
	}
	for _, all := range root.Partitions {
		for i := range all {
			all[i].NeedsCopy, all[i].Copy = true, nil
		}
	}
	last.Number, root.StateDigest, root.OffsetsDigest, root.SchemasDigest = numbers[len(numbers)-1], "", "", ""
	w := last.Next(c.chunkBytes())
	if root.State.Object == "" {
		if err := cmp.Or(w.SetState(ctx, &root, archive.State{}), w.SetOffsets(ctx, &root, nil)); err != nil {
			return "", nil, err
		}
	}
	point, err := w.Point(ctx, root, time.Now(), found.Complete)
	if err != nil {
		return "", nil, err
	}
	return plan, c.publication(newPublished(point, root, seen)), point.Put(ctx)
}
