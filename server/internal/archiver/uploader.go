package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

// uploadGrace is how long the uploads may take that have begun within the interval.
const uploadGrace = 2 * time.Minute

// uploadRequest asks a broker to build on the published point.
type uploadRequest struct {
	Seen   uint64 // metadata.Archive.Index
	Topics []segment.TopicID
	// State is an object that the controller has written. Before the first point, it alone shows
	// that all brokers share one store.
	State archive.Ref
	// Envelope has the data keys of the new point, if that is encrypted.
	Envelope archive.Envelope
	// Confirm asks idle partitions too for a confirmation of their leadership.
	Confirm bool
	// Within is 0 to ask only for the reports.
	Within time.Duration
	// Until has, by a schedule's ID, the offset at which each of its partitions must end at most.
	Until map[string][]int64
	// DropPacks is the round of the newest pack with erased records, or 0.
	DropPacks int64
}

type uploadResponse struct {
	Reports []report
	Packs   []archive.Ref
	Problem string
	// EncryptionProblem says that the broker's key is not in use, or why a chunk stays clear.
	EncryptionProblem string
}

// report is a leader's view of one partition.
type report struct {
	ID   replication.GroupID
	Term segment.Term
	// Local and High are the local start and the high watermark.
	Local, High int64
	// Entry is nil if it has not changed.
	Entry *archive.Partition
}

// uploader serves the controller's requests, one at a time.
type uploader struct {
	*broker
	catalog    *catalog
	cleaners   *cleanerLimits
	clock      func() (time.Time, bool)
	lastCopies lastCopies
	throttle   uploadThrottle
	busy       chan struct{}                      // a semaphore of one
	cancel     atomic.Pointer[context.CancelFunc] // of the latest request
}

// serve ends the request before, and then does the upload.
func (u *uploader) serve(ctx context.Context, r uploadRequest) uploadResponse {
	ctx, cancel := u.bounded(ctx, r.Within+uploadGrace)
	defer cancel()

	if cancelEarlier := u.cancel.Swap(&cancel); cancelEarlier != nil {
		// If that one still runs, its controller has given up, or is deposed.
		(*cancelEarlier)()
	}

	select {
	case u.busy <- struct{}{}:
		defer func() { <-u.busy }()
	case <-ctx.Done():
		return uploadResponse{Problem: "an earlier upload does not end; see whether a disk or the store hangs"}
	}

	response, err := u.upload(ctx, r)
	if err != nil {
		response.Problem = explain(err)
	}
	return response
}

// upload does this broker's part of a round. Along with an error, the response may have the
// partitions that have succeeded.
func (u *uploader) upload(ctx context.Context, r uploadRequest) (uploadResponse, error) {
	up := u.newUpload()
	view, err := u.latestView(ctx) // after the clock, so that what expires was due under its retention
	if err != nil {
		return uploadResponse{}, err
	}
	jobs := up.newJobs(view, r)

	base, err := u.loadBase(ctx, r)
	if err != nil {
		return uploadResponse{}, err
	}
	up.buildOn(base, jobs)
	takeOrders(view, jobs, r.DropPacks)
	u.lastCopies.forgetDeleted(u.view())

	jobs = confirmed(ctx, jobs, r.Confirm)

	// The schedules have a request of their own in each round, and no readers.
	if up.steady && r.Until == nil {
		up.askReaders(ctx, jobs)
	}
	up.run(ctx, jobs, r.Within)

	// The objects count only if the store was not unmounted meanwhile.
	if _, err := u.catalog.load(ctx); err != nil {
		return uploadResponse{}, cmp.Or(up.failure, err)
	}
	return up.response(jobs), up.failure
}

func (u *uploader) newUpload() *upload {
	settings := u.settings()
	reached, steady := u.clock()
	return &upload{
		broker:     u.broker,
		cleaners:   u.cleaners,
		lastCopies: &u.lastCopies,
		throttle:   &u.throttle,
		chunkBytes: u.chunkBytes(),
		copyRate:   settings.CopyRate,
		keep:       settings.Keep,
		now:        u.Host.Clock().Now(),
		reached:    reached,
		steady:     steady,
	}
}

// loadBase returns the published root from this broker's own store. It fails unless that is the root
// on which the controller builds, in the store to which the controller writes.
func (u *uploader) loadBase(ctx context.Context, r uploadRequest) (*published, error) {
	base, err := u.catalog.load(ctx)
	if err != nil {
		return nil, err
	}
	if base.index != r.Seen {
		return nil, errors.New("another point was published meanwhile")
	}

	base, err = base.withEnvelope(r.Envelope)
	if err != nil {
		return nil, err
	}
	if base.Number == 0 && u.keys.Given() && !base.Encrypted() {
		return nil, errBeginsInTheClear
	}

	if base.Number == 0 && r.Within > 0 {
		// Before the first point every empty store looks right, so look for the controller's object.
		_, err := base.Block(ctx, r.State)
		if errors.Is(err, archive.ErrCorrupt) {
			return nil, fmt.Errorf("%w: %s lacks what the metadata leader has written", archive.ErrForeign, u.store)
		}
		if err != nil {
			return nil, err
		}
	}
	return base, nil
}
