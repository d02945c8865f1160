package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// adoptTimeout is the longest that a client waits for an adoption, which may list many pages of points.
const adoptTimeout = 15 * time.Minute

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

	var cmd *metadata.PublishPoint
	if c.store == nil {
		plan = tags.EndOfArchive + ", since the metadata leader has no --archive; nothing is deleted"
		cmd = &metadata.PublishPoint{Seen: view.Archive().Index, End: true}
		err = checkEnd(view)
	} else {
		plan, cmd, err = c.adoptStore(ctx, view, dryRun)
	}
	if err != nil || dryRun {
		return plan, err
	}

	if err := c.change(ctx, cmd); err != nil {
		return "", err
	}
	c.logger.Warn("an operator has adopted the archive", "plan", plan)
	c.startOver()
	return plan, nil
}

// checkEnd returns why the archive cannot end, or nil.
func checkEnd(view *metadata.View) error {
	t := firstTiered(view)
	if t == nil {
		return nil
	}
	return fmt.Errorf("topic %s is tiered, and needs the archive; start all brokers with --archive, or give up what only the archive has with: "+
		"millrace topic alter %[1]s -c remote.storage.enable=false -c remote.log.delete.on.disable=true", t.Name)
}

// startOver forgets what the controller knows of the store, and asks for a round at once. The caller
// has the turn.
func (c *controller) startOver() {
	c.pending = nil
	c.cuts = nil
	c.lost.Store(nil)
	c.keptFrom.Store(0)
	c.writable = false

	c.mu.Lock()
	defer c.mu.Unlock()
	c.problems = nil
	c.swept = ""
	c.last = endedRound{}
	c.wanted = time.Now()
	c.wantedUntil = c.wanted.Add(syncWait)
}

// adoptStore returns the plan of an adoption and, unless dryRun is set, its command. For that it
// writes a point after the store's last, so that a copy of the cluster that still runs stops.
func (c *controller) adoptStore(ctx context.Context, view *metadata.View, dryRun bool) (plan string, _ *metadata.PublishPoint, _ error) {
	seen := view.Archive().Index
	plan = fmt.Sprintf("begin anew in %s, which has no readable point of this cluster; tiered records that have left the disks are lost", c.store)

	if err := c.checkKeyForAdoption(view); err != nil {
		return "", nil, err
	}

	timed := timedStore{Store: c.store, limit: readTimeout}
	last, _ := archive.PointOf(timed, c.Host.ClusterID(), 0, nil) // there is nothing to decode
	last = last.WithKeys(c.keys)
	numbers, err := last.Numbers(ctx)
	if err != nil {
		return plan, nil, err
	}
	if len(numbers) == 0 {
		// The store is empty, so the next round writes point 1.
		return plan, &metadata.PublishPoint{Seen: seen}, nil
	}
	last.Number = numbers[len(numbers)-1]

	found, root, err := newestReadable(ctx, last, numbers)
	switch {
	case errors.Is(err, archive.ErrCorrupt):
		root = archive.Root{}
		found = archive.Point{Complete: found.Complete}
	case errors.Is(err, archive.ErrKey):
		return "", nil, fmt.Errorf("%w; give all brokers that key, or if it is lost, an empty location as --archive", err)
	case err != nil:
		return c.describeAdoption(view, found), nil, err
	default:
		plan = c.describeAdoption(view, found)
	}
	if found.Number > 0 && !found.Encrypted() && publishedKey(view) != "" {
		plan = fmt.Sprintf("trust point %d, which unlike the cluster's is not encrypted, so anybody with access to the store can have written it; %s", found.Number, plan)
	}
	if dryRun {
		return plan, nil, nil
	}

	base, err := c.adoptedBase(last, found, view)
	if err != nil {
		return "", nil, err
	}

	now := c.Host.Clock().Now()
	orderReplacement(&root)
	noteClearPoints(&root, base, found, now)
	point, err := writeAdopted(ctx, base.Next(c.chunkBytes()), &root, now, found.Complete)
	if err != nil {
		return "", nil, err
	}
	cmd := publication(newPublished(point, root, seen), c.view())
	return plan, cmd, point.Put(ctx)
}

// newestReadable returns the newest of a cluster's points whose root can be read. It fails with
// archive.ErrCorrupt if there is none.
func newestReadable(ctx context.Context, cluster archive.Point, numbers []int64) (point archive.Point, root archive.Root, err error) {
	for _, number := range slices.Backward(numbers) {
		point, err = cluster.Other(ctx, number)
		if err == nil {
			root, err = point.Root(ctx)
		}
		if !errors.Is(err, archive.ErrCorrupt) {
			break
		}
	}
	return point, root, err
}

// describeAdoption tells the operator what going on from a point of the store means.
func (c *controller) describeAdoption(view *metadata.View, found archive.Point) string {
	deletedAfter := c.Host.Clock().Now().Add(c.settings().Keep).UTC()
	return fmt.Sprintf("replace what %s has by what the disks have, except for tiered records that have left the disks; "+
		"this cluster is at point %d, and the store at %d; records and topics that only the store has are deleted after %s, "+
		"and until then come back with: millrace restore '%s' --cluster=%s --at %s --topics NAME --as OTHER",
		c.store, view.Archive().Point, found.Number, deletedAfter.Format(time.RFC3339),
		store.URL(c.store), c.Host.ClusterID(), found.Time.Format(time.RFC3339Nano))
}

// orderReplacement makes the next round replace all of a root that the cluster has too, since
// another cluster, or this one before a rollback, may have written it.
func orderReplacement(root *archive.Root) {
	forgetDocuments(root)
	root.Erasure = archive.ErasureProgress{}

	for _, entries := range root.Partitions {
		for i := range entries {
			entries[i].OrderNewCopy()
		}
	}
}

// writeAdopted uploads an adopted root, and returns its point, which is not in the store yet.
func writeAdopted(ctx context.Context, w *archive.Writer, root *archive.Root, now, complete time.Time) (archive.Point, error) {
	if root.State.Object == "" {
		// No root was readable, and even an empty point needs these two objects.
		if err := w.SetState(ctx, root, archive.State{}); err != nil {
			return archive.Point{}, err
		}
		if err := w.SetOffsets(ctx, root, nil); err != nil {
			return archive.Point{}, err
		}
	}

	return w.Point(ctx, *root, now, complete)
}
