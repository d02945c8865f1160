package backup

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// This file warns about topics that were deleted without a point that has all their records.

// recordingWait is how long a plan waits for the cluster to add a recent deletion to its archive.
const recordingWait = 4 * time.Second

// noteLastRecords names those of the planned topics whose last records the point may lack.
func (p *planner) noteLastRecords(ctx context.Context, names []string) {
	if !p.snapshot.Continuous {
		// A backup has the topics as of its time, and knows nothing of later deletions.
		return
	}

	planned := map[string]bool{}
	for _, name := range names {
		planned[name] = true
	}
	topics := slices.DeleteFunc(slices.Clone(p.snapshot.Topics), func(t archive.Topic) bool { return !planned[t.Name] })
	deletions := p.readDeletions(ctx, topics)

	var lacking []string
	for _, t := range topics {
		if p.mayLackLastRecords(t, deletions) {
			lacking = append(lacking, t.Name)
		}
	}
	if len(lacking) == 0 {
		return
	}

	p.addNote("warning: the archive may lack the last records of %s: no broker has confirmed that the writes had ended by the point of %s, "+
		"as after a deletion while the store failed or an earlier release ran", transfer.Some(lacking), p.snapshot.Time.Format(time.RFC3339))
}

// mayLackLastRecords reports whether a topic has left the archive, and may have taken records that the
// point lacks. deletions are by the topic's ID.
func (p *planner) mayLackLastRecords(t archive.Topic, deletions map[string]archive.Deleted) bool {
	d, recorded := deletions[t.ID]

	switch {
	case !recorded:
		// The archive may have failed ever since a deletion.
		return p.isGoneWithoutTime(t)
	case d.Point == p.snapshot.Number:
		return !d.Complete
	}

	// A later point has the topic too, which is expected only if the user has chosen this one.
	return !p.options.Exact
}

// isGoneWithoutTime reports whether the user expects the last state of a topic that the target has deleted.
func (p *planner) isGoneWithoutTime(t archive.Topic) bool {
	if p.options.Exact || !p.sameCluster() {
		return false
	}

	there, exists := p.target.Topics[t.Name]
	return !exists || !t.HasID(there.ID)
}

// readDeletions returns the deletions in the archive's newest point, by the topic's ID. If that lacks the
// deletion of one of the topics, it asks the cluster for another point first.
func (p *planner) readDeletions(ctx context.Context, topics []archive.Topic) map[string]archive.Deleted {
	deletions := p.newestDeletions(ctx)

	unrecorded := func(t archive.Topic) bool {
		_, recorded := deletions[t.ID]
		return !recorded && p.isGoneWithoutTime(t)
	}
	if !slices.ContainsFunc(topics, unrecorded) {
		return deletions
	}

	syncing, cancel := context.WithTimeout(ctx, recordingWait)
	defer cancel()
	_, _ = ops.SyncArchive(syncing, p.cluster.Kgo(), nil) // after a failure the deletion stays unrecorded
	return p.newestDeletions(ctx)
}

// newestDeletions returns the deletions in the archive's newest point, by the topic's ID.
func (p *planner) newestDeletions(ctx context.Context) map[string]archive.Deleted {
	list, err := p.snapshot.NewestDeletions(ctx)
	if err != nil {
		// A corrupt newest point must not prevent the restore of an earlier one.
		p.addNote("the newest point cannot be read, so it is unknown whether a later deletion has lost records: %v", err)
	}

	deletions := map[string]archive.Deleted{}
	for _, d := range list {
		deletions[d.ID] = d
	}
	return deletions
}
