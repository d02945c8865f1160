package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

const (
	parallelUploads = 4
	// uploadGrace is how long the uploads may take that have begun within the interval.
	uploadGrace = 2 * time.Minute
	// confirmTimeout bounds the wait for a partition's majority.
	confirmTimeout = 2 * time.Second
)

// uploadRequest asks a broker to build on the published point.
type uploadRequest struct {
	Seen   uint64 // metadata.Archive.Index
	Topics []segment.TopicID
	// State is an object that the controller has written. Before the first point, it alone shows
	// that all brokers share one store.
	State archive.Ref
	// Confirm asks idle partitions too for a confirmation of their leadership.
	Confirm bool
	// Within is 0 to ask only for the reports.
	Within time.Duration
	// Until has, by a schedule's ID, the offset at which each of its partitions must end at most.
	Until map[string][]int64
}

type uploadResponse struct {
	Reports []report
	Packs   []archive.Ref
	Problem string
}

// report is a leader's view of one partition.
type report struct {
	ID   transport.GroupID
	Term segment.Term
	// Local and High are the local start and the high watermark.
	Local, High int64
	// Entry is nil if it has not changed.
	Entry *archive.Partition
}

// uploader serves the controller's requests, one at a time.
type uploader struct {
	*broker
	catalog  *catalog
	holds    *holds
	clock    func() (time.Time, bool)
	throttle throttle
	busy     chan struct{}
	cancel   atomic.Pointer[context.CancelFunc] // of the latest request
}

func (u *uploader) serve(ctx context.Context, r uploadRequest) uploadResponse {
	ctx, cancel := u.bounded(ctx, r.Within+uploadGrace)
	defer cancel()
	if earlier := u.cancel.Swap(&cancel); earlier != nil { // its controller has given up, or is deposed
		(*earlier)()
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

func (u *uploader) upload(ctx context.Context, r uploadRequest) (response uploadResponse, err error) {
	up := &upload{uploader: u, chunkBytes: u.chunkBytes(), copyRate: u.settings().CopyRate, keep: u.settings().Keep}
	up.now, up.steady = u.clock() // before the view, so that what expires was due under its retention
	view, err := u.latestView(ctx)
	if err != nil {
		return response, err
	}
	jobs := up.newJobs(view, r)
	if up.base, err = u.catalog.load(ctx); err != nil || up.base.index != r.Seen {
		return response, cmp.Or(err, errors.New("another point was published meanwhile"))
	}
	if up.base.Number == 0 && r.Within > 0 {
		if _, err := up.base.Block(ctx, r.State); errors.Is(err, archive.ErrCorrupt) {
			return response, fmt.Errorf("%w: %s lacks what the metadata leader has written", archive.ErrForeign, u.store)
		} else if err != nil {
			return response, err
		}
	}
	up.writer, jobs = up.base.Next(up.chunkBytes), up.confirmed(ctx, jobs, r.Confirm)
	reading, cancel := context.WithTimeout(ctx, r.Within)
	defer cancel()
	up.reading = reading
	up.run(ctx, jobs)
	if _, err := u.catalog.load(ctx); err != nil {
		return response, cmp.Or(up.failure, err)
	}
	for _, j := range jobs {
		if j.entry.Lag = up.base.entry(j.report.ID).Lag; !(j.packed && up.packFailed) && !reflect.DeepEqual(j.entry, up.base.entry(j.report.ID)) {
			j.report.Entry = &j.entry
		}
		response.Reports = append(response.Reports, j.report)
	}
	response.Packs = up.packs
	return response, up.failure
}
