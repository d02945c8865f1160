package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/replication/metadata"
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

// upload is one broker's part of a round.
type upload struct {
	*uploader
	base       *published
	writer     *archive.Writer
	chunkBytes int
	copyRate   int64
	now        time.Time
	steady     bool            // records may expire by now
	reading    context.Context // ends when no more records are to be read

	mu         sync.Mutex // guards the rest
	pack       archive.Pack
	packs      []archive.Ref
	packFailed bool
	failure    error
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
	up := &upload{uploader: u, chunkBytes: u.chunkBytes(), copyRate: u.settings().CopyRate}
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
		if j.entry.Lag = up.base.entry(j.ID).Lag; !(j.packed && up.packFailed) && !reflect.DeepEqual(j.entry, up.base.entry(j.ID)) {
			j.Entry = &j.entry
		}
		response.Reports = append(response.Reports, j.report)
	}
	response.Packs = up.packs
	return response, up.failure
}

// newJobs notes the ends of all partitions first, so that the point has them as of one time.
func (u *upload) newJobs(view *metadata.View, r uploadRequest) (jobs []*job) {
	for _, id := range r.Topics {
		t, exists := view.Topic(id)
		if !exists {
			continue
		}
		policy := u.Configs.At(view).Policy(t)
		for i := range t.Partitions {
			if p, runs := u.Host.Partition(id, int32(i)); runs {
				if role := p.Leadership(); role.Ready {
					j := &job{report: report{ID: p.ID(), Term: role.Term}, upload: u, topic: t, policy: &policy, replica: p, log: p.Log()}
					high, stable := j.log.Watermarks()
					j.Local, j.High, j.stable, jobs = int64(j.log.StartOffset()), int64(high), int64(stable), append(jobs, j)
					if t.IsSchedule() && r.Until != nil {
						j.stable = min(j.stable, r.Until[id.String()][i])
					}
				}
			}
		}
	}
	return jobs
}

// confirmed drops the jobs of deposed leaders, whose short logs would look like a forced recovery.
// It leaves idle partitions at rest, unless all is set.
func (u *upload) confirmed(ctx context.Context, jobs []*job, all bool) []*job {
	var group errgroup.Group
	group.SetLimit(128)
	for i, j := range jobs {
		if j.entry = u.base.entry(j.ID); all || j.entry.End != j.stable || j.entry.NeedsCopy {
			group.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
				defer cancel()
				if j.replica.Confirm(ctx, j.Term) != nil {
					jobs[i] = nil
				}
				return nil
			})
		}
	}
	_ = group.Wait() // none fails
	return slices.DeleteFunc(jobs, func(j *job) bool { return j == nil })
}

// run gives the jobs turns, in another order in each round, so that a backlog starves no partition.
func (u *upload) run(ctx context.Context, jobs []*job) {
	queue := make(chan *job, len(jobs))
	for _, i := range rand.Perm(len(jobs)) {
		queue <- jobs[i]
	}
	var workers sync.WaitGroup
	for range parallelUploads {
		workers.Go(func() {
			for buffer := u.writer.Blocks(); u.reading.Err() == nil; {
				select {
				case j := <-queue:
					if j.turn(ctx, buffer) {
						queue <- j
					}
				default:
					return
				}
			}
		})
	}
	workers.Wait()
	u.putPack(ctx, u.pack)
}

func (u *upload) addToPack(ctx context.Context, id transport.GroupID, b *archive.Blocks) {
	var full archive.Pack
	u.mu.Lock()
	if u.pack.Add(id.Topic.String(), id.Partition, b); u.pack.Len() >= u.chunkBytes/2 {
		full, u.pack = u.pack, full
	}
	u.mu.Unlock()
	u.putPack(ctx, full)
}

func (u *upload) putPack(ctx context.Context, p archive.Pack) {
	if p.Len() == 0 {
		return
	}
	ref, err := u.writer.Pack(ctx, p)
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.failure, u.packFailed = cmp.Or(u.failure, err), u.packFailed || err != nil; err == nil {
		u.packs = append(u.packs, ref)
	}
}

func (u *upload) fail(err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.failure = cmp.Or(u.failure, err)
}
