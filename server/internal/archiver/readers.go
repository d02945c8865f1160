package archiver

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

// askReaders tells each job whose retention waits for readers how far those have come. Unlike on the
// disks, the wait does not depend on free space.
func (u *upload) askReaders(ctx context.Context, jobs []*job) {
	expiries := make([]replication.Expiry, len(jobs))

	var lookups errgroup.Group
	lookups.SetLimit(parallelDownloads)
	for i, j := range jobs {
		if j.policy.ReaderWait > 0 && j.topic.Tiered() && j.entry.State() != archive.AwaitingCopy {
			lookups.Go(func() error {
				expiries[i] = j.expiry(ctx)
				return nil
			})
		}
	}
	_ = lookups.Wait() // none fails

	expiries = slices.DeleteFunc(expiries, func(e replication.Expiry) bool { return e.End <= e.Start })
	limits := u.broker.Readers.Limits(ctx, u.reached, expiries)
	for _, j := range jobs {
		j.finished = int64(limits[j.report.ID])
	}
}

// expiry returns the expired records of a tiered partition. If the store fails there are none, and the
// job's turn reports why.
func (j *job) expiry(ctx context.Context) replication.Expiry {
	id := j.report.ID
	end, err := j.expiredBelow(ctx, j.entry, j.policy.Retention)
	if err != nil {
		return replication.Expiry{}
	}

	e := replication.Expiry{ID: id, Start: segment.Offset(max(j.entry.Start, j.entry.Retained)), End: segment.Offset(end)}
	e.Deadline = time.UnixMilli(j.entry.Oldest.Uploaded).Add(j.policy.ReaderWait)

	// While the disks have the oldest records too, those go by the age of their segment.
	local, hasExpired := replication.ExpiryOf(id, j.log, *j.policy, j.upload.reached)
	if hasExpired && (len(j.entry.Pages) == 0 || local.Deadline.Before(e.Deadline)) {
		e.Deadline = local.Deadline
	}
	return e
}
