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
)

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
	return plan, publication(newPublished(point, root, seen), c.view()), point.Put(ctx)
}
